//! The absolute paths that a job's code, command and variables name, and what follows from them before it starts.

use std::collections::BTreeSet;
use std::fs::ReadDir;
use std::path::Path;

use formats::absolute_path::starts_in;
use types::{ExperimentSpec, WORKSPACE_PATH};

use super::outputs::is_within;
use crate::os::accounts::closed_to;
use crate::sandbox::protection::Confinement;

const MAX_PATHS: usize = 64;
/// The directory above the working tree.
const PARENT: &str = "/var/tmp";
pub(super) const TEMPORARY: [&str; 2] = ["/tmp", PARENT];
/// Each entry of [`PARENT`] takes a mount, and a file descriptor until then.
const MAX_SHARED: usize = 500;

/// The fixed starts of the absolute paths in a job's command and variables.
fn given_to(spec: &ExperimentSpec) -> impl Iterator<Item = String> {
    let values = spec.filled_variables().into_iter();
    let values = values.chain(spec.parameters.iter().cloned());
    let words = spec.filled_command().into_iter();
    let words = words.chain(values.map(|(_, value)| value));
    // A whole argument needs no quotes to hold spaces.
    words.flat_map(|word| Vec::from_iter(starts_in(&format!("\"{word}\""))))
}

/// The same with those in its code.
fn named_by(spec: &ExperimentSpec) -> impl Iterator<Item = String> {
    given_to(spec).chain(spec.absolute_paths.iter().cloned())
}

/// A warning if the job's account cannot reach a path that it names. To most programs, such a path looks absent.
pub(crate) fn access_warning(spec: &ExperimentSpec, confinement: &Confinement) -> Option<String> {
    let account = (confinement.account.as_ref()).filter(|_| confinement.container.is_none())?;
    let is_private = |path: &str| TEMPORARY.iter().any(|place| is_within(path, place));
    let mut paths = named_by(spec)
        .filter(|path| !is_private(path))
        .take(MAX_PATHS);
    paths.find_map(|text| {
        let path = Path::new(&text);
        let directory = path.parent().filter(|_| path.is_file()).unwrap_or(path);
        let closed = closed_to(account, path.exists().then_some(directory)?)?;
        Some(format!(
            "the job runs as {}, which may not enter {}, so it cannot use {text}; allow that, or submit the input with --data",
            account.name,
            closed.display()
        ))
    })
}

/// Whether a job without its own `/tmp` gets the node's `/var/tmp` as its `..`: it names that directory, and may expect its new
/// files to stay, or the directory has too many entries to mount each.
pub(crate) fn needs_shared_parent(spec: &ExperimentSpec) -> bool {
    let mounts = spec.sandbox.mounts.iter().map(|mount| mount.path.clone());
    let mut paths =
        (named_by(spec).chain(mounts)).chain([spec.policy.checkpoint_directory.clone()]);
    let is_in_parent = |path: String| is_within(&path, PARENT) && !is_within(&path, WORKSPACE_PATH);
    let has_few = |entries: ReadDir| entries.take(MAX_SHARED + 1).count() <= MAX_SHARED;
    paths.any(is_in_parent) || !Path::new(PARENT).read_dir().is_ok_and(has_few)
}

/// The paths from which the search for results starts.
pub(crate) fn paths_of(spec: &ExperimentSpec, confinement: &Confinement) -> Vec<String> {
    if confinement.container.is_some() {
        return Vec::new();
    }

    // The user knows that mounts and an absolute checkpoint directory are on the node.
    let mounts = spec.sandbox.mounts.iter().map(|mount| mount.path.as_str());
    let others = [&spec.policy.checkpoint_directory, WORKSPACE_PATH];
    let private = TEMPORARY.into_iter().filter(|_| confinement.is_apart);
    let excluded = Vec::from_iter(mounts.chain(others).chain(private));

    let mut seen = BTreeSet::new();
    // For a job that shares it or its entries with the node, `/var/tmp` is also `..`.
    std::iter::once(PARENT.to_owned())
        .chain(named_by(spec))
        .filter(|path| !excluded.iter().any(|place| is_within(path, place)))
        .filter(|path| seen.insert(path.clone()))
        .take(MAX_PATHS)
        .collect()
}
