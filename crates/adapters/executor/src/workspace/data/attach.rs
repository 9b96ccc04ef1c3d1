//! Makes a directory from outside appear in the working tree, merged with what the code has there.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// Further directories become links.
const MAX_MOUNTS: usize = 1_000;

/// `os.walk`, `find` and `tar` do not enter a link to a directory, and `..` leads elsewhere from it. Directories are therefore
/// mounted where that is possible.
#[derive(Debug, Default)]
pub(crate) struct Attacher {
    pub(crate) can_mount: bool,
    /// For each empty directory, by its canonical path, what the launcher mounts on it.
    pub(crate) mounts: BTreeMap<PathBuf, PathBuf>,
    /// Directories below a source that are not attached.
    pub(crate) skipped: Vec<PathBuf>,
    /// For the baseline: the attached logs that the job can append to.
    pub(crate) log_keys: Vec<u64>,
}

impl Attacher {
    /// Shows `source` at `path` below `work`.
    pub(crate) fn attach(&mut self, source: &Path, work: &Path, path: &str) -> io::Result<()> {
        if path == "." {
            for entry in std::fs::read_dir(source)? {
                let entry = entry?;
                self.attach(&entry.path(), work, &entry.file_name().to_string_lossy())?;
            }
            return Ok(());
        }
        let place = work.join(path);
        let mut existing = place
            .ancestors()
            .skip(1)
            .filter_map(|path| path.canonicalize().ok()); // The rest is created.
        let work = work.canonicalize()?;
        if !existing
            .next()
            .is_some_and(|parent| parent.starts_with(&work))
        {
            return Err(io::Error::other(
                "a link leads out of the working directory",
            ));
        }

        let (Some(parent), Some(name)) = (place.parent(), place.file_name()) else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        std::fs::create_dir_all(parent)?;
        self.merge(source, &parent.canonicalize()?.join(name))
    }

    /// Replaces a placeholder, or a file of the code that the source has too. A directory that holds real files gets each entry of the source instead.
    fn merge(&mut self, source: &Path, place: &Path) -> io::Result<()> {
        if self.skipped.iter().any(|skipped| skipped == source) && source.is_dir() {
            return Ok(());
        }
        if place
            .ancestors()
            .any(|above| self.mounts.contains_key(above))
        {
            let message = "another data set is there";
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
        }
        let Ok(found) = place.symlink_metadata() else {
            return self.create(source, place);
        };
        let next_mount = self.mounts.range(place.to_owned()..).next();
        let has_mount = next_mount.is_some_and(|(mount, _)| mount.starts_with(place));
        let is_same_kind =
            found.is_file() && source.is_file() || found.is_symlink() && source.is_symlink();
        if is_same_kind || !has_mount && is_placeholder(place)? {
            match found.is_dir() {
                true => std::fs::remove_dir_all(place)?,
                false => std::fs::remove_file(place)?,
            }
            return self.create(source, place);
        }
        if !found.is_dir() || !source.symlink_metadata()?.is_dir() {
            let name = place.file_name().unwrap_or_default().display();
            let message = format!("both the code and the data set have {name}");
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
        }
        for entry in std::fs::read_dir(source)? {
            let entry = entry?;
            self.merge(&entry.path(), &place.join(entry.file_name()))?;
        }
        Ok(())
    }

    fn create(&mut self, source: &Path, place: &Path) -> io::Result<()> {
        let can_mount = self.can_mount && self.mounts.len() < MAX_MOUNTS;
        if !can_mount || !source.symlink_metadata()?.is_dir() {
            return symlink(source, place);
        }
        std::fs::create_dir(place)?;
        self.mounts.insert(place.to_owned(), source.to_owned());
        Ok(())
    }
}

/// A file that only keeps a directory in git, or a directory of such files.
fn is_placeholder(path: &Path) -> io::Result<bool> {
    if !path.symlink_metadata()?.is_dir() {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let names = [".gitkeep", ".keep", ".gitignore", ".placeholder", ".empty"];
        return Ok(names.contains(&&*name) || name.to_lowercase().starts_with("readme"));
    }
    for entry in std::fs::read_dir(path)? {
        if !is_placeholder(&entry?.path())? {
            return Ok(false);
        }
    }
    Ok(true)
}
