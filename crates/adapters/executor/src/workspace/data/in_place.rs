//! The inputs that a job continues: the outputs of `--after ID:.`, and the part of a data set that is its checkpoint.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;

use types::{SourceTree, TreeEntry};

use super::Data;
use crate::workspace::carry_over::{Places, entries_below};
use crate::workspace::layout::LayoutError;
use crate::workspace::outputs::{ADDED, OUTSIDE};
use crate::workspace::start::StartAttempt;
use crate::workspace::{carry_over, checkpoints};

/// The job gets copies, because the stages of a project often overwrite each other's files.
pub(super) fn copy_outputs(
    prerequisite: &Data,
    start: &StartAttempt,
    places: &Places<'_>,
) -> Result<(), LayoutError> {
    let restored = start
        .restored
        .as_ref()
        .and(checkpoints::own_directory(start))
        .unwrap_or_default();
    let Data { tree, files, .. } = prerequisite;
    places.restore(tree, files, restored)?;

    // Files from above its start directory are both in their places and, as in release 0.2, under their names as outputs.
    let SourceTree::V1 { entries, .. } = tree;
    let above = entries
        .iter()
        .filter(|entry| entry.path.starts_with(OUTSIDE));
    let prefix = if places.below.is_empty() { OUTSIDE } else { "" };
    carry_over::replace(
        entries_below(above, prefix),
        files,
        &places.directory.work(),
        places.below,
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

/// A data set with the files that prerequisites wrote into it through a variable or a symlink.
pub(super) fn with_additions<'a>(data: &'a Data, prerequisites: &[Data]) -> Cow<'a, Data> {
    let prefix = format!("{ADDED}{}/", data.used.name);
    let mut all = Cow::Borrowed(data);
    for prerequisite in prerequisites.iter().filter(|one| one.is_in_place()) {
        let SourceTree::V1 { entries, .. } = &prerequisite.tree;
        let added = entries_below(entries.iter(), &prefix);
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
