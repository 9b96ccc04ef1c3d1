//! Why a node's GPUs are not given to jobs, and what to do about it.

use state_machine::Booking;
use types::NodeReport;

use crate::amount::bytes;
use crate::offer::{GpuOffer, gpu_offers};

/// For each GPU, whether a job that asks for it whole would not get it even if no other job had it.
#[must_use]
pub fn is_withheld(report: &NodeReport, booking: &Booking) -> Vec<bool> {
    let gpus = gpu_offers(report, booking);
    gpus.iter()
        .map(|gpu| gpu.vram_total_bytes == 0 || occupation(gpu).is_some())
        .collect()
}

/// The node's own warnings about its GPUs and their driver.
pub fn reported_gpu_notes(report: &NodeReport) -> impl Iterator<Item = &String> {
    report.warnings.iter().filter(|note| is_gpu_note(note))
}

/// Every release begins such warnings with these words.
pub(crate) fn is_gpu_note(text: &str) -> bool {
    let beginnings = ["GPU ", "GPUs ", "the NVIDIA driver "];
    beginnings.iter().any(|words| text.starts_with(words))
}

/// One line for each GPU that processes outside muster occupy.
#[must_use]
pub fn occupied_gpu_notes(report: &NodeReport, booking: &Booking) -> Vec<String> {
    let note = |gpu: &GpuOffer| {
        Some(format!(
            "GPU {} ({}): processes outside muster {}; stop them (`muster top` lists those that the driver names), or ask for the free {} with `--vram`",
            gpu.index.0,
            gpu.model,
            occupation(gpu)?,
            bytes(gpu.free().vram_bytes)
        ))
    };
    gpu_offers(report, booking)
        .iter()
        .filter_map(note)
        .collect()
}

/// What outside processes do to the GPU, if it is enough to occupy it.
fn occupation(gpu: &GpuOffer) -> Option<String> {
    if gpu.vram_total_bytes == 0 || gpu.free().milli == 0 {
        return None;
    }
    // Beside a job, unbooked memory may be that job's overuse, which has its own warning.
    let outside = match gpu.booked_milli {
        0 => gpu.unbooked_vram_bytes(),
        _ => gpu.vram_foreign_bytes,
    };
    if outside > gpu.tolerated_vram_bytes() {
        return Some(format!("use {}", bytes(outside)));
    }
    gpu.is_busy_for_others()
        .then(|| format!("keep it {}% busy", gpu.foreign_busy_percent))
}

/// The numbers and models of the GPUs that the node may offer later: those without memory, except for the ones that it says are excluded.
pub fn recoverable_gpus(report: &NodeReport) -> impl Iterator<Item = (usize, &str)> {
    let is_excluded = move |number: usize| {
        reported_gpu_notes(report)
            .filter(|note| note.contains("): excluded "))
            .any(|note| {
                let numbers = note.split(" (").next().unwrap_or_default();
                numbers
                    .split([' ', ','])
                    .any(|word| word.parse() == Ok(number))
            })
    };
    let gpus = report.gpus.iter().enumerate();
    gpus.filter(move |(number, gpu)| gpu.vram_total_bytes == 0 && !is_excluded(*number))
        .map(|(number, gpu)| (number, gpu.model.as_str()))
}
