//! The directories in which a job writes logs: its working tree, its view of its data sets, and its temporary directory.

use std::fs::{File, Metadata};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath;
use crate::workspace::outputs::{ADDED, TEMPORARY, TEMPORARY_PLACES, is_scratch};
use crate::workspace::{data, submitted_log};

/// Resolves the path of a log, which is relative to the working tree, or has a prefix such as [`ADDED`] as among the outputs.
#[derive(Clone, Debug, Default)]
pub(in crate::hold) struct Roots {
    pub(super) work: PathBuf,
    pub(super) data: PathBuf,
    pub(super) temporary: PathBuf,
    pub(super) upper_layer: PathBuf,
}

/// The path of a log as the job sees it from the root of its working tree.
pub(super) fn from_root(path: &str) -> String {
    (path.strip_prefix(TEMPORARY)).map_or_else(|| path.to_owned(), |path| format!("../{path}"))
}

impl Roots {
    pub(in crate::hold) fn of(directory: &AttemptDirectory) -> Self {
        Self {
            work: directory.work(),
            data: data::root(directory),
            temporary: directory.temporary(),
            upper_layer: data::upper_layer(directory),
        }
    }

    pub(super) fn has_overlay(&self) -> bool {
        self.upper_layer.exists()
    }

    /// Where the files are that the job wrote into its data sets.
    pub(super) fn added(&self) -> &Path {
        match self.has_overlay() {
            true => &self.upper_layer,
            false => &self.data,
        }
    }

    /// The path below [`Self::added`], if the file is there. What an earlier attempt added is restored into the working tree.
    pub(super) fn among_data<'a>(&self, path: &'a str) -> Option<&'a str> {
        let inside = path.strip_prefix(ADDED)?;
        self.added().join(inside).exists().then_some(inside)
    }

    /// The directories in `/tmp` and a temporary home that may hold logs: their paths below the former, and the prefixes of their files.
    pub(super) fn temporary_directories(&self) -> Vec<(String, String)> {
        let mut found = Vec::new();
        for (prefix, below) in TEMPORARY_PLACES {
            // They are listed, because a failed lookup would count as the job's own (see `missing_inputs`).
            let entries = self
                .temporary
                .join(below)
                .read_dir()
                .into_iter()
                .flatten()
                .flatten();
            let directories =
                entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
            let names = directories.flat_map(|entry| entry.file_name().into_string());
            let names = names.filter(|name| {
                !is_scratch(name) && !Path::new(types::WORKSPACE_PATH).ends_with(name)
            });
            found.extend(
                names.map(|name| (format!("./{below}/{name}"), format!("{prefix}{name}/"))),
            );
        }
        found
    }

    /// A root, a directory below it, and the path from there.
    fn resolve<'a>(&self, path: &'a str) -> (&Path, &'static str, &'a str) {
        for (prefix, below) in TEMPORARY_PLACES {
            if let Some(inside) = path.strip_prefix(prefix)
                && self.temporary.join(below).join(inside).exists()
            {
                return (&self.temporary, below, inside);
            }
        }
        self.among_data(path)
            .map_or((&self.work, "", path), |inside| (self.added(), "", inside))
    }

    pub(super) fn open(&self, path: &str) -> io::Result<File> {
        let (root, below, path) = self.resolve(path);
        beneath::open((root, below), path)
    }

    fn metadata(&self, path: &str) -> io::Result<Metadata> {
        let (root, below, path) = self.resolve(path);
        root.join(below).join(path).symlink_metadata()
    }

    pub(super) fn exists(&self, path: &str) -> bool {
        self.metadata(path).is_ok()
    }

    pub(super) fn created(&self, path: &str) -> Option<SystemTime> {
        self.metadata(path).and_then(|file| file.created()).ok() // Some file systems do not record it.
    }

    /// The start of a table that is from before the attempt. `None` if the job only moved or copied the file here, or if that start is
    /// unknown. A job that writes a submitted log again in its place has repeated that run.
    pub(super) fn submitted_start(&self, path: &str, plan: &WorkspacePlan) -> Option<Vec<u8>> {
        let Ok(file) = self.metadata(path) else {
            return Some(Vec::new());
        };
        if file.modified().is_ok_and(|time| Some(time) < plan.written) {
            return None;
        }
        let from_root = from_root(path);
        let of_input = plan
            .input_at(&from_root)
            .map(|(input, inside)| self.original_start(path, input, inside));
        if let Some(inside) = self.among_data(path) {
            if self.has_overlay() {
                return Some(
                    self.original_start(path, &self.data, inside)
                        .unwrap_or_default(),
                );
            }
            // Root can write to a read-only file, whose original is then gone.
            let start = submitted_log::find(&self.data, inside, &plan.baseline);
            return (!file.permissions().readonly()).then(|| start.unwrap_or_default());
        }
        let (root, below, inside) = self.resolve(path);
        let inside = Path::new(below).join(inside);
        let submitted = submitted_log::find(root, &inside.to_string_lossy(), &plan.baseline)
            .unwrap_or_default();
        if let Some(Ok(start)) = of_input {
            // A prerequisite may have continued the input.
            return Some(std::cmp::max_by_key(start, submitted, Vec::len));
        }
        let is_copy = file.len() == submitted.len() as u64
            && !plan.baseline.contains(&submitted_log::path_key(path));
        (!is_copy).then_some(submitted)
    }

    /// The file `inside` an `input`, if the job's version at `path` begins with it.
    fn original_start(&self, path: &str, input: &Path, inside: &str) -> io::Result<Vec<u8>> {
        let (mut original, mut start) = (Vec::new(), Vec::new());
        let file = beneath::open((input, ""), inside)?;
        file.take(submitted_log::MAX_BYTES)
            .read_to_end(&mut original)?;
        let file = self.open(path)?;
        file.take(original.len() as u64).read_to_end(&mut start)?;
        Ok(if start == original { start } else { Vec::new() })
    }
}
