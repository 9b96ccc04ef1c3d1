//! GPUs that share the machine's memory. The scheduler books RAM and GPU memory separately, so the node divides its memory.

use types::GpuReport;

use crate::GpuDetail;

/// Parts of the model names of DGX Spark and Jetson.
const MODELS: [&str; 3] = ["GB10", "Thor", "Orin"];

pub(crate) fn is_unified(gpu: &GpuDetail) -> bool {
    gpu.vram_total_bytes == 0 && MODELS.iter().any(|model| gpu.model.contains(model))
}

/// Gives a unified GPU its declared memory, or half of the machine's. Returns how many bytes GPUs have, and how many they use.
pub(crate) fn divide(
    offered: &mut [GpuReport],
    details: &[GpuDetail],
    machine_bytes: u64,
) -> (u64, u64) {
    let (mut total, mut used) = (0, 0);
    for (gpu, detail) in std::iter::zip(offered, details) {
        if is_unified(detail) && detail.problem.is_none() {
            if gpu.vram_total_bytes == 0 {
                gpu.vram_total_bytes = machine_bytes / 2;
            }
            // A desktop counts against the other part of the memory.
            gpu.vram_used_bytes = detail
                .processes
                .iter()
                .filter(|process| !process.desktop)
                .filter_map(|process| process.vram_bytes)
                .sum();
            total += gpu.vram_total_bytes;
            used += gpu.vram_used_bytes;
        }
    }
    (total, used)
}
