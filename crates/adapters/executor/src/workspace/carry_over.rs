//! Restores the outputs of an earlier attempt or stage to where it wrote them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use types::{BlobHash, SourceTree, TreeEntry, TreeEntryKind, link_stays_inside};

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::os::beneath;
use crate::os::remove_tree::remove_tree;
use crate::workspace::layout::{LayoutError, lay_out};
use crate::workspace::outputs::{HOME, OUTSIDE, TEMPORARY, UNCONFIRMED, is_within};

/// Names in the temporary directory and its home that the node creates.
const RESERVED: [&str; 4] = [
    ".muster",
    "muster-workspace",
    "checkpoint-request",
    ".cache",
];

/// The directories of an attempt into which outputs are restored.
#[derive(Debug)]
pub(crate) struct Places<'a> {
    pub(crate) directory: &'a AttemptDirectory,
    /// The start directory, relative to the working tree.
    pub(crate) below: &'a str,
    pub(crate) has_temporary_home: bool,
}

impl Places<'_> {
    /// The prefix of the place to which an output returns. Any other goes into the start directory under its whole name.
    fn prefix_of(&self, entry: &TreeEntry) -> &'static str {
        // The launcher follows links in the temporary directory, so none may lead up or into the job's cache.
        let is_safe = !matches!(&entry.kind, TreeEntryKind::Symlink { target } if target.split('/').any(|part| part.starts_with('.') || RESERVED.contains(&part)));
        let is_free = |prefix: &str| {
            let path = entry.path.strip_prefix(prefix);
            is_safe && path.is_some_and(|path| !RESERVED.iter().any(|name| path.starts_with(name)))
        };
        if entry.path.starts_with(OUTSIDE) && !self.below.is_empty() {
            OUTSIDE
        } else if is_free(TEMPORARY) {
            TEMPORARY
        } else if is_free(HOME) && self.has_temporary_home {
            HOME
        } else {
            ""
        }
    }

    /// Where the entries of a tree are restored: relative to the root of the working tree, or with the prefix of a temporary directory.
    pub(crate) fn paths_of(&self, SourceTree::V1 { entries, .. }: &SourceTree) -> Vec<String> {
        let path = |entry: &TreeEntry| match self.prefix_of(entry) {
            OUTSIDE => entry.path[OUTSIDE.len()..].to_owned(),
            "" if !self.below.is_empty() => format!("{}/{}", self.below, entry.path),
            _ => entry.path.clone(),
        };
        entries.iter().map(path).collect()
    }

    /// Materializes outputs over the code, except under `checkpoint`, whose last complete version is restored separately.
    pub(crate) fn restore(
        &self,
        tree: &SourceTree,
        files: &BTreeMap<BlobHash, PathBuf>,
        checkpoint: &str,
    ) -> Result<(), LayoutError> {
        let SourceTree::V1 { entries, .. } = tree;
        let (work, temporary) = (self.directory.work(), self.directory.temporary());
        for (prefix, root, below) in [
            ("", &work, self.below),
            (OUTSIDE, &work, ""),
            (TEMPORARY, &temporary, ""),
            (HOME, &temporary, AttemptDirectory::HOME),
        ] {
            let own = entries.iter().filter(|entry| {
                self.prefix_of(entry) == prefix
                    && !is_within(&entry.path, checkpoint)
                    && !entry.path.starts_with(UNCONFIRMED)
            });
            replace(entries_below(own, prefix), files, root, below)?;
        }
        Ok(())
    }
}

/// The entries below `prefix`, without it. Links that lead out of it are left out.
pub(super) fn entries_below<'a>(
    entries: impl Iterator<Item = &'a TreeEntry> + Clone,
    prefix: &str,
) -> Vec<TreeEntry> {
    let below = entries.filter_map(|entry| Some((entry.path.strip_prefix(prefix)?, &entry.kind)));
    let is_link = |(_, kind): &(_, &TreeEntryKind)| matches!(kind, TreeEntryKind::Symlink { .. });
    let links = BTreeSet::from_iter(below.clone().filter(is_link).map(|(path, _)| path));
    let kept = below.filter(|(path, kind)| match kind {
        TreeEntryKind::Symlink { target } => link_stays_inside(path, target, &links),
        TreeEntryKind::File { .. } | TreeEntryKind::Directory => true,
    });
    Vec::from_iter(kept.map(|(path, kind)| TreeEntry {
        path: path.to_owned(),
        kind: kind.clone(),
    }))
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
