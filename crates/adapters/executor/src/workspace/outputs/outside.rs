//! Results that a job wrote outside its working tree.
//!
//! `/tmp`, `..` and a temporary home are one directory, which is deleted with the attempt. Models there are kept, with the files beside
//! them. Other files are only named, because jobs put secrets and scratch data there. A real home stays on the node.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::priority::is_model;
use super::walk::{Seen, Walk};
use super::{LeftKind, Selection};
use crate::os::beneath::open_start;

/// Prefix of outputs from the job's temporary directory.
pub(crate) const TEMPORARY: &str = "@tmp/";
const RESULT_EXTENSIONS: [&str; 10] = [
    "csv", "json", "jsonl", "npy", "png", "jpg", "pdf", "mp4", "parquet", "html",
];
/// The names that `tempfile`, compilers and libraries give to their scratch directories start like this.
const SCRATCH: [&str; 12] = [
    ".",
    "tmp",
    "torch",
    "triton",
    "pip-",
    "uv-",
    "pymp-",
    "joblib_",
    "pytest-",
    "matplotlib-",
    "hsperf",
    "tfhub",
];
/// Entries of a real home that are looked at.
const MAX_HOME_ENTRIES: usize = 5_000;

fn directory_of(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// `.bin`, `.npz` and pickles are as often data as they are weights.
fn is_surely_model(path: &str) -> bool {
    is_model(path) && (!path.ends_with(".bin") || path.contains("model"))
}

impl Selection {
    pub(super) fn add_temporary(&mut self, temporary: &Path) {
        let mut files = Vec::new();
        let visit = |path: &str, seen| {
            let is_scratch =
                SCRATCH.iter().any(|start| path.starts_with(start)) || path.contains("/.");
            if let Seen::Entry(found) = seen
                && matches!(found.kind, LeftKind::File { bytes: 1.., .. })
                && !is_scratch
                && files.len() < super::MAX_CANDIDATES
            {
                files.push((path.to_owned(), found));
            }
        };
        // The job may have made it unreadable.
        drop(open_start(temporary, "").and_then(|root| Walk::without_caches(visit).tree(&root)));

        let models = files.iter().filter(|(path, _)| is_surely_model(path));
        let beside: BTreeSet<_> = models
            .map(|(path, _)| directory_of(path).to_owned())
            .filter(|directory| !directory.is_empty())
            .collect();
        let mut others = Vec::new();
        for (path, found) in files {
            if is_surely_model(&path) || beside.contains(directory_of(&path)) {
                self.add(&format!("{TEMPORARY}{path}"), Seen::Entry(found));
            } else if path.contains('/')
                && path
                    .rsplit_once('.')
                    .is_some_and(|(_, extension)| RESULT_EXTENSIONS.contains(&extension))
            {
                others.push(path);
            }
        }
        self.name_outside(&others, "in /tmp, ~ or .., which are deleted");
    }

    /// Names the models that appeared in the directories of a real home since `start`, in seconds since 1970.
    pub(super) fn name_models_at_home(&mut self, home: &Path, start: i64, node_directory: &Path) {
        let (mut waiting, mut models, mut left) =
            (vec![home.to_owned()], Vec::new(), MAX_HOME_ENTRIES);
        while let Some(directory) = waiting.pop() {
            // What cannot be read is not named.
            for entry in std::fs::read_dir(&directory)
                .into_iter()
                .flatten()
                .flatten()
                .take(left)
            {
                left -= 1;
                let (path, is_hidden) = (
                    entry.path(),
                    entry.file_name().as_encoded_bytes().starts_with(b"."),
                );
                let Some(facts) = entry
                    .metadata()
                    .into_iter()
                    .find(|_| !is_hidden && path != node_directory)
                else {
                    continue;
                };
                if facts.is_dir() && (facts.mtime() >= start || directory == home) {
                    waiting.push(path);
                } else if facts.is_file()
                    && facts.mtime() >= start
                    && is_surely_model(&path.to_string_lossy())
                {
                    models.push(path.to_string_lossy().into_owned());
                }
            }
        }
        self.name_outside(
            &models,
            "written to the home directory while it ran, and still on its node",
        );
    }

    fn name_outside(&mut self, paths: &[String], place: &str) {
        let Some(first) = paths.iter().min() else {
            return;
        };
        let more = if paths.len() > 1 {
            format!(" and {} more", paths.len() - 1)
        } else {
            String::new()
        };
        self.leave_out(&format!(
            "{first}{more} ({place}): save results below the working directory"
        ));
    }
}
