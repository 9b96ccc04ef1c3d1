//! Which files may be logs.

use super::TRAINER_STATE;
use crate::curves::names::{is_among, is_result, parts};

/// Words in the names of logs. Other tables need a column that is named like a result.
const LOG_NAMES: &str =
    "log logs metric metrics result results history progress summary stats scalars";

pub(super) fn stem_and_extension(path: &str) -> (&str, &str) {
    let name = path.rsplit('/').next().unwrap_or(path);
    name.rsplit_once('.').unwrap_or((name, ""))
}

pub(super) fn is_named_like_log(path: &str) -> bool {
    parts(&stem_and_extension(path).0.to_ascii_lowercase()).any(|part| is_among(part, LOG_NAMES))
}

/// Whether a file of this name may hold curves.
#[must_use]
pub fn may_hold_curves(path: &str) -> bool {
    match stem_and_extension(path).1.to_ascii_lowercase().as_str() {
        "csv" | "tsv" | "jsonl" | "ndjson" | "log" => true,
        "txt" | "json" => is_named_like_log(path) || path.ends_with(TRAINER_STATE),
        _ => false,
    }
}

/// Whether a file looks like a log of results, in whatever format: it names one, and has a series of fractions.
#[must_use]
pub fn resembles_log(path: &str, text: &str) -> bool {
    const MIN_FRACTIONS: usize = 3;
    let text = format!("{path} {text}").to_ascii_lowercase();
    let words =
        || text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"._".contains(letter));
    let is_fraction = |word: &&str| word.contains('.') && word.parse::<f64>().is_ok();
    let is_series = ["epoch", "step", "iter", "episode", "history", "loss"]
        .iter()
        .any(|word| text.contains(word));
    is_series && words().any(is_result) && words().filter(is_fraction).count() >= MIN_FRACTIONS
}

/// The results whose values are lists of numbers, as in Keras' history: `"val_loss": [0.9, 0.8]`.
#[must_use]
pub fn listed_results(text: &str) -> Vec<String> {
    let pieces = Vec::from_iter(text.split('"'));
    let lists = pieces.windows(2).filter(|pair| {
        pair[1].trim_start_matches([':', ' ']).starts_with('[') && pair[1].contains('.')
    });
    let names = lists.map(|pair| pair[0].to_ascii_lowercase());
    names.filter(|name| is_result(name)).collect()
}
