//! From what is known of the GPUs to what is offered to attempts.

use types::GpuReport;

use crate::GpuDetail;

/// A desktop's memory is set aside in steps of this size, so that the offered total seldom changes.
const DESKTOP_STEP_BYTES: u64 = 256 << 20;
/// An idle display server keeps a few MiB on every GPU. That is within what the scheduler tolerates.
const NEGLIGIBLE_DESKTOP_BYTES: u64 = 64 << 20;

/// The GPUs as gossip has them. One with a problem is still counted, so that the numbers of the others stay, but nothing
/// fits on it.
pub(crate) fn offered(details: &[GpuDetail]) -> Vec<GpuReport> {
    details.iter().map(offer).collect()
}

/// The desktop's memory that is taken off the total. Graphics that fill over half of the GPU, such as a game or a
/// renderer, occupy it like any other outside process.
pub(crate) fn desktop_bytes(detail: &GpuDetail) -> u64 {
    let ordinary = NEGLIGIBLE_DESKTOP_BYTES..=detail.vram_total_bytes / 2;
    Some(detail.vram_desktop_bytes)
        .filter(|bytes| ordinary.contains(bytes))
        .unwrap_or(0)
}

/// Says which offered GPUs lose memory to a desktop, and how much.
pub(crate) fn desktop_notes(details: &[GpuDetail], gpus: &[GpuReport]) -> Vec<String> {
    let note = |(number, (detail, gpu)): (usize, (&GpuDetail, &GpuReport))| {
        let kept = desktop_bytes(detail).next_multiple_of(DESKTOP_STEP_BYTES);
        (kept > 0 && gpu.vram_total_bytes > 0).then(|| {
            format!(
                "GPU {number} ({}): a desktop keeps {} from jobs; closing its programs frees that",
                gpu.model,
                types::Bytes(kept)
            )
        })
    };
    details
        .iter()
        .zip(gpus)
        .enumerate()
        .filter_map(note)
        .collect()
}

fn offer(detail: &GpuDetail) -> GpuReport {
    let (reserved, desktop) = (detail.vram_reserved_bytes, desktop_bytes(detail));
    let total = detail
        .vram_total_bytes
        .saturating_sub(reserved + desktop.next_multiple_of(DESKTOP_STEP_BYTES));
    let is_whole = detail.problem.is_none();
    let if_whole = |bytes: u64| if is_whole { bytes } else { 0 };
    // A number past 255 is not told.
    let if_small = |number: Option<u32>| number.and_then(|number| u8::try_from(number).ok());
    let links = detail.linked_to.iter().filter(|_| is_whole);
    GpuReport {
        uuid: detail.uuid.clone(),
        model: detail.model.clone(),
        vram_total_bytes: if_whole(total),
        vram_used_bytes: if_whole(
            detail
                .vram_used_bytes
                .saturating_sub(reserved + desktop)
                .min(total),
        ),
        vram_foreign_bytes: if_whole(detail.vram_foreign_bytes.saturating_sub(desktop).min(total)),
        utilisation_percent: detail.utilisation_percent.filter(|_| is_whole).unwrap_or(0),
        foreign_busy_percent: detail.foreign_busy_percent,
        // Places past the mask have no bit.
        links: links
            .filter_map(|place| 1_u32.checked_shl(*place))
            .fold(0, |mask, bit| mask | bit),
        pcie_switch: if_small(detail.pcie_switch),
        numa_node: if_small(detail.numa_node),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detail() -> GpuDetail {
        GpuDetail {
            uuid: "GPU-1".to_owned(),
            model: "H100".to_owned(),
            vram_total_bytes: 80 << 30,
            vram_used_bytes: 3 << 30,
            vram_foreign_bytes: 1 << 30,
            utilisation_percent: Some(50),
            foreign_busy_percent: 20,
            linked_to: vec![1, 3, 40],
            pcie_switch: Some(2),
            numa_node: Some(1),
            ..GpuDetail::default()
        }
    }

    #[test]
    fn whole_gpu_is_offered_with_its_links_as_bits() {
        let [report] = &offered(&[detail()])[..] else {
            unreachable!("one makes one")
        };
        assert_eq!((report.links, report.numa_node), (0b1010, Some(1)));
        assert_eq!(report.vram_foreign_bytes, 1 << 30);
        assert_eq!(report.pcie_switch, Some(2));
        assert_eq!(
            (report.utilisation_percent, report.foreign_busy_percent),
            (50, 20)
        );
    }

    #[test]
    fn gpu_with_a_problem_keeps_its_place_and_offers_nothing() {
        let broken = GpuDetail {
            problem: Some("XID 79".to_owned()),
            ..detail()
        };
        let reports = offered(&[detail(), broken]);
        assert_eq!(reports[1].uuid, "GPU-1");
        assert_eq!(reports[1].vram_total_bytes, 0);
        assert_eq!((reports[1].links, reports[1].utilisation_percent), (0, 0));
    }
}
