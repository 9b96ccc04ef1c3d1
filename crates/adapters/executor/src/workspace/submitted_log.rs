//! Recognizes the rows that a table of metrics already had when it was submitted with the code.

use std::collections::BTreeSet;
use std::io::Read as _;
use std::path::Path;

use crate::os::beneath;

/// Larger files are not recognized.
pub(crate) const MAX_BYTES: u64 = 16 << 20;

fn start_of(work: &Path, path: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    // What cannot be read is not recognized.
    drop(
        beneath::open((work, ""), path)
            .and_then(|file| file.take(MAX_BYTES).read_to_end(&mut bytes)),
    );
    bytes
}

fn key_of(hasher: &blake3::Hasher) -> u64 {
    u64::from_le_bytes(
        *hasher
            .finalize()
            .as_bytes()
            .first_chunk()
            .expect("a hash has 32 bytes"),
    )
}

/// Stands for the content of a submitted log in the baseline.
pub(crate) fn content_key(work: &Path, path: &str) -> u64 {
    key_of(blake3::Hasher::new().update(&start_of(work, path)))
}

/// Stands for the path of a submitted log in the baseline.
pub(crate) fn path_key(path: &str) -> u64 {
    key_of(blake3::Hasher::new().update(b"\0").update(path.as_bytes()))
}

/// The submitted log with which a file begins.
pub(crate) fn find(work: &Path, path: &str, baseline: &BTreeSet<u64>) -> Option<Vec<u8>> {
    let mut bytes = start_of(work, path);
    let (mut hasher, mut length) = (blake3::Hasher::new(), 0);
    let mut longest = None;
    for line in bytes.split_inclusive(|byte| *byte == b'\n') {
        length += line.len();
        // Another submitted log may be a shorter start of this one.
        longest = baseline
            .contains(&key_of(hasher.update(line)))
            .then_some(length)
            .or(longest);
    }
    bytes.truncate(longest?);
    Some(bytes)
}
