//! Decides which outputs are kept first when not all of them fit.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use formats::weights::is_model;

use super::LeftKind;
use super::walk::Found;

/// More similar files than this are samples or shards of data.
const BULK_FILES: usize = 100;
/// A larger file may be a model whatever its name.
const LARGE_BYTES: u64 = 1 << 20;

fn extension(path: &str) -> String {
    let extension = Path::new(path).extension().unwrap_or_default();
    extension.to_string_lossy().to_ascii_lowercase()
}

/// Files are similar if they share an extension, and their directories differ only in digits.
fn family(path: &str) -> (String, String) {
    let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
    (
        directory.replace(|c: char| c.is_ascii_digit(), ""),
        extension(path),
    )
}

/// Models, other large files, small files, then bulk files with the largest first. Otherwise the newest comes first.
pub(super) fn sorted(candidates: BTreeMap<String, Found>) -> Vec<(String, Found)> {
    let mut family_sizes = BTreeMap::new();
    for path in candidates.keys() {
        *family_sizes.entry(family(path)).or_insert(0_usize) += 1;
    }
    let mut sorted: Vec<_> = candidates.into_iter().collect();
    sorted.sort_by_cached_key(|(path, found)| {
        let bytes = match found.kind {
            LeftKind::File { bytes, .. } => bytes,
            LeftKind::Symlink { .. } | LeftKind::Directory => 0,
        };
        let bulk_size = (family_sizes[&family(path)] > BULK_FILES).then_some(Reverse(bytes));
        (
            bulk_size.is_some(),
            !is_model(path),
            bytes <= LARGE_BYTES,
            bulk_size,
            Reverse(found.modified_ns),
        )
    });
    // What is outside the working tree may be a download.
    sorted.sort_by_key(|(path, _)| {
        [super::TEMPORARY, super::HOME, super::ADDED]
            .iter()
            .any(|prefix| path.starts_with(prefix))
    });
    sorted
}
