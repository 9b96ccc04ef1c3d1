//! Searches a directory of the node, such as a home, for the files that a job wrote.

use std::collections::VecDeque;
use std::fs::Metadata;
use std::path::Path;
use std::time::SystemTime;

/// The directory may be huge, and the job holds its resources during the search. So the effort grows with the job's duration.
const ENTRIES_PER_SECOND: usize = 2_000;
const MAX_ENTRIES: usize = 100_000;
/// Of one unchanged directory, so that a data set does not use up the budget.
const MAX_UNCHANGED_ENTRIES: usize = 200;

/// How many entries one search may read for a job that began at `start`.
pub(super) fn budget_since(start: SystemTime) -> usize {
    let seconds = usize::try_from(start.elapsed().unwrap_or_default().as_secs()).unwrap_or(0);
    (seconds + 1)
        .saturating_mul(ENTRIES_PER_SECOND)
        .min(MAX_ENTRIES)
}

/// Whether it was modified or created since `start`. A copy may have the modification time of its original.
pub(super) fn is_new(entry: &Metadata, start: SystemTime) -> bool {
    let times = [entry.modified(), entry.created()];
    times.into_iter().flatten().any(|time| time >= start)
}

pub(super) fn files_since(root: &Path, start: SystemTime, node_directory: &Path) -> Vec<String> {
    search(root, start, node_directory, budget_since(start))
}

/// The files that are new since `start`, among `budget` entries.
///
/// Changed directories come first. The others follow by depth, because overwriting a file does not change its directory.
/// Unchanged hidden ones come last, because most belong to tools.
pub(super) fn search(
    root: &Path,
    start: SystemTime,
    node_directory: &Path,
    mut budget: usize,
) -> Vec<String> {
    let (mut waiting, mut models) = (VecDeque::from([(root.to_owned(), MAX_ENTRIES)]), Vec::new());
    let mut hidden = VecDeque::new();
    while budget > 0
        && let Some((directory, limit)) = waiting.pop_front().or_else(|| hidden.pop_front())
    {
        let skips_unchanged = directory != root && is_code(&directory);
        // What cannot be read is not named.
        let entries = directory.read_dir().into_iter().flatten().flatten();
        for entry in entries.take(limit.min(budget)) {
            budget -= 1;
            let path = entry.path();
            let name = entry.file_name();
            // A cache is searched by itself.
            if name == ".git" || name == ".cache" || path == node_directory {
                continue;
            }
            let is_hidden = name.as_encoded_bytes().starts_with(b".");
            let is_new = || entry.metadata().is_ok_and(|found| is_new(&found, start));
            let Ok(kind) = entry.file_type() else {
                continue;
            };
            if kind.is_file() && !is_hidden && is_new() {
                models.push(path.to_string_lossy().into_owned());
            } else if kind.is_dir() && is_hidden && !is_new() {
                hidden.push_back((path, MAX_UNCHANGED_ENTRIES));
            } else if kind.is_dir() && is_new() {
                waiting.push_front((path, MAX_ENTRIES));
            } else if kind.is_dir() && !skips_unchanged {
                waiting.push_back((path, MAX_UNCHANGED_ENTRIES));
            }
        }
    }
    models
}

/// Checkouts and environments are large, and their new models are those of direct runs.
fn is_code(directory: &Path) -> bool {
    [".git", "pyvenv.cfg", "conda-meta"]
        .iter()
        .any(|mark| directory.join(mark).exists())
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_model_is_found_below_directories_that_did_not_change() {
        let home = tempfile::tempdir().unwrap();
        let at = |path: &str| home.path().join(path);
        fs::create_dir_all(at("study/fold/1")).unwrap();
        for name in ["new", "old"] {
            fs::write(at(&format!("study/fold/1/{name}.pt")), "weights").unwrap();
        }
        let start = SystemTime::now() + Duration::from_secs(60);
        let new = File::open(at("study/fold/1/new.pt")).unwrap();
        new.set_modified(start + Duration::from_secs(60)).unwrap();
        let found = files_since(home.path(), start, &at("node"));
        assert_eq!(found, [at("study/fold/1/new.pt").to_str().unwrap()]);
    }
}
