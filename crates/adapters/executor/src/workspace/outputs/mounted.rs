//! Named outputs inside a data set or the outputs of a prerequisite. Only the job sees those mounted in its working tree.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::SystemTime;

use super::outside::ADDED;
use super::walk::{Seen, Walk};
use super::{
    ABSENT, LeftKind, Outputs, PathPattern, Selection, WORKSPACE_PATH, WorkspacePlan, is_within,
    open_start,
};
use crate::workspace::data::is_unchanged_copy;

/// Whether the job has added or overwritten a file below `added` since `start`.
pub(super) fn is_added(added: &Path, path: &str, start: Option<SystemTime>) -> bool {
    // Those of a data set are read-only copies, or links to the node's own. Root can overwrite such a copy.
    let is_own = |file: std::fs::Metadata| {
        let is_newer = start.is_some_and(|start| file.modified().is_ok_and(|time| time > start));
        file.nlink() == 1
            && !is_unchanged_copy(&file)
            && (is_newer || !file.permissions().readonly())
    };
    !path.ends_with(".lock") && added.join(path).symlink_metadata().is_ok_and(is_own)
}

/// Where the job saw an added file, if that is below its start directory.
fn mounted_path(path: &str, plan: &WorkspacePlan, below: &str) -> Option<String> {
    let start = Path::new(Path::new(WORKSPACE_PATH).file_name()?).join(below);
    let mut directories = path.rmatch_indices('/').map(|(at, _)| path.split_at(at));
    directories.find_map(|(directory, rest)| {
        let mount = plan
            .data_mounts
            .iter()
            .find(|mount| mount.source.ends_with(directory))?;
        let place = Path::new(&mount.place).strip_prefix(&start).ok()?; // It is above the start.
        Some(format!("{}{rest}", place.display()))
    })
}

fn selects(output: &str, path: &str) -> bool {
    let parents = path.match_indices('/').map(|(end, _)| &path[..end]);
    is_within(path, output)
        || PathPattern::parse(output)
            .is_some_and(|pattern| parents.chain([path]).any(|path| pattern.matches(path)))
}

impl Selection {
    pub(super) fn add_named_among_data(
        &mut self,
        (added, below): (&Path, &str),
        outputs: &Outputs,
        plan: &WorkspacePlan,
    ) {
        let named = Vec::from_iter(
            outputs
                .paths
                .iter()
                .filter(|path| *path != Outputs::CHANGED),
        );
        if named.is_empty() || plan.data_mounts.is_empty() {
            return;
        }
        let visit = |path: &str, seen| {
            if matches!(&seen, Seen::Entry(found) if matches!(found.kind, LeftKind::File { .. }))
                && is_added(added, path, plan.written)
                && let Some(place) = mounted_path(path, plan, below)
                && let Some(output) = named.iter().find(|output| selects(output, &place))
            {
                let absence = format!("{output} ({ABSENT})");
                self.left_out.retain(|line| *line != absence);
                self.add(&format!("{ADDED}{path}"), seen);
            }
        };
        if let Err(error) = open_start(added, "").and_then(|root| Walk::new(visit).tree(&root)) {
            self.leave_out_file(&format!("files added to data sets ({error})"));
        }
        self.lacks_files &= !self.left_out.is_empty();
    }
}
