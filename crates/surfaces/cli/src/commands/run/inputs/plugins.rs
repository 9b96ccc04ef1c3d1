//! Ignored modules that no import in the code names: plug-ins, and copies of installed packages.
//!
//! No import fails without them, so the node cannot notice their absence.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use super::Scan;
use super::patterns::{entries_of, paths_matching};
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
    extension(path) == "py" || path.join("__init__.py").is_file()
}

impl Scan<'_> {
    /// Python prefers a module beside the script to an installed one, also when another package imports it.
    pub(super) fn add_copies_of_installed_modules(&mut self, python: Option<&Path>) {
        let Some(script) = self.files.iter().find(|file| extension(file) == "py") else {
            return;
        };
        let sites =
            python.map_or_default(|path| paths_matching(path, "../../lib/python*/*-packages"));
        let is_installed = |name: &OsStr| sites.iter().any(|site| site.join(name).exists());
        let beside = script.parent().into_iter().flat_map(entries_of);
        let copies = beside.filter(|path| {
            !self.is_available(path)
                && is_module(path)
                && path.file_name().is_some_and(is_installed)
        });
        self.read.extend(Vec::from_iter(copies));
    }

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
