//! The files of a data set that a job may overwrite, because it gets its own copies.
//!
//! A direct run leaves caches and results among its inputs, and writes them again the next time.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use types::{SourceTree, TreeEntryKind};

use super::Data;
use crate::os::accounts::Account;
use crate::workspace::layout::copy_file;
use crate::workspace::start::may_hold_metrics;
use crate::workspace::submitted_log::content_key;

/// Copied for each attempt.
const MAX_BYTES: u64 = 512 << 20;
const MAX_FILES: usize = 5_000;
/// In a larger directory, more files with one extension are samples.
const MAX_SIMILAR: usize = 100;
/// The modification time of a copy, until the job writes to it: 2000-01-01, since ZIP files cannot hold 1970.
const COPIED_AT: Duration = Duration::from_hours(262_968);

pub(crate) fn is_unchanged_copy(file: &Metadata) -> bool {
    file.mtime() == COPIED_AT.as_secs().cast_signed()
}

/// `--include` ends the name of its data set with a hash of the directory.
fn is_included(name: &str) -> bool {
    let hash = name.rsplit('-').next().unwrap_or_default();
    hash.len() == 8 && hash.bytes().all(|digit| digit.is_ascii_hexdigit())
}

/// Whether it is an included directory that is small enough to be copied in full.
pub(super) fn is_small(data: &Data) -> bool {
    let SourceTree::V1 { entries, .. } = &data.tree;
    let sizes = entries.iter().map(|entry| match entry.kind {
        TreeEntryKind::File { bytes, .. } => bytes,
        TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => 0,
    });
    is_included(&data.used.name) && entries.len() <= MAX_FILES && sizes.sum::<u64>() <= MAX_BYTES
}

/// Replaces the caches of a data set, or the files of an included directory, smallest first. The data set is laid out at `place`.
///
/// Returns the baseline's keys for the logs among them, which tell their old rows from those that the job appends.
pub(super) fn copy(data: &Data, place: &Path, account: Option<&Account>) -> io::Result<Vec<u64>> {
    let SourceTree::V1 { entries, .. } = &data.tree;
    let takes_all = is_included(&data.used.name);
    let max_similar = if is_small(data) {
        MAX_FILES
    } else {
        MAX_SIMILAR
    };
    let mut by_type = BTreeMap::<_, Vec<_>>::new();
    for entry in entries
        .iter()
        .filter(|entry| takes_all || entry.path.contains("cache"))
    {
        let similar = by_type
            .entry(Path::new(&entry.path).extension())
            .or_default();
        if let TreeEntryKind::File {
            hash,
            bytes,
            executable,
        } = entry.kind
            && similar.len() <= max_similar
        {
            similar.push((bytes, &entry.path, hash, executable));
        }
    }
    let few = by_type
        .into_values()
        .filter(|files| files.len() <= max_similar);
    let mut files = Vec::from_iter(few.flatten());
    files.sort_unstable();

    let (mut total_bytes, mut log_keys) = (0, Vec::new());
    for (index, (bytes, path, hash, executable)) in (0..).zip(files).take(MAX_FILES) {
        total_bytes += bytes;
        if total_bytes > MAX_BYTES {
            break;
        }
        log_keys.extend(may_hold_metrics(path).then(|| content_key(place, path)));
        let path = place.join(path);
        std::fs::remove_file(&path)?;
        copy_file(&data.files[&hash], &path, executable)?;
        // The times differ, so that moving one copy over another is a change.
        File::open(&path)?.set_modified(UNIX_EPOCH + COPIED_AT + Duration::from_nanos(index))?;
        if let Some(account) = account {
            std::os::unix::fs::lchown(&path, Some(account.uid), Some(account.gid))?;
        }
    }
    Ok(log_keys)
}
