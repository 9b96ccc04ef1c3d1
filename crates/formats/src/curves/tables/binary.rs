//! Logs in formats that give no curves. They are only named.

use std::collections::BTreeSet;

use super::candidates::{is_history, is_named_like_log, may_count, stem_and_extension};
use crate::curves::names::{is_among, is_result, parts};

const COMPRESSED: &str = "gz bz2 xz zst";
const SERIALIZED: &str = "parquet feather pkl pickle npy npz xlsx db sqlite sqlite3";

pub(super) fn is_binary(path: &str) -> bool {
    let extension = stem_and_extension(path).1.to_ascii_lowercase();
    is_among(&extension, COMPRESSED) || is_among(&extension, SERIALIZED)
}

/// The name of a file such as `val_acc.npy` or `losses.pkl`. One such as `best_acc.pkl` or `scores.npy` holds a model or samples.
fn own_result(path: &str) -> Option<&str> {
    let stem = stem_and_extension(path).0;
    let is_plain = |part| {
        is_among(
            part,
            "train val valid test loss losses acc accuracy rewards",
        )
    };
    (is_result(stem) && parts(stem).all(is_plain)).then_some(stem)
}

pub(super) fn may_be_log(path: &str) -> bool {
    let (stem, extension) = stem_and_extension(path);
    let is_table =
        !is_among(extension, COMPRESSED) || is_among(stem_and_extension(stem).1, "csv tsv jsonl");
    is_table && (is_named_like_log(path) || own_result(path).is_some())
}

/// The results of which a file may have series. `text` is its start, in which pickles and Parquet files show their column names.
/// Where these are compressed, the file's name stands for them.
pub(super) fn series_in(path: &str, text: &str) -> BTreeSet<String> {
    let (stem, extension) = stem_and_extension(path);
    let is_opaque = is_among(extension, COMPRESSED) || extension == "xlsx";
    let words =
        text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"_/@".contains(letter));
    // Shorter words occur by chance.
    let words = words.filter(|word| word.len() > 2 && !is_opaque);
    let is_series = is_history(path) || words.clone().any(may_count);
    let results = words.filter(|word| is_series && is_result(&word.to_ascii_lowercase()));
    let mut names = BTreeSet::from_iter(results.chain(own_result(path)));
    if names.is_empty() && (is_history(path) || is_opaque && !stem.contains("result")) {
        names.insert(stem);
    }
    names.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use crate::curves::tables::{may_hold_curves, series_in};

    #[test]
    fn a_binary_log_is_named_unless_it_has_only_final_results() {
        for (path, text, expected) in [
            (
                "metrics.parquet",
                "PAR1\x18\x05epoch\x15\x18\x07val_acc\x15",
                "val_acc",
            ),
            (
                "history.pkl",
                "\x04loss\u{94}]\x08val_loss\u{94}",
                "loss val_loss",
            ),
            ("metrics.csv.gz", "", "metrics.csv"),
            ("val_acc.npy", "NUMPY", "val_acc"),
            ("metrics.pkl", "\x08accuracy\u{94}G", ""),
            ("results.xlsx", "", ""),
        ] {
            assert!(may_hold_curves(path), "{path}");
            assert_eq!(
                Vec::from_iter(series_in(path, text)).join(" "),
                expected,
                "{path}"
            );
        }
        for path in ["best_acc.pkl", "model.pkl", "logs.tar.gz", "train.npy"] {
            assert!(!may_hold_curves(path), "{path}");
        }
    }
}
