//! With `--after ID:.`, the files that a prerequisite wrote outside its start directory, or among inputs, return to where it wrote them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use types::{DataUse, SourceTree, TreeEntry, TreeEntryKind, link_stays_inside};

use super::Data;
use crate::workspace::carry_over;
use crate::workspace::layout::LayoutError;
use crate::workspace::outputs::{ADDED, OUTSIDE, TEMPORARY};

/// The outputs below `prefix`, without it. Links that lead out of it are left out.
fn entries_below(prerequisite: &Data, prefix: &str) -> Vec<TreeEntry> {
    let SourceTree::V1 { entries, .. } = &prerequisite.tree;
    let entries = entries.iter().filter(|_| prerequisite.used.path == ".");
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

/// They are copies, because jobs of one project write to the same `../logs`.
pub(super) fn copy_above_start(prerequisites: &[Data], work: &Path) -> Result<(), LayoutError> {
    (prerequisites.iter())
        .try_for_each(|one| carry_over::replace(entries_below(one, OUTSIDE), &one.files, work))
}

/// The names that the place of a data set may have among outputs. The command starts in `below`.
fn names_among_outputs(data: &DataUse, below: &str) -> Vec<String> {
    let mut names = vec![format!("{ADDED}{}/", data.name)];
    let (mut above, mut path) = (Some(Path::new(below)), data.path.as_str());
    if ["", "."].contains(&path) || data.name.starts_with(Data::PREREQUISITES) {
        return names;
    }
    while let Some(rest) = path.strip_prefix(DataUse::PARENT) {
        (above, path) = (above.and_then(Path::parent), rest);
    }
    names.push(match above {
        Some(above) => format!("{OUTSIDE}{}/", above.join(path).display()),
        None => format!("{TEMPORARY}{path}/"),
    });
    names.extend((path == data.path).then(|| format!("{path}/")));
    names
}

/// A data set with the files that prerequisites wrote into its place.
pub(super) fn with_additions<'a>(
    data: &'a Data,
    prerequisites: &[Data],
    below: &str,
) -> Cow<'a, Data> {
    let names = names_among_outputs(&data.used, below);
    let mut all = Cow::Borrowed(data);
    for prerequisite in prerequisites {
        let added = Vec::from_iter(
            names
                .iter()
                .flat_map(|name| entries_below(prerequisite, name)),
        );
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
