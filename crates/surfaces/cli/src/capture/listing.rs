//! Paths that may belong to the tree, before they are looked at.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

/// What `venv`, uv and pip put into a virtual environment.
const ENVIRONMENT_ENTRIES: [&str; 10] = [
    ".gitignore",
    ".lock",
    "CACHEDIR.TAG",
    "pyvenv.cfg",
    "bin",
    "lib",
    "lib64",
    "include",
    "share",
    "etc/jupyter",
];

/// Paths that may belong to the tree.
#[derive(Debug, Default)]
pub(super) struct Listing {
    /// In any order; the same path may come twice.
    pub(super) paths: Vec<ListedPath>,
    /// Repositories inside the checkout.
    pub(super) repositories: Vec<ListedRepository>,
    /// It is a data set, which may have more files than code.
    pub(super) is_data: bool,
    /// The first `.git` that a walk left out.
    pub(super) skipped_git: Option<String>,
}

/// A repository inside the checkout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ListedRepository {
    /// Below the root.
    pub(super) path: Vec<u8>,
    /// The commit that the checkout around it wants of it; empty if it is no submodule.
    pub(super) wanted: String,
    /// Its files are there.
    pub(super) checked_out: bool,
}

/// A path below the root, `/`-separated, as the file system has it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ListedPath {
    /// The bytes, which need not be UTF-8.
    pub(super) bytes: Vec<u8>,
    /// In a git checkout, and git does not track it.
    pub(super) untracked: bool,
}

impl ListedPath {
    fn as_path(&self) -> &Path {
        Path::new(OsStr::from_bytes(&self.bytes))
    }
}

/// A path below `prefix`, which is empty for the root.
pub(super) fn join(prefix: &[u8], name: &[u8]) -> Vec<u8> {
    match prefix {
        [] => name.to_vec(),
        _ => [prefix, b"/", name].concat(),
    }
}

impl Listing {
    pub(super) fn has(&self, path: &str) -> bool {
        self.paths
            .iter()
            .any(|listed| listed.bytes == path.as_bytes())
    }

    /// git still lists the files of a tracked directory that a symlink has replaced, and counts them as deleted.
    pub(super) fn remove_paths_through_links(&mut self, root: &Path) {
        let above = self
            .paths
            .iter()
            .flat_map(|path| path.as_path().ancestors().skip(1));
        let directories: HashSet<_> = above.filter(|path| !path.is_empty()).collect();
        let links = directories
            .into_iter()
            .filter(|path| root.join(path).is_symlink());
        for link in Vec::from_iter(links.map(Path::to_owned)) {
            self.paths
                .retain(|path| path.as_path() == link || !path.as_path().starts_with(&link));
        }
    }

    /// Before Python 3.13, `venv` writes no `.gitignore`. Its copy would not work, because it links to an interpreter of this machine.
    pub(super) fn remove_untracked_environments(&mut self, root: &Path, has_git: bool) {
        let untracked = self.paths.iter().filter(|path| path.untracked || !has_git);
        let places = untracked.filter_map(|path| path.bytes.strip_suffix(b"/pyvenv.cfg"));
        let places = places.map(|place| format!("{}/", String::from_utf8_lossy(place)));
        let is_linked = |place: &String| root.join(place).join("bin/python").is_symlink();
        // Some users keep their own files beside these.
        let installed = places
            .filter(is_linked)
            .flat_map(|place| ENVIRONMENT_ENTRIES.map(|name| format!("{place}{name}")));
        let installed = Vec::from_iter(installed);
        self.paths.retain(|path| {
            let mut rests = installed
                .iter()
                .filter_map(|entry| path.bytes.strip_prefix(entry.as_bytes()));
            has_git && !path.untracked || !rests.any(|rest| matches!(rest, [] | [b'/', ..]))
        });
    }
}
