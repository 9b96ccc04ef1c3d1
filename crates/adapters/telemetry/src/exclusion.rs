//! GPUs that work but are not offered: those that the settings name, or else display cards.

use types::GpuReport;

use crate::GpuDetail;
use crate::config::Declared;

/// A card of at most this size is a display card if the machine has one that is [`DISPLAY_RATIO`] times as large.
const MAX_DISPLAY_BYTES: u64 = 8 << 30;
const DISPLAY_RATIO: u64 = 4;

const BY_SETTING: &str = "excluded by `exclude_gpus` under [resources]";
const AS_DISPLAY: &str =
    "excluded as a display card; `exclude_gpus = []` under [resources] offers it";

/// Withholds the excluded GPUs, which keep their numbers. Returns the warnings that say so.
pub(crate) fn apply(
    declared: &Declared,
    details: &[GpuDetail],
    gpus: &mut [GpuReport],
) -> Vec<String> {
    let entries = declared.exclude_gpus.as_deref();
    let reason = |number: usize, gpu: &GpuReport| match entries {
        Some(entries) => entries
            .iter()
            .any(|entry| names(entry, number, gpu))
            .then_some(BY_SETTING),
        None if declared.gpus.is_some() => None,
        None => is_display_card(details.get(number)?, details).then_some(AS_DISPLAY),
    };
    let excluded: Vec<_> = gpus
        .iter()
        .enumerate()
        .filter_map(|(number, gpu)| Some((number, gpu.model.as_str(), reason(number, gpu)?)))
        .collect();
    let numbers: Vec<_> = excluded.iter().map(|(number, ..)| *number).collect();
    let mut warnings = crate::notes::grouped(excluded);

    // While the driver starts, no GPU is known.
    for entry in entries.into_iter().flatten().filter(|_| !gpus.is_empty()) {
        if !gpus
            .iter()
            .enumerate()
            .any(|(number, gpu)| names(entry, number, gpu))
        {
            warnings.push(format!("GPU {entry:?} in `exclude_gpus` does not exist: use a number, UUID or whole model name from `nvidia-smi -L`"));
        }
    }
    for number in numbers {
        let gpu = &mut gpus[number];
        (
            gpu.vram_total_bytes,
            gpu.vram_used_bytes,
            gpu.vram_foreign_bytes,
        ) = (0, 0, 0);
    }
    warnings
}

fn names(entry: &str, number: usize, gpu: &GpuReport) -> bool {
    entry.parse() == Ok(number)
        || [&gpu.uuid, &gpu.model]
            .iter()
            .any(|name| name.eq_ignore_ascii_case(entry))
}

fn is_display_card(gpu: &GpuDetail, all: &[GpuDetail]) -> bool {
    let bytes = gpu.vram_total_bytes;
    let is_small = gpu.part_of.is_none() && (1..=MAX_DISPLAY_BYTES).contains(&bytes);
    gpu.model.ends_with("DGX Display")
        || is_small
            && all
                .iter()
                .any(|other| other.vram_total_bytes >= bytes * DISPLAY_RATIO)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The numbers that stay offered, and the warnings.
    fn offered(sizes_gib: &[u64], exclude: Option<&[&str]>) -> (Vec<usize>, Vec<String>) {
        let detail = |(number, size): (usize, &u64)| GpuDetail {
            uuid: format!("GPU-{number}"),
            model: format!("Card {size}"),
            vram_total_bytes: size << 30,
            ..GpuDetail::default()
        };
        let details: Vec<_> = sizes_gib.iter().enumerate().map(detail).collect();
        let declared = Declared {
            exclude_gpus: exclude
                .map(|entries| entries.iter().map(|&entry| entry.to_owned()).collect()),
            ..Declared::default()
        };
        let mut gpus = crate::offered::offered(&details);
        let warnings = apply(&declared, &details, &mut gpus);
        let numbers = (0..gpus.len()).filter(|number| gpus[*number].vram_total_bytes > 0);
        (numbers.collect(), warnings)
    }

    #[test]
    fn a_small_card_is_excluded_only_beside_a_much_larger_one() {
        assert_eq!(offered(&[4, 48, 48], None).0, [1, 2]);
        assert_eq!(offered(&[4], None).0, [0]);
        assert_eq!(offered(&[8, 24], None).0, [0, 1]);
        assert_eq!(offered(&[16, 80], None).0, [0, 1]);
    }

    #[test]
    fn the_setting_replaces_the_default_and_an_unknown_entry_is_reported() {
        assert_eq!(offered(&[4, 48], Some(&[])), (vec![0, 1], vec![]));
        let (numbers, warnings) = offered(&[4, 48, 48, 24], Some(&["1", "gpu-2", "Card 24", "7"]));
        assert_eq!(numbers, [0]);
        assert!(
            warnings[0].starts_with("GPUs 1, 2 (Card 48): excluded by"),
            "{warnings:?}"
        );
        assert!(
            warnings[2].contains("\"7\" in `exclude_gpus` does not exist"),
            "{warnings:?}"
        );
    }
}
