//! The inputs that a job continues: the outputs of `--after ID:.`, and the part of a data set that is its checkpoint.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use types::{SourceTree, TreeEntry, TreeEntryKind, link_stays_inside};

use super::Data;
use crate::workspace::layout::LayoutError;
use crate::workspace::outputs::{ADDED, OUTSIDE, TEMPORARY, is_within};
use crate::workspace::start::StartAttempt;
use crate::workspace::{carry_over, checkpoints};

/// The entries below `prefix`, without it. Links that lead out of it are left out.
fn entries_below(data: &Data, prefix: &str) -> Vec<TreeEntry> {
    let SourceTree::V1 { entries, .. } = &data.tree;
    let below = entries
        .iter()
        .filter_map(|entry| Some((entry.path.strip_prefix(prefix)?, &entry.kind)));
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

/// The job gets copies, because the stages of a project often overwrite each other's files.
pub(super) fn copy_outputs(
    prerequisite: &Data,
    start: &StartAttempt,
    work: &Path,
) -> Result<(), LayoutError> {
    let restored = start
        .restored
        .as_ref()
        .and(checkpoints::own_directory(start))
        .unwrap_or_default();
    let mut entries = entries_below(prerequisite, "");
    entries.retain(|entry| !is_within(&entry.path, restored));
    carry_over::replace(
        entries,
        &prerequisite.files,
        work,
        &start.wanted.spec.working_directory,
    )?;
    carry_over::replace(
        entries_below(prerequisite, OUTSIDE),
        &prerequisite.files,
        work,
        "",
    )
}

/// The path of the checkpoint within an input. It is empty if they are the same directory.
fn checkpoint_in<'a>(data: &Data, start: &'a StartAttempt) -> Option<&'a Path> {
    let checkpoint = Path::new(checkpoints::own_directory(start)?);
    match data.used.path.as_str() {
        "" => None,
        "." => (!data.is_in_place()).then_some(checkpoint),
        path => checkpoint.strip_prefix(path).ok(), // It is elsewhere.
    }
}

/// A checkpoint is saved from the working tree, so it must be there in full.
pub(super) fn copy_checkpoint(
    data: &Data,
    start: &StartAttempt,
    work: &Path,
) -> Result<(), LayoutError> {
    let Some(inside) = checkpoint_in(data, start) else {
        return Ok(());
    };
    let SourceTree::V1 { entries, .. } = &data.tree;
    let entries = entries
        .iter()
        .filter(|entry| Path::new(&entry.path).starts_with(inside));
    let entries = entries.map(|entry| TreeEntry {
        path: format!("{}/{}", data.used.path, entry.path)
            .trim_start_matches("./")
            .to_owned(),
        kind: entry.kind.clone(),
    });
    carry_over::replace(
        entries.collect(),
        &data.files,
        work,
        &start.wanted.spec.working_directory,
    )
}

/// Files that an earlier attempt deleted from its checkpoint must not return.
pub(super) fn remove_replaced_checkpoint(data: &mut Cow<'_, Data>, start: &StartAttempt) {
    if let Some(inside) = start.restored.as_ref().and(checkpoint_in(data, start)) {
        let SourceTree::V1 { entries, .. } = &mut data.to_mut().tree;
        entries.retain(|entry| !Path::new(&entry.path).starts_with(inside));
    }
}

/// A data set with the files that prerequisites wrote into it outside their working trees. `beside` is its path from the parent of the tree, if it is there.
pub(super) fn with_additions<'a>(
    data: &'a Data,
    prerequisites: &[Data],
    beside: Option<&Path>,
) -> Cow<'a, Data> {
    let mut names = vec![format!("{ADDED}{}/", data.used.name)];
    names.extend(beside.map(|path| format!("{TEMPORARY}{}/", path.display())));
    let mut all = Cow::Borrowed(data);
    for prerequisite in prerequisites.iter().filter(|one| one.is_in_place()) {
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
