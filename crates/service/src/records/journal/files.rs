//! The files of one journal: `<run id>/<number>`, each a series of frames. Every call blocks.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, Mutex};

use ::tracking::events;

use crate::handle::lock;

/// A file ends after the frame that takes it past this size.
pub(super) const SEGMENT_BYTES: usize = 4 << 20;

/// Clones share the file that is being written.
#[derive(Clone)]
pub(super) struct Files {
    directory: PathBuf,
    current: Arc<Mutex<Current>>,
}

#[derive(Default)]
struct Current {
    /// Its number and size. An earlier process's file is never continued, because its end may be torn.
    file: Option<(u64, usize)>,
    /// Numbers only grow while the journal is open, so a reader that goes through them misses nothing.
    next: u64,
    unsynced: Vec<u64>,
}

/// The names in a directory that parse, in order.
pub(super) fn names<T: FromStr + Ord>(directory: &Path) -> io::Result<Vec<T>> {
    let mut found = Vec::new();
    for entry in present(fs::read_dir(directory))?.into_iter().flatten() {
        found.extend(entry?.file_name().to_string_lossy().parse::<T>());
    }
    found.sort();
    Ok(found)
}

/// A seal may remove a file at any time.
fn present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

impl Files {
    pub(super) fn new(directory: PathBuf) -> Self {
        Self {
            directory,
            current: Arc::default(),
        }
    }

    fn path(&self, number: u64) -> PathBuf {
        self.directory.join(number.to_string())
    }

    pub(super) fn append(&self, frames: &[u8]) -> io::Result<()> {
        let mut current = lock(&self.current);
        for frame in events::frames(frames) {
            // Taken, so that a failed write is the last one to its file.
            let (number, size) = match current
                .file
                .take()
                .filter(|(_, size)| *size < SEGMENT_BYTES)
            {
                Some(file) => file,
                None => {
                    fs::create_dir_all(&self.directory)?;
                    let free = names::<u64>(&self.directory)?
                        .last()
                        .map_or(0, |last| last + 1);
                    current.next = current.next.max(free) + 1;
                    (current.next - 1, 0)
                }
            };
            File::options()
                .create(true)
                .append(true)
                .open(self.path(number))?
                .write_all(frame)?;
            current.file = Some((number, size + frame.len()));
            if !current.unsynced.contains(&number) {
                current.unsynced.push(number);
            }
        }
        Ok(())
    }

    /// Makes what was appended survive a power failure.
    pub(super) fn sync(&self) -> io::Result<()> {
        let numbers = std::mem::take(&mut lock(&self.current).unsynced);
        let directories = self
            .directory
            .ancestors()
            .take(if numbers.is_empty() { 0 } else { 2 });
        for path in numbers
            .iter()
            .map(|number| self.path(*number))
            .chain(directories.map(Path::to_owned))
        {
            present(File::open(path).and_then(|file| file.sync_data()))?;
        }
        Ok(())
    }

    /// Ends the current file, and returns the numbers of all files.
    pub(super) fn rotate(&self) -> io::Result<Vec<u64>> {
        let mut current = lock(&self.current);
        current.file = None;
        names(&self.directory)
    }

    /// The intact frames of a file.
    pub(super) fn read(&self, number: u64) -> io::Result<Vec<u8>> {
        let mut bytes = present(fs::read(self.path(number)))?.unwrap_or_default();
        bytes.truncate(events::frames(&bytes).map(<[u8]>::len).sum());
        Ok(bytes)
    }

    /// The first file whose number is at least `from`.
    pub(super) fn read_from(&self, from: u64) -> io::Result<Option<(u64, Vec<u8>)>> {
        let first = names::<u64>(&self.directory)?
            .into_iter()
            .find(|number| *number >= from);
        first
            .map(|number| Ok((number, self.read(number)?)))
            .transpose()
    }

    pub(super) fn remove(&self, number: u64) -> io::Result<()> {
        present(fs::remove_file(self.path(number))).map(drop)
    }

    pub(super) fn remove_all(&self) -> io::Result<()> {
        present(fs::remove_dir_all(&self.directory)).map(drop)
    }
}
