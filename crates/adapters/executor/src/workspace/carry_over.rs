//! Restores the outputs of an earlier attempt, so that a resumed job finds the files that it wrote.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use types::{BlobHash, SourceTree, TreeEntry, TreeEntryKind};

use crate::os::beneath;
use crate::os::remove_tree::remove_tree;
use crate::workspace::checkpoints::Restored;
use crate::workspace::layout::{LayoutError, lay_out};
use crate::workspace::outputs::{OUTSIDE, is_within};

/// Materializes `outputs` over the code, except under `checkpoint`, whose last complete version is restored separately.
pub(crate) fn restore(
    outputs: &Restored,
    (work, below): (&Path, &str),
    checkpoint: &str,
) -> Result<(), LayoutError> {
    let SourceTree::V1 { entries, .. } = &outputs.tree;
    let (mut inside, mut outside) = (Vec::new(), Vec::new());
    for entry in entries
        .iter()
        .filter(|entry| !is_within(&entry.path, checkpoint))
    {
        match entry
            .path
            .strip_prefix(OUTSIDE)
            .filter(|_| !below.is_empty())
        {
            None => inside.push(entry.clone()),
            Some(path) => outside.push(TreeEntry {
                path: path.to_owned(),
                kind: entry.kind.clone(),
            }),
        }
    }
    replace(inside, &outputs.files, work, below)?;
    replace(outside, &outputs.files, work, "")
}

/// Materializes `entries` in the directory `below`, in place of whatever is there.
pub(super) fn replace(
    entries: Vec<TreeEntry>,
    files: &BTreeMap<BlobHash, PathBuf>,
    work: &Path,
    below: &str,
) -> Result<(), LayoutError> {
    if entries.is_empty() {
        return Ok(());
    }
    // An earlier call may have replaced that directory with a link.
    beneath::open_start(work, below).map_err(|source| LayoutError::Make {
        path: below.to_owned(),
        source,
    })?;
    let root = &work.join(below);
    for entry in &entries {
        types::validate_tree_path(&entry.path).map_err(LayoutError::Path)?;
        clear(root, entry).map_err(|source| LayoutError::Make {
            path: entry.path.clone(),
            source,
        })?;
    }
    lay_out(&SourceTree::V1 { entries, git: None }, files, root)
}

/// Removes whatever is in the way of `entry`, without following links.
fn clear(root: &Path, entry: &TreeEntry) -> io::Result<()> {
    let mut path = root.to_owned();
    for part in entry.path.split('/') {
        path.push(part);
        match path.symlink_metadata() {
            Ok(found) if found.is_dir() => {}
            Ok(_) => return std::fs::remove_file(&path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        }
    }
    match entry.kind {
        TreeEntryKind::Directory => Ok(()),
        TreeEntryKind::File { .. } | TreeEntryKind::Symlink { .. } => remove_tree(&path),
    }
}
