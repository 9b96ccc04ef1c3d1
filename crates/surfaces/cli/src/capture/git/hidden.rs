//! Files marked `skip-worktree` or `assume-unchanged`. git hides their changes, but a job runs with them.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use tempfile::TempPath;

use super::command::{Input, git, git_with};
use super::metadata::{PLAIN_INDEX, failed};
use super::{ANSWER_LIMIT_BYTES, LISTING_LIMIT_BYTES};
use crate::error::Error;

/// A copy of the index without these marks, if any file has one. Files that a sparse checkout lacks keep theirs.
pub(super) fn unmarked_index(directory: &Path) -> Result<Option<TempPath>, Error> {
    let listed = git(
        directory,
        &["ls-files", "-z", "-v", "--stage"],
        LISTING_LIMIT_BYTES,
    )?;
    let mut marked = Vec::new();
    for record in listed.split(|byte| *byte == 0) {
        if let [b'S' | b's' | b'h', b' ', entry @ ..] = record
            && let Some(path) = entry.splitn(2, |byte| *byte == b'\t').nth(1)
            && directory.join(OsStr::from_bytes(path)).is_file()
        {
            marked.extend([entry, b"\0"].concat());
        }
    }
    if marked.is_empty() {
        return Ok(None);
    }

    let index = git(
        directory,
        &["rev-parse", "--git-path", "index"],
        ANSWER_LIMIT_BYTES,
    )?;
    let index = directory.join(OsStr::from_bytes(index.trim_ascii_end()));
    let copy = copy_with_time(&index).map_err(|source| failed(&index, source))?;
    // New entries have no marks, and no sizes and times that could hide a change.
    for (options, stdin) in [
        (["-z", "--index-info"], &marked[..]),
        (["-q", "--refresh"], &[]),
    ] {
        let arguments = [&PLAIN_INDEX[..], &["update-index", "--unmerged"], &options].concat();
        let input = Input {
            stdin,
            index: Some(&copy),
        };
        git_with(directory, &arguments, ANSWER_LIMIT_BYTES, input)?;
    }
    Ok(Some(copy))
}

/// git compares the content of files that are as new as their index.
fn copy_with_time(index: &Path) -> std::io::Result<TempPath> {
    let copy = tempfile::NamedTempFile::new()?;
    std::fs::copy(index, &copy)?;
    copy.as_file().set_modified(index.metadata()?.modified()?)?;
    Ok(copy.into_temp_path())
}
