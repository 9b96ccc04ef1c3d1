//! GPUs that work but are not offered: display cards, and those that the settings name.

use types::GpuReport;

use crate::GpuDetail;
use crate::config::Declared;
use crate::offered::desktop_bytes;

/// Beside a card with twice the memory, a card up to this size is a display card while it drives a desktop.
const MAX_DISPLAY_BYTES: u64 = 8 << 30;
/// Up to this size it is one even without a desktop.
const MAX_IDLE_DISPLAY_BYTES: u64 = 4 << 30;

const BY_SETTING: &str = "excluded by `exclude_gpus` under [resources]";
const AS_DISPLAY: &str =
    "excluded as a display card; `exclude_gpus = []` under [resources] offers every card";

/// Withholds the excluded GPUs, which keep their numbers. Returns the warnings that say so.
pub(crate) fn apply(
    declared: &Declared,
    details: &[GpuDetail],
    gpus: &mut [GpuReport],
) -> Vec<String> {
    let entries = declared.exclude_gpus.as_deref().unwrap_or_default();
    let offers_all = declared.exclude_gpus.as_ref().is_some_and(Vec::is_empty);
    // Whether the declared GPU at this place can be the card that the driver reports there.
    let fits = |number: usize| {
        let (gpu, measured) = (
            declared.gpus.as_ref()?.get(number)?,
            details.get(number)?.vram_total_bytes,
        );
        Some(measured == 0 || gpu.vram_bytes / 4 * 3 <= measured)
    };
    let names = |entry: &str, number: usize| {
        let (gpu, card) = (
            &gpus[number],
            details.get(number).and_then(|gpu| gpu.part_of.as_ref()),
        );
        entry.parse() == Ok(number)
            || card
                .into_iter()
                .chain([&gpu.uuid])
                .any(|uuid| uuid.eq_ignore_ascii_case(entry))
            || types::accepts_model(&[entry.to_owned()], &gpu.model)
    };
    let reason = |number: usize| {
        if entries.iter().any(|entry| names(entry, number)) {
            return Some(BY_SETTING);
        }
        let is_offered = offers_all || fits(number) == Some(true);
        (!is_offered && is_display_card(details.get(number)?, details)).then_some(AS_DISPLAY)
    };
    let excluded: Vec<_> = (0..gpus.len())
        .filter_map(|number| Some((number, gpus[number].model.as_str(), reason(number)?)))
        .collect();
    let numbers: Vec<_> = excluded.iter().map(|(number, ..)| *number).collect();
    let mut warnings = crate::notes::grouped(excluded);
    for (number, card) in details
        .iter()
        .enumerate()
        .filter(|(number, _)| fits(*number) == Some(false))
    {
        warnings.push(format!(
            "GPU {number} is a {} of {}, which is less than `gpus` under [resources] declares: its entries follow the driver's order, and `exclude_gpus` leaves a card out",
            card.model, types::Bytes(card.vram_total_bytes)
        ));
    }

    // While the driver starts, no GPU is known.
    for entry in entries.iter().filter(|_| !gpus.is_empty()) {
        if !(0..gpus.len()).any(|number| names(entry, number)) {
            warnings.push(format!("GPU {entry:?} in `exclude_gpus` does not exist: use a number or model from `muster top`, or a UUID"));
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

fn is_display_card(gpu: &GpuDetail, all: &[GpuDetail]) -> bool {
    let bytes = gpu.vram_total_bytes;
    let limit = match desktop_bytes(gpu) {
        0 => MAX_IDLE_DISPLAY_BYTES,
        _ => MAX_DISPLAY_BYTES,
    };
    let is_small = gpu.part_of.is_none() && (1..=limit).contains(&bytes);
    // A card that does not respond reports no memory.
    let is_large = |other: &GpuDetail| match other.vram_total_bytes {
        0 => other.problem.is_some() && other.model != gpu.model,
        // Only cards of 24 GB or more can be split.
        _ if other.part_of.is_some() => true,
        // A little under twice, because cards report less than their nominal size.
        size => size >= bytes / 10 * 18,
    };
    // The display card of a DGX Station GB300 is an RTX PRO of up to 96 GB.
    let is_of_station =
        gpu.model.contains("RTX") && all.iter().any(|other| other.model.contains("GB300"));
    gpu.model.ends_with("DGX Display") || is_of_station || is_small && all.iter().any(is_large)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cards(sizes_gib: &[u64]) -> Vec<GpuDetail> {
        let card = |(number, size): (usize, &u64)| GpuDetail {
            uuid: format!("GPU-{number}"),
            model: format!("NVIDIA C{size} {size}GB"),
            vram_total_bytes: size << 30,
            ..GpuDetail::default()
        };
        sizes_gib.iter().enumerate().map(card).collect()
    }

    /// The numbers that stay offered, and the warnings.
    fn offered(details: &[GpuDetail], exclude: Option<&[&str]>) -> (Vec<usize>, Vec<String>) {
        let declared = Declared {
            exclude_gpus: exclude
                .map(|entries| entries.iter().map(|&entry| entry.to_owned()).collect()),
            ..Declared::default()
        };
        let mut gpus = crate::offered::offered(details);
        let warnings = apply(&declared, details, &mut gpus);
        let numbers = (0..gpus.len()).filter(|number| gpus[*number].vram_total_bytes > 0);
        (numbers.collect(), warnings)
    }

    #[test]
    fn a_declaration_offers_a_display_card_only_if_it_describes_that_card() {
        for (gib, is_offered) in [(4, true), (80, false)] {
            let gpu = |gib: u64| crate::DeclaredGpu {
                model: "A100".to_owned(),
                vram_bytes: gib << 30,
            };
            let declared = Declared {
                gpus: Some(vec![gpu(gib), gpu(80)]),
                ..Declared::default()
            };
            let details = cards(&[4, 80]);
            let mut gpus = crate::offered::offered(&details);
            let warnings = apply(&declared, &details, &mut gpus).concat();
            assert_eq!(gpus[0].vram_total_bytes > 0, is_offered);
            assert_eq!(
                warnings.contains("GPU 0 is a NVIDIA C4"),
                !is_offered,
                "{warnings}"
            );
        }
    }

    #[test]
    fn the_rtx_card_of_a_dgx_station_gb300_is_excluded_whatever_its_size() {
        let mut station = cards(&[96, 279]);
        assert_eq!(offered(&station, None).0, [0, 1]);
        station[0].model = "NVIDIA RTX PRO 6000 Blackwell".to_owned();
        station[1].model = "NVIDIA GB300".to_owned();
        assert_eq!(offered(&station, None).0, [1]);
    }

    #[test]
    fn a_small_card_is_excluded_only_beside_a_larger_one() {
        assert_eq!(offered(&cards(&[4, 12]), None).0, [1]);
        assert_eq!(offered(&cards(&[4]), None).0, [0]);
        let mut with_lost_card = cards(&[4, 0]);
        with_lost_card[1].problem = Some("lost".to_owned());
        assert_eq!(offered(&with_lost_card, None).0, Vec::<usize>::new());
        let mut with_instance = cards(&[4, 5]);
        with_instance[1].part_of = Some("GPU-split".to_owned());
        assert_eq!(offered(&with_instance, None).0, [1]);
        let mut workstation = cards(&[8, 48]);
        assert_eq!(offered(&workstation, None).0, [0, 1]);
        workstation[0].vram_desktop_bytes = 300 << 20;
        assert_eq!(offered(&workstation, None).0, [1]);
        workstation[1].vram_total_bytes = 15_352 << 20;
        assert_eq!(offered(&workstation, None).0, [1], "nominally 16 GB");
        assert_eq!(offered(&workstation, Some(&[])), (vec![0, 1], vec![]));
    }

    #[test]
    fn the_setting_excludes_more_and_an_unknown_entry_is_reported() {
        let entries = ["1", "gpu-2", "nvidia c24", "C1"];
        let (numbers, warnings) = offered(&cards(&[4, 48, 48, 24, 16]), Some(&entries));
        assert_eq!(numbers, [4]);
        assert!(
            warnings[1].starts_with("GPUs 1, 2 (NVIDIA C48 48GB): excluded by"),
            "{warnings:?}"
        );
        assert!(
            warnings[3].contains("\"C1\" in `exclude_gpus` does not exist"),
            "{warnings:?}"
        );
    }

    #[test]
    fn the_uuid_of_a_card_excludes_its_mig_instances() {
        let mut gpus = cards(&[20, 10, 40]);
        for instance in &mut gpus[..2] {
            instance.part_of = Some("GPU-split".to_owned());
        }
        assert_eq!(offered(&gpus, Some(&["GPU-split"])).0, [2]);
    }
}
