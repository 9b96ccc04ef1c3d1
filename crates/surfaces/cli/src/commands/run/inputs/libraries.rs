//! The inputs of the user's own packages, whose source is submitted with the environment.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::lines::is_output_in;
use super::source::{extension, source_of};
use super::{MAX_FILES, Scan, relative};

impl Scan<'_> {
    pub(super) fn is_packed(&self, path: &Path) -> bool {
        let mut files = self
            .libraries
            .iter()
            .flat_map(|library| library.packed.range(path.to_owned()..).next());
        files.any(|file| file.starts_with(path))
    }

    fn is_in_library(&self, path: &Path) -> bool {
        !path.starts_with(&self.code.root)
            && self
                .libraries
                .iter()
                .any(|library| path.starts_with(&library.directory))
    }

    /// The directories in which their modules are.
    pub(super) fn library_places(&self) -> Vec<PathBuf> {
        let directories = self.libraries.iter().map(|library| &library.directory);
        Vec::from_iter(directories.flat_map(|place| [place.clone(), place.join("src")]))
    }

    /// Runs `scan`, and sets apart the paths in packages that it finds. A package has those at another place than `--include` fills.
    pub(super) fn within_libraries(&mut self, scan: impl FnOnce(&mut Self)) {
        let earlier = std::mem::take(&mut self.read);
        scan(self);
        for path in std::mem::replace(&mut self.read, earlier) {
            if self.is_in_library(&path) {
                self.follow(&path);
                self.read_by_libraries.insert(path);
            } else {
                self.read.insert(path);
            }
        }
    }

    pub(super) fn library_warning(&self) -> Option<String> {
        let mut paths = &self.read_by_libraries - &self.written;
        for directory in paths.clone().iter().filter(|path| self.is_packed(path)) {
            // A file has no entries.
            let entries = directory
                .read_dir()
                .into_iter()
                .flatten()
                .flatten()
                .take(MAX_FILES);
            let visible =
                entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
            paths.extend(
                visible
                    .map(|entry| entry.path())
                    .filter(|entry| !is_output_in(directory, entry)),
            );
        }
        // A module may compute the name of a file beside it, but rarely its extension.
        for module in self.files.iter().filter(|file| self.is_in_library(file)) {
            let text = source_of(module).1.replace('"', "'");
            let entries = module
                .with_file_name("")
                .read_dir()
                .into_iter()
                .flatten()
                .flatten();
            let beside = entries.take(MAX_FILES).map(|entry| entry.path());
            paths.extend(beside.filter(|path| {
                let end = format!(".{}'", extension(path));
                end != ".'"
                    && ["*", "}", "'"]
                        .iter()
                        .any(|before| text.contains(&format!("{before}{end}")))
            }));
        }
        let absent = paths.iter().filter(|path| !self.is_packed(path));
        let names = BTreeSet::from_iter(absent.map(|path| relative(&self.start, path)));
        names.first()?;
        Some(format!(
            "a package of yours names {}, but is submitted without its ignored files, its links and what exceeds its size limit; if that is an input, add `!PATH` to the .musterignore of that package's repository",
            api::abridged(&Vec::from_iter(names))
        ))
    }
}
