//! Walks a job's working tree through directory descriptors, so that no link leads outside.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::time::{SystemTime, UNIX_EPOCH};

use rustix::fs::{AtFlags, Dir, FileType, readlinkat, statat};

use super::LeftKind;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::os::beneath::open_directory;

const MAX_DEPTH: usize = 64;
/// Bounds the time and memory of one walk; `ImageNet` has 1.3 million files.
const MAX_ENTRIES: usize = 2_000_000;
/// Each is searched on its own.
const MAX_CACHES: usize = 100;
const CACHE_DIRECTORIES: [&str; 8] = [
    ".git",
    ".cache",
    ".ipynb_checkpoints",
    ".mypy_cache",
    ".pytest_cache",
    ".ruff_cache",
    ".tox",
    "node_modules",
];
/// In `__pycache__`, the names of what Python and Numba have compiled contain one of these.
const COMPILED: [&str; 3] = [".pyc", ".nbi", ".nbc"];
/// Entries that mark their directory as a virtual environment or a cache.
const CACHE_MARKERS: [&str; 3] = ["pyvenv.cfg", "conda-meta", "CACHEDIR.TAG"];

/// Whether a skipped directory is an environment or the cache of a known tool.
pub(super) fn is_of_tool(cache: &std::path::Path) -> bool {
    let mut names = CACHE_DIRECTORIES.iter().filter(|name| **name != ".cache");
    names.any(|name| cache.ends_with(name))
        || ["pyvenv.cfg", "conda-meta", ".rustc_info.json"]
            .iter()
            .any(|mark| cache.join(mark).exists())
}

/// A file, link or empty directory.
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) kind: LeftKind,
    pub(crate) modified_ns: i128,
    /// The inode's change time, which a program cannot set back.
    pub(super) changed_ns: i128,
    pub(super) inode: u64,
}

impl Found {
    /// Whether it is a file that was changed after `time`. Its fingerprint misses a `cp -p` of a file with the same size and time.
    pub(super) fn is_changed_since(&self, time: SystemTime) -> bool {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        matches!(self.kind, LeftKind::File { .. })
            && self.changed_ns > since.as_nanos().cast_signed()
    }

    /// Whether overlayfs only copied it up, because the job opened an input for writing. `path` is from the root of the tree.
    pub(crate) fn is_unchanged_input(&self, path: &str, plan: &WorkspacePlan) -> bool {
        let (Some((input, inside)), LeftKind::File { bytes, .. }) =
            (plan.input_at(path), &self.kind)
        else {
            return false;
        };
        input.join(inside).symlink_metadata().is_ok_and(|original| {
            let modified_ns =
                i128::from(original.mtime()) * 1_000_000_000 + i128::from(original.mtime_nsec());
            (original.len(), modified_ns) == (*bytes, self.modified_ns)
        })
    }

    /// Changes when the entry is written, replaced or moved.
    pub(crate) fn fingerprint(&self, path: &str) -> u64 {
        let (inode, modified) = (self.inode, self.modified_ns);
        let text = match &self.kind {
            LeftKind::File { bytes, .. } => format!("{path}\0{inode} {modified} {bytes}"),
            LeftKind::Symlink { target } => format!("{path}\0\0{target}"),
            LeftKind::Directory => path.to_owned(),
        };
        let hash = blake3::hash(text.as_bytes());
        u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
    }
}

/// Overlayfs marks a deleted input like this.
pub(super) fn is_whiteout(stat: &rustix::fs::Stat) -> bool {
    FileType::from_raw_mode(stat.st_mode) == FileType::CharacterDevice && stat.st_rdev == 0
}

/// What is at a path.
#[derive(Debug)]
pub(crate) enum Seen {
    Entry(Found),
    /// A pipe, socket or device.
    Special,
    Unreadable(io::Error),
}

/// Calls `visit` with the path of every leaf.
pub(crate) struct Walk<F> {
    visit: F,
    skips_caches: bool,
    /// Regular files that fail this test on their name are skipped without a system call.
    wants_file: fn(&str) -> bool,
    entries_left: usize,
    /// The first of the skipped directories in which people may save results too.
    pub(super) caches: Vec<String>,
}

impl<F: FnMut(&str, Seen)> Walk<F> {
    pub(crate) fn new(visit: F) -> Self {
        Self {
            visit,
            skips_caches: false,
            wants_file: |_| true,
            entries_left: MAX_ENTRIES,
            caches: Vec::new(),
        }
    }

    pub(crate) fn without_caches(visit: F) -> Self {
        Self {
            skips_caches: true,
            ..Self::new(visit)
        }
    }

    pub(crate) fn only_files(self, wants_file: fn(&str) -> bool) -> Self {
        Self { wants_file, ..self }
    }

    /// Visits everything below `root`.
    pub(crate) fn tree(&mut self, root: &OwnedFd) -> io::Result<()> {
        self.directory(root, "").map(drop)
    }

    /// Visits `name` in `parent`, and everything below it.
    pub(crate) fn entry(&mut self, parent: &OwnedFd, name: &str, path: &str) -> io::Result<()> {
        let stat = statat(parent, name, AtFlags::SYMLINK_NOFOLLOW)?;
        let kind = match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory if self.skips_caches && CACHE_DIRECTORIES.contains(&name) => {
                self.note_cache(path);
                return Ok(());
            }
            FileType::Directory if path.matches('/').count() >= MAX_DEPTH => {
                return Err(io::Error::other(format!("below {MAX_DEPTH} directories")));
            }
            FileType::Directory => {
                match self.directory(&open_directory(parent, name)?, &format!("{path}/"))? {
                    0 => LeftKind::Directory,
                    _ => return Ok(()),
                }
            }
            FileType::RegularFile => LeftKind::File {
                bytes: u64::try_from(stat.st_size).unwrap_or(0),
                executable: stat.st_mode & 0o111 != 0,
            },
            FileType::Symlink => {
                let target = readlinkat(parent, name, Vec::new())?;
                LeftKind::Symlink {
                    target: target.into_string().map_err(io::Error::other)?,
                }
            }
            _ if is_whiteout(&stat) => return Ok(()),
            _ => {
                (self.visit)(path, Seen::Special);
                return Ok(());
            }
        };
        let found = Found {
            kind,
            modified_ns: i128::from(stat.st_mtime) * 1_000_000_000 + i128::from(stat.st_mtime_nsec),
            changed_ns: i128::from(stat.st_ctime) * 1_000_000_000 + i128::from(stat.st_ctime_nsec),
            inode: stat.st_ino,
        };
        (self.visit)(path, Seen::Entry(found));
        Ok(())
    }

    fn note_cache(&mut self, path: &str) {
        if self.caches.len() < MAX_CACHES {
            self.caches.push(path.to_owned());
        }
    }

    /// Returns the number of entries. `prefix` is empty or ends with a slash.
    fn directory(&mut self, directory: &OwnedFd, prefix: &str) -> io::Result<usize> {
        let (mut names, mut count) = (BTreeSet::new(), 0);
        for entry in Dir::read_from(directory)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy();
            if name == "." || name == ".." {
                continue;
            }
            count += 1;
            if self.skips_caches && !prefix.is_empty() && CACHE_MARKERS.contains(&&*name) {
                self.note_cache(prefix.trim_end_matches('/'));
                return Ok(count);
            }
            if self.skips_caches
                && prefix.ends_with("__pycache__/")
                && COMPILED.iter().any(|part| name.contains(part))
            {
                continue;
            }
            if self.entries_left == 0 {
                let error = io::Error::other(format!("the tree has over {MAX_ENTRIES} entries"));
                (self.visit)(&format!("{prefix}{name}"), Seen::Unreadable(error));
                break;
            }
            self.entries_left -= 1;
            if entry.file_name().to_str().is_err() {
                let error = io::Error::other("its name is not UTF-8");
                (self.visit)(&format!("{prefix}{name}"), Seen::Unreadable(error));
            } else if entry.file_type() != FileType::RegularFile || (self.wants_file)(&name) {
                names.insert(name.into_owned());
            }
        }
        for name in names {
            let path = format!("{prefix}{name}");
            match self.entry(directory, &name, &path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    (self.visit)(&path, Seen::Unreadable(error))
                }
                // A temporary file may be gone by now.
                Ok(()) | Err(_) => {}
            }
        }
        Ok(count)
    }
}
