//! With `--after ID:.`, the files that a prerequisite wrote outside its start directory return to where it wrote them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use types::{SourceTree, TreeEntry, TreeEntryKind};

use super::Data;
use crate::workspace::carry_over;
use crate::workspace::layout::LayoutError;
use crate::workspace::outputs::{ADDED, OUTSIDE};

/// The outputs below `prefix`, without it. Links are left out, so that nothing is written through one.
fn entries_below(prerequisite: &Data, prefix: &str) -> Vec<TreeEntry> {
    let SourceTree::V1 { entries, .. } = &prerequisite.tree;
    let entries = entries.iter().filter(|entry| {
        prerequisite.used.path == "." && !matches!(entry.kind, TreeEntryKind::Symlink { .. })
    });
    Vec::from_iter(entries.filter_map(|entry| {
        Some(TreeEntry {
            path: entry.path.strip_prefix(prefix)?.to_owned(),
            kind: entry.kind.clone(),
        })
    }))
}

/// They are copies, because jobs of one project write to the same `../logs`.
pub(super) fn copy_above_start(prerequisites: &[Data], work: &Path) -> Result<(), LayoutError> {
    (prerequisites.iter())
        .try_for_each(|one| carry_over::replace(entries_below(one, OUTSIDE), &one.files, work))
}

/// A data set with the files that prerequisites added to it.
pub(super) fn with_additions<'a>(data: &'a Data, prerequisites: &[Data]) -> Cow<'a, Data> {
    let mut all = Cow::Borrowed(data);
    for prerequisite in prerequisites {
        let added = entries_below(prerequisite, &format!("{ADDED}{}/", data.used.name));
        if added.is_empty() {
            continue;
        }
        let Data {
            tree: SourceTree::V1 { entries, .. },
            files,
            ..
        } = all.to_mut();
        let by_path = entries
            .drain(..)
            .chain(added)
            .map(|entry| (entry.path.clone(), entry));
        *entries = Vec::from_iter(BTreeMap::from_iter(by_path).into_values());
        files.extend(prerequisite.files.clone());
    }
    all
}
