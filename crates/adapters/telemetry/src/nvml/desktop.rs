//! A desktop on a GPU: it takes memory from jobs, but does not occupy the GPU.

use crate::GpuProcess;

/// Browsers and remote desktops open a compute context too. Processes that draw and compute count as desktop while they
/// stay below these limits together; above them they are more likely simulators, or training jobs that render.
const MAX_MIXED_BYTES: u64 = 1 << 30;
const MAX_MIXED_PERCENT: u32 = 20;
/// The most that displays take beyond their processes. More belongs to a process that the driver does not list.
const MAX_DISPLAY_BYTES: u64 = 1 << 30;

/// Marks the desktop's processes, given the ids in NVML's graphics and compute lists.
pub(super) fn mark(processes: &mut [GpuProcess], drawing: &[u32], computing: &[u32]) {
    let draws = |process: &GpuProcess| process.attempt.is_none() && drawing.contains(&process.pid);
    let mixed = processes
        .iter()
        .filter(|process| draws(process) && computing.contains(&process.pid));
    let bytes: Option<u64> = mixed.clone().map(|process| process.vram_bytes).sum();
    let percent: u32 = mixed
        .filter_map(|process| process.utilisation_percent)
        .map(u32::from)
        .sum();
    let are_light =
        bytes.is_some_and(|bytes| bytes <= MAX_MIXED_BYTES) && percent < MAX_MIXED_PERCENT;
    for process in processes {
        process.desktop = draws(process) && (are_light || !computing.contains(&process.pid));
    }
}

/// The desktop's part of `used_bytes`. Its processes' figures only approximate it: they count shared buffers twice, and
/// omit those of the display. So with an active display it also has what the other processes do not explain.
pub(super) fn bytes(processes: &[GpuProcess], used_bytes: u64, has_display: bool) -> u64 {
    let (desktop, others): (Vec<_>, Vec<_>) = processes.iter().partition(|process| process.desktop);
    if desktop.is_empty() {
        return 0;
    }
    let size = |process: &&GpuProcess| process.vram_bytes;
    let unexplained = used_bytes.saturating_sub(others.iter().filter_map(size).sum());
    let others_are_known = others.iter().all(|process| process.vram_bytes.is_some());
    match desktop.iter().map(size).sum::<Option<u64>>() {
        Some(listed) if !(has_display && others_are_known) => listed.min(unexplained),
        Some(listed) => unexplained.min(listed + MAX_DISPLAY_BYTES),
        None if others_are_known => unexplained,
        None => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(desktop: bool, vram_bytes: Option<u64>) -> GpuProcess {
        GpuProcess {
            desktop,
            vram_bytes,
            ..GpuProcess::default()
        }
    }

    #[test]
    fn unexplained_memory_belongs_to_the_desktop_only_with_a_display() {
        let both = [process(true, Some(10)), process(false, Some(20))];
        assert_eq!(bytes(&both, 100, true), 80);
        assert_eq!(bytes(&both, 100, false), 10);
        assert_eq!(bytes(&both, 25, false), 5, "shared buffers");
        assert_eq!(bytes(&[], 100, true), 0);
        assert_eq!(bytes(&both, 4 << 30, true), 10 + MAX_DISPLAY_BYTES);
    }

    #[test]
    fn a_compute_process_of_unknown_size_is_never_taken_for_the_desktop() {
        let unknown = process(false, None);
        assert_eq!(bytes(&[process(true, None)], 100, false), 100);
        assert_eq!(bytes(&[process(true, None), unknown.clone()], 100, true), 0);
        assert_eq!(bytes(&[process(true, Some(10)), unknown], 100, true), 10);
    }

    #[test]
    fn processes_that_also_compute_are_desktop_only_while_they_are_light_together() {
        let sized = |pid| GpuProcess {
            pid,
            ..process(false, Some(900 << 20))
        };
        let marked = |computing: &[u32]| {
            let mut processes = [1, 2, 3].map(sized);
            mark(&mut processes, &[1, 2, 3], computing);
            processes.map(|process| process.desktop)
        };
        assert_eq!(marked(&[2]), [true, true, true]);
        assert_eq!(marked(&[2, 3]), [true, false, false]);
    }
}
