//! Ignored samples that are too many for the node to notice, such as `1.npy` beside `1.png` or beside a `.gitkeep`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::Scan;
use super::lines::has_output_word;
use super::patterns::entries_of;
use super::source::{extension, source_of};
use crate::commands::run::included::relative;

/// The node notices the lookup of fewer.
const MIN_FILES: usize = 17;

impl Scan<'_> {
    /// Notes those beside a sample of the same name if the code names their extension or searches for any, and those beside a
    /// placeholder if it may skip a missing file.
    pub(super) fn add_sidecars(&mut self) {
        let code = String::from_iter(self.files.iter().map(|file| source_of(file).1));
        let takes_any =
            code.contains("glob(") && [".*'", ".*\""].iter().any(|end| code.contains(end));
        let may_skip = ["exists", "isfile", "is_file", "except", "[ -"]
            .iter()
            .any(|test| code.contains(test));
        for directory in &self.directories {
            if has_output_word(&relative(&self.code.root, directory)) {
                continue;
            }
            let (submitted, mut ignored): (Vec<_>, Vec<_>) =
                entries_of(directory).partition(|path| self.is_submitted(path));
            let is_hidden = |path: &PathBuf| {
                path.file_name()
                    .is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
            };
            if may_skip
                && ignored.len() >= MIN_FILES
                && submitted
                    .iter()
                    .all(|path| is_hidden(path) || extension(path) == "md")
                && self.may_hold_samples(directory)
                && !self.written.iter().any(|path| path.starts_with(directory))
            {
                self.read.insert(directory.clone());
            }
            let kinds = BTreeSet::from_iter(submitted.iter().map(|path| extension(path)));
            let is_sidecar = |path: &PathBuf| {
                let mut samples = kinds.iter().filter(|kind| !["", "py"].contains(kind));
                !extension(path).is_empty()
                    && samples.any(|kind| self.is_submitted(&path.with_extension(kind)))
                    && (takes_any || code.contains(&format!(".{}", extension(path))))
            };
            ignored.retain(is_sidecar);
            if takes_any || ignored.len() >= MIN_FILES {
                self.read.extend(ignored);
            }
        }
    }
}
