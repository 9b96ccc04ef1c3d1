//! Makes a directory from outside appear in the working tree, merged with what the code has there.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// Further directories become links.
const MAX_MOUNTS: usize = 1_000;

/// Where an input appears.
#[derive(Debug)]
pub(crate) struct Attachment {
    pub(crate) source: PathBuf,
    /// The working tree or the temporary directory.
    pub(crate) root: PathBuf,
    /// Relative to `root`.
    pub(crate) path: PathBuf,
    /// What cannot be mounted is copied instead of linked.
    pub(crate) may_copy: bool,
}

impl Attachment {
    /// Creates its parent and returns its canonical path.
    fn place(&self) -> io::Result<PathBuf> {
        let (place, root) = (self.root.join(&self.path), self.root.canonicalize()?);
        let existing = (place.ancestors().skip(1)).find_map(|path| path.canonicalize().ok()); // The rest is created.
        if !existing.is_some_and(|parent| parent.starts_with(&root)) {
            return Err(io::Error::other(
                "a link leads out of the working directory",
            ));
        }

        let (Some(parent), Some(name)) = (place.parent(), place.file_name()) else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        std::fs::create_dir_all(parent)?;
        Ok(parent.canonicalize()?.join(name))
    }
}

/// `os.walk`, `find` and `tar` do not enter a link to a directory, and `..` leads elsewhere from it. Directories are therefore
/// mounted as overlays where that is possible.
#[derive(Debug, Default)]
pub(crate) struct Attacher {
    pub(crate) can_mount: bool,
    /// For each directory, by its canonical path, what the launcher mounts under its files.
    pub(crate) mounts: BTreeMap<PathBuf, PathBuf>,
    /// The canonical paths of the attachments, with their number at each.
    pub(crate) places: BTreeMap<PathBuf, usize>,
    /// For the baseline: the attached logs that the job can append to.
    pub(crate) log_keys: Vec<u64>,
}

impl Attacher {
    /// Removes the code that an input replaces. Call it for all of them before attaching any.
    pub(super) fn reserve(&mut self, attachment: &Attachment) -> io::Result<()> {
        let place = attachment.place()?;
        remove_code(&attachment.source, &place)?;
        *self.places.entry(place).or_default() += 1;
        Ok(())
    }

    /// Files that are already at its place take precedence.
    pub(crate) fn attach(&mut self, attachment: &Attachment) -> io::Result<()> {
        self.merge(&attachment.source, &attachment.place()?, attachment)
    }

    fn merge(&mut self, source: &Path, place: &Path, whole: &Attachment) -> io::Result<()> {
        // Only the links to inputs are absolute.
        if place
            .ancestors()
            .any(|above| self.mounts.contains_key(above))
            || place.read_link().is_ok_and(|target| target.is_absolute())
        {
            let message = "another data set is there";
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
        }
        let is_directory = source.symlink_metadata()?.is_dir();
        // Overlays must not overlap.
        let within = self
            .places
            .range(place.to_owned()..)
            .take_while(|(other, _)| other.starts_with(place));
        let is_shared =
            within.map(|(_, count)| count).sum::<usize>() > usize::from(source == whole.source);
        let is_mounted = self.can_mount && self.mounts.len() < MAX_MOUNTS && !is_shared;
        match place.symlink_metadata() {
            Ok(found) if found.is_dir() && is_directory => {}
            Ok(_newer) => return Ok(()),
            Err(_absent) if is_directory && (is_mounted || is_shared || whole.may_copy) => {
                std::fs::create_dir(place)?
            }
            Err(_absent) if !whole.may_copy => return symlink(source, place),
            Err(_absent) if source.is_symlink() => return symlink(source.read_link()?, place),
            Err(_absent) => return std::fs::copy(source, place).map(drop),
        }

        if is_mounted {
            self.mounts.insert(place.to_owned(), source.to_owned());
            return Ok(());
        }
        for entry in std::fs::read_dir(source)? {
            let entry = entry?;
            self.merge(&entry.path(), &place.join(entry.file_name()), whole)?;
        }
        Ok(())
    }
}

/// Removes placeholders, and the files that `source` has too.
fn remove_code(source: &Path, place: &Path) -> io::Result<()> {
    let (Ok(input), Ok(code)) = (source.symlink_metadata(), place.symlink_metadata()) else {
        return Ok(());
    };
    let is_same_kind =
        code.is_file() && source.is_file() || code.is_symlink() && input.is_symlink();
    if is_same_kind || is_placeholder(place)? {
        return match code.is_dir() {
            true => std::fs::remove_dir_all(place),
            false => std::fs::remove_file(place),
        };
    }
    if !code.is_dir() || !input.is_dir() {
        let name = place.file_name().unwrap_or_default().display();
        let message = format!("both the code and the data set have {name}");
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
    }
    for entry in std::fs::read_dir(place)? {
        let entry = entry?;
        remove_code(&source.join(entry.file_name()), &entry.path())?;
    }
    Ok(())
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
