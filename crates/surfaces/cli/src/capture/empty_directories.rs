//! The empty directories of a git checkout. git does not list them, but scripts write their results into them.

use std::collections::BTreeSet;
use std::path::Path;

use types::{TreeEntry, validate_tree_path};

use super::ignore::IgnoreRules;

/// A tree of directories that is larger than this is not searched to its end, and is left out.
const MAX_DIRECTORIES: usize = 1_000;

/// The leaves of the trees without files that lie beside `entries`. Hidden directories belong to tools, and are left out.
pub(super) fn beside(root: &Path, entries: &[TreeEntry], rules: &IgnoreRules) -> Vec<String> {
    let mut parents = BTreeSet::from([""]);
    for entry in entries {
        let ends = entry.path.match_indices('/');
        parents.extend(ends.map(|(end, _)| &entry.path[..end]));
    }
    let listed = BTreeSet::from_iter(entries.iter().map(|entry| entry.path.as_str()));

    let mut leaves = Vec::new();
    for parent in &parents {
        let others = children(root, parent)
            .flatten()
            .filter(|path| !parents.contains(path.as_str()) && !listed.contains(path.as_str()));
        leaves.extend(others.flat_map(|path| leaves_of(root, path, rules).unwrap_or_default()));
    }
    leaves
}

/// None if the tree has anything but directories.
fn leaves_of(root: &Path, top: String, rules: &IgnoreRules) -> Option<Vec<String>> {
    let (mut open, mut leaves) = (vec![top], Vec::new());
    for _ in 0..MAX_DIRECTORIES {
        let Some(path) = open.pop() else {
            return Some(leaves);
        };
        if rules.leave_out(&path, true) {
            continue;
        }
        let before = open.len();
        for child in children(root, &path) {
            open.push(child?);
        }
        if open.len() == before {
            leaves.push(path);
        }
    }
    None
}

/// The path of each visible subdirectory, and `None` for every other entry and every error.
fn children(root: &Path, parent: &str) -> impl Iterator<Item = Option<String>> + use<> {
    let prefix = if parent.is_empty() {
        String::new()
    } else {
        format!("{parent}/")
    };
    let listing = root.join(parent).read_dir();
    let error = listing.is_err().then_some(None);
    let paths = listing.into_iter().flatten().map(move |entry| {
        let Ok(entry) = entry else { return None };
        let name = entry.file_name();
        let name = name.to_str().filter(|name| !name.starts_with('.'))?;
        let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let path = is_directory.then(|| format!("{prefix}{name}"));
        path.filter(|path| validate_tree_path(path).is_ok())
    });
    paths.chain(error)
}
