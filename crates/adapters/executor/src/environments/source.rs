//! The code, for a build whose requirements refer to paths in it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use types::{BlobHash, SourceTree, TreeEntry};

use crate::workspace::layout::lay_out;

const MANIFESTS: [&str; 3] = ["pyproject.toml", "setup.py", "setup.cfg"];
const ARCHIVES: [&str; 3] = [".whl", ".tar.gz", ".zip"];

/// A source tree and the local files of its blobs.
#[derive(Debug)]
pub(crate) struct Source {
    pub(crate) tree: SourceTree,
    pub(crate) files: BTreeMap<BlobHash, PathBuf>,
}

impl Source {
    /// The entries that can change the dependencies of a local package. Other edits reuse the cached environment.
    pub(super) fn manifests(&self) -> Vec<&TreeEntry> {
        let SourceTree::V1 { entries, .. } = &self.tree;
        let is_manifest = |entry: &&TreeEntry| {
            let path = entry.path.to_lowercase();
            MANIFESTS.contains(&path.rsplit('/').next().unwrap_or_default())
                || ARCHIVES.iter().any(|extension| path.ends_with(extension))
                || ["require", "reqs", "depend", "deps"]
                    .iter()
                    .any(|word| path.contains(word))
        };
        entries.iter().filter(is_manifest).collect()
    }

    pub(super) fn copy_to(&self, directory: &Path) -> io::Result<()> {
        lay_out(&self.tree, &self.files, directory).map_err(io::Error::other)
    }
}
