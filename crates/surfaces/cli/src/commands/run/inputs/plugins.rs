//! Ignored plug-ins. Code finds these in a listing and never looks for their paths, so the node cannot notice their absence.

use std::path::{Path, PathBuf};

use super::Scan;
use super::patterns::entries_of;
use super::source::{extension, source_of};

/// Hydra imports every module in a package of this name.
const OF_HYDRA: &str = "hydra_plugins";
/// The job installs the entry points that these declare.
const PROJECT_FILES: [&str; 3] = ["pyproject.toml", "setup.py", "setup.cfg"];

fn lists_modules(source: &str) -> bool {
    let has = |calls: &[&str]| calls.iter().any(|call| source.contains(call));
    has(&["iter_modules(", "walk_packages("])
        || has(&["import_module(", "__import__("])
            && has(&[
                "listdir(",
                "scandir(",
                "iterdir(",
                "glob(",
                "walk(",
                "contents(",
            ])
}

fn is_module(path: &Path) -> bool {
    extension(path) == "py"
        || path.is_dir() && entries_of(path).any(|file| file.ends_with("__init__.py"))
}

impl Scan<'_> {
    pub(super) fn add_plugins(&mut self) {
        let sources = Vec::from_iter(self.files.iter().map(|file| source_of(file).1));
        let has_listing = sources.iter().any(|source| lists_modules(source));
        let is_searched = |directory: &&PathBuf| {
            has_listing && self.is_in_imported_package(directory)
                || self.imported.contains("hydra") && directory.iter().any(|name| name == OF_HYDRA)
        };
        let searched = self.directories.iter().filter(is_searched);
        let mut found = Vec::from_iter(searched.flat_map(|directory| entries_of(directory)));
        found.retain(|path| !self.is_available(path) && is_module(path));

        if sources
            .iter()
            .any(|source| source.contains("entry_points("))
        {
            let scripts = self.files.iter().filter_map(|file| file.parent());
            let places = self
                .places
                .iter()
                .map(PathBuf::as_path)
                .chain(scripts.take(1));
            let entries = places.flat_map(entries_of);
            found.extend(entries.filter(|path| self.has_lacking_entry_points(path, &sources)));
        }
        self.read.extend(found);
    }

    /// A namespace package has no `__init__.py`, so only its name shows that it is imported.
    fn is_in_imported_package(&self, directory: &Path) -> bool {
        let mut inside = directory
            .ancestors()
            .take_while(|above| above.starts_with(&self.code.root));
        inside.any(|above| {
            let name = above.file_name().unwrap_or_default().to_string_lossy();
            self.files.contains(&above.join("__init__.py"))
                || above != self.code.root && self.imported.contains(&*name)
        })
    }

    /// Whether it is the ignored metadata of a distribution, with a group of entry points that the code names.
    fn has_lacking_entry_points(&self, path: &Path, sources: &[String]) -> bool {
        if !matches!(extension(path), "dist-info" | "egg-info") || self.is_available(path) {
            return false;
        }
        let declared = PROJECT_FILES.map(|name| self.code.root.join(name));
        let declared = declared.iter().filter(|file| self.is_submitted(file));
        let declared = String::from_iter(declared.map(|file| source_of(file).1));
        let points = source_of(&path.join("entry_points.txt")).1;
        let mut groups = (points.lines()).filter_map(|line| line.trim().strip_circumfix('[', ']'));
        groups.any(|group| {
            !declared.contains(group) && sources.iter().any(|source| source.contains(group))
        })
    }
}
