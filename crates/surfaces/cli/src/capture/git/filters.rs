//! Files that pass through a clean filter, such as nbstripout. git compares what the filter leaves, but a job gets the whole file.

use std::ffi::OsStr;
use std::fs::Metadata;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use super::command::git;
use super::{LISTING_LIMIT_BYTES, records};
use crate::error::Error;

/// Each comparison starts git and the filter. Further and larger files count as different.
const MAX_COMPARED: usize = 200;
const MAX_COMPARED_BYTES: u64 = 256 << 20;
/// The filters of Git LFS and git-annex replace a file by its hash, so they hide no change.
const LISTING: [&str; 8] = [
    "ls-files",
    "-z",
    "--",
    ".",
    ":(exclude,attr:!filter)",
    ":(exclude,attr:-filter)",
    ":(exclude,attr:filter=lfs)",
    ":(exclude,attr:filter=annex)",
];

/// The filtered files that a checkout of `HEAD` would not restore, among those that `is_submitted`.
pub(super) fn changed_files(
    directory: &Path,
    is_submitted: impl Fn(&[u8]) -> bool,
) -> Result<Vec<Vec<u8>>, Error> {
    let listed = git(directory, &LISTING, LISTING_LIMIT_BYTES)?;
    let submitted = records(&listed).filter(|path| is_submitted(path));
    let changed = submitted
        .enumerate()
        .filter(|(number, path)| *number >= MAX_COMPARED || differs(directory, path));
    Ok(Vec::from_iter(changed.map(|(_, path)| path.to_vec())))
}

fn differs(directory: &Path, path: &[u8]) -> bool {
    let file = directory.join(OsStr::from_bytes(path));
    let Some(metadata) = file.symlink_metadata().ok().filter(Metadata::is_file) else {
        return false; // The patch shows a deletion, and links are not filtered.
    };
    let object = [b"HEAD:", path].concat();
    let arguments = [&b"cat-file"[..], b"--filters", &object].map(OsStr::from_bytes);
    // It fails if the file is new, or the committed version is longer.
    let committed =
        (metadata.len() <= MAX_COMPARED_BYTES).then(|| git(directory, &arguments, metadata.len()));
    !matches!(committed, Some(Ok(committed)) if std::fs::read(file).is_ok_and(|content| content == committed))
}
