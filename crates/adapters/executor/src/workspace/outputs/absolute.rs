//! Results that a job wrote below an absolute path, such as `/scratch`. They stay on the node, so they are only named.
//!
//! Without root, the kernel does not report which files a job wrote. But even a computed path starts with a fixed part that
//! the code, the command or a variable holds, so the search starts from those parts.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant, SystemTime};

use super::new_files;
use super::outside::{
    is_figure, is_scratch, is_surely_model, is_surely_result, may_be_own, may_be_own_model,
};
use crate::workspace::named_paths::TEMPORARY;

/// Read of the directory above a path.
const MAX_SIBLINGS: usize = 2_000;
/// The code may name a network mount that does not answer.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Where a job that runs as root gets with `../..`, except for the system's own directories.
fn beside_parent() -> Vec<String> {
    const OF_SYSTEM: &str =
        "adm backups cache crash db empty games lib local lock log mail opt run snap spool tmp www";
    let entries = Path::new("/var").read_dir().into_iter().flatten().flatten();
    let others = entries.filter(|entry| OF_SYSTEM.split(' ').all(|name| entry.file_name() != name));
    Vec::from_iter(others.map(|entry| entry.path().to_string_lossy().into_owned()))
}

/// Which files may be the job's.
#[derive(Debug)]
pub(super) struct Search {
    pub(super) start: SystemTime,
    /// The job's account.
    pub(super) owner: u32,
    /// It is not searched.
    pub(super) node_directory: PathBuf,
}

/// A file or directory to search.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Root {
    path: PathBuf,
    /// Other programs are likely to write there, so only models, tables and plots count.
    is_shared: bool,
}

impl Search {
    /// The new files at and beside `paths`, as far as they are found within [`TIMEOUT`].
    pub(super) fn run(self, paths: &[String]) -> BTreeSet<String> {
        if paths.is_empty() {
            return BTreeSet::new();
        }
        let mut paths = paths.to_vec();
        if self.owner == 0 {
            paths.extend(beside_parent());
        }
        let (sender, receiver) = sync_channel(paths.len());
        let search = move || {
            let mut searched = BTreeSet::new();
            for path in &paths {
                let new = &self.roots_of(path) - &searched;
                let budget = new_files::budget_since(self.start) / new.len().max(1);
                let files = new.iter().flat_map(|root| self.files_in(root, budget));
                if sender.send(Vec::from_iter(files)).is_err() {
                    return;
                }
                searched.extend(new);
            }
        };
        if let Err(error) = std::thread::Builder::new().spawn(search) {
            tracing::warn!(%error, "cannot search for results at absolute paths");
        }

        let deadline = Instant::now() + TIMEOUT;
        let next = || receiver.recv_timeout(deadline.saturating_duration_since(Instant::now()));
        // It fails when the search is complete or too slow.
        std::iter::from_fn(|| next().ok()).flatten().collect()
    }

    /// The path itself, and what changed beside it: code appends to a name, replaces its extension, or takes its parent.
    fn roots_of(&self, text: &str) -> BTreeSet<Root> {
        let path = Path::new(text);
        let is_temporary = TEMPORARY.iter().any(|place| path.starts_with(place));
        let mut roots = BTreeSet::from([Root {
            path: path.to_owned(),
            is_shared: TEMPORARY.iter().any(|place| path == Path::new(place)),
        }]);

        let (Some(parent), Some(stem)) = (path.parent(), path.file_stem()) else {
            return roots;
        };
        let is_of_system = parent.components().count() < 2 || parent == Path::new("/var");
        let takes_any_name = !is_temporary && !is_of_system && path.exists();
        let siblings = parent.read_dir().into_iter().flatten().flatten();
        for sibling in siblings.take(MAX_SIBLINGS) {
            let name = sibling.file_name();
            let has_stem = name.as_encoded_bytes().starts_with(stem.as_encoded_bytes());
            let sibling = sibling.path();
            if sibling != path && (has_stem || takes_any_name) && self.is_new(&sibling) {
                roots.insert(Root {
                    path: sibling,
                    is_shared: !has_stem,
                });
            }
        }
        roots
    }

    fn files_in(&self, root: &Root, budget: usize) -> Vec<String> {
        // Without links, so that none leads into the node's directory.
        let path = match root.path.canonicalize() {
            Ok(path) if !path.starts_with(&self.node_directory) => path,
            Ok(_) | Err(_) => return Vec::new(),
        };
        let mut files = match path.is_file() {
            true => vec![path.to_string_lossy().into_owned()],
            false => new_files::search(&path, self.start, &self.node_directory, budget),
        };
        let above = path.parent().unwrap_or(&path);
        files.retain(|file| {
            let below = |place: &Path| file.get(place.as_os_str().len()..).unwrap_or_default();
            let (name, inside) = (below(above), below(&path));
            let is_result = match root.is_shared {
                true => {
                    (is_surely_model(name) || is_surely_result(name) || is_figure(name))
                        && !is_scratch(inside.trim_start_matches('/'))
                }
                false => ![".lock", ".pid"].iter().any(|end| name.ends_with(end)),
            };
            let has_content = || Path::new(file).metadata().is_ok_and(|one| one.len() > 0);
            is_result
                && (may_be_own(name) || may_be_own_model(name))
                && self.is_new(Path::new(file))
                && has_content()
        });
        files
    }

    fn is_new(&self, path: &Path) -> bool {
        path.symlink_metadata().is_ok_and(|found| {
            (found.is_dir() || found.uid() == self.owner) && new_files::is_new(&found, self.start)
        })
    }
}
