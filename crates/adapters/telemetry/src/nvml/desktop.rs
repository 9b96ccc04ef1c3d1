//! A desktop on a GPU: it takes memory from jobs, but does not occupy the GPU.

use crate::GpuProcess;

/// Browsers and remote desktops open a compute context too. A process that draws and computes counts as desktop below
/// these limits; above them it is more likely a simulator or a training job that renders.
const MAX_MIXED_BYTES: u64 = 1 << 30;
const MAX_MIXED_PERCENT: u8 = 20;

/// Whether a process in NVML's graphics list belongs to the desktop.
pub(super) fn includes(process: &GpuProcess, computes: bool) -> bool {
    let is_light = process
        .vram_bytes
        .is_some_and(|bytes| bytes <= MAX_MIXED_BYTES)
        && process.utilisation_percent.unwrap_or(0) < MAX_MIXED_PERCENT;
    process.attempt.is_none() && (!computes || is_light)
}

/// The desktop's part of `used_bytes`. Its processes' figures only approximate it: they count shared buffers twice, and
/// omit those of the display. So with an active display it has all that the other processes do not explain.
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
        _ if others_are_known => unexplained,
        _ => 0,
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
    }

    #[test]
    fn a_compute_process_of_unknown_size_is_never_taken_for_the_desktop() {
        let unknown = process(false, None);
        assert_eq!(bytes(&[process(true, None)], 100, false), 100);
        assert_eq!(bytes(&[process(true, None), unknown.clone()], 100, true), 0);
        assert_eq!(bytes(&[process(true, Some(10)), unknown], 100, true), 10);
    }

    #[test]
    fn a_process_that_also_computes_is_desktop_only_while_it_is_light() {
        assert!(includes(&process(false, Some(200 << 20)), true));
        assert!(!includes(&process(false, Some(4 << 30)), true));
        assert!(includes(&process(false, Some(4 << 30)), false));
    }
}
