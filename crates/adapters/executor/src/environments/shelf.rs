//! Environments on this node's disk: `<directory>/<key>/` with `env/`, and the record `built`, which appears last.
//!
//! An environment cannot be built elsewhere and moved into its place: its programs name their interpreter by path. What
//! has no record is no environment and goes at the next start.

use std::fs::{File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use types::codec;

use crate::os::durable_file;
use crate::os::remove_tree::remove_tree;

/// Largest record: 2,000 packages of 100 bytes fit five times.
const MAX_RECORD_BYTES: usize = 1 << 20;
/// Length of a key: 32 hexadecimal digits, which no two environments share.
pub(super) const KEY_LENGTH: usize = 32;
/// Begins the name of one that was moved aside to be removed.
const ASIDE: &str = "removed-";

/// A finished environment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    /// First layout.
    V1(Built),
}

/// What is known of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Built {
    /// Names it on this node.
    pub(crate) key: String,
    /// Version of its Python.
    pub(crate) python: String,
    /// What built it.
    pub(crate) builder: String,
    /// What is in it, name and version.
    pub(crate) packages: Vec<(String, String)>,
    /// Bytes on disk.
    pub(crate) bytes: u64,
    /// How long it took.
    pub(crate) build_ms: u64,
}

/// The directory of all.
#[derive(Clone, Debug)]
pub(super) struct Shelf {
    pub(super) directory: PathBuf,
}

impl Shelf {
    pub(super) fn place(&self, key: &str) -> PathBuf {
        self.directory.join(key)
    }

    /// The virtual environment itself.
    pub(super) fn environment(&self, key: &str) -> PathBuf {
        self.place(key).join("env")
    }

    fn record(&self, key: &str) -> PathBuf {
        self.place(key).join("built")
    }

    fn used(&self, key: &str) -> PathBuf {
        self.place(key).join("used")
    }

    /// A finished one; none if there is none.
    pub(super) fn get(&self, key: &str) -> io::Result<Option<Built>> {
        let bytes = durable_file::read_if_there(&self.record(key), MAX_RECORD_BYTES)?;
        let Some(bytes) = bytes else { return Ok(None) };
        match codec::decode(&bytes, MAX_RECORD_BYTES) {
            Ok(Record::V1(built)) => Ok(Some(built)),
            Err(error) => {
                // Torn by a power cut, or of another release: it is built again.
                tracing::warn!(%error, key, "record of an environment does not decode");
                Ok(None)
            }
        }
    }

    /// Remembers that it was used now.
    pub(super) fn touch(&self, key: &str) -> io::Result<()> {
        durable_file::create(&self.used(key), b"")?.set_modified(SystemTime::now())
    }

    /// The directories whose entries change when a package is installed or removed.
    fn package_directories(&self, key: &str) -> Vec<PathBuf> {
        let environment = self.environment(key);
        let versions = std::fs::read_dir(environment.join("lib"))
            .into_iter()
            .flatten()
            .flatten();
        let sites = versions.map(|version| version.path().join("site-packages"));
        sites
            .chain([environment.join("conda-meta")])
            .filter(|path| path.is_dir())
            .collect()
    }

    /// `key`, or a successor if a job has changed the packages there, as one that runs as root can. Jobs may still be using the
    /// changed environment, so it stays until it is evicted.
    pub(super) fn unchanged_key(&self, mut key: String) -> String {
        let modified = |path: &Path| {
            path.metadata()
                .and_then(|file| file.modified())
                .into_iter()
                .next()
        };
        while let Some(built) = modified(&self.record(&key))
            && self
                .package_directories(&key)
                .iter()
                .any(|path| modified(path) > Some(built))
        {
            key = blake3::hash(key.as_bytes()).to_hex()[..KEY_LENGTH].to_owned();
        }
        key
    }

    /// From now on it is there.
    pub(super) fn put(&self, built: &Built) -> io::Result<()> {
        // Otherwise root's first import would create it, and look like an installation.
        if self.environment(&built.key).metadata()?.uid() == 0 {
            for site in self
                .package_directories(&built.key)
                .iter()
                .filter(|path| path.ends_with("site-packages"))
            {
                std::fs::create_dir_all(site.join("__pycache__"))?;
            }
        }
        self.touch(&built.key)?;
        let bytes = codec::encode(&Record::V1(built.clone()));
        durable_file::replace(&self.record(&built.key), &bytes)
    }

    /// Moves aside what builds left that a node did not see to the end.
    pub(super) fn clear_unfinished(&self) -> io::Result<()> {
        for key in self.keys()? {
            if self.get(&key)?.is_none() {
                self.move_aside(&key)?;
            }
        }
        Ok(())
    }

    /// Free space on their disk.
    pub(super) fn free_bytes(&self) -> io::Result<u64> {
        let disk = rustix::fs::statvfs(&self.directory)?;
        Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    /// Those to evict, least recently used first, so that the rest takes at most `limit_bytes` and no more than it leaves free.
    /// Those that `in_use` names stay.
    pub(super) fn surplus(
        &self,
        limit_bytes: u64,
        free_bytes: u64,
        in_use: &dyn Fn(&str) -> bool,
    ) -> io::Result<Vec<String>> {
        let mut known = Vec::new();
        for key in self.keys()? {
            if let Some(built) = self.get(&key)? {
                let used = self
                    .used(&key)
                    .metadata()
                    .and_then(|facts| facts.modified());
                known.push((used.unwrap_or(SystemTime::UNIX_EPOCH), key, built.bytes)); // never used: first
            }
        }
        known.sort();
        let mut total: u64 = known.iter().map(|(_, _, bytes)| bytes).sum();
        let limit_bytes = limit_bytes.min(total.midpoint(free_bytes));
        let mut surplus = Vec::new();
        for (_, key, bytes) in known {
            if total <= limit_bytes {
                break;
            }
            if !in_use(&key) {
                total -= bytes;
                surplus.push(key);
            }
        }
        Ok(surplus)
    }

    /// Removes what a failed build left: its record first, so that no half of it is ever found.
    pub(super) fn remove(&self, key: &str) -> io::Result<()> {
        match std::fs::remove_file(self.record(key)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
        remove_tree(&self.place(key))
    }

    /// Has one gone at once, however large it is: no half of it is ever found. [`Self::remove_aside`] frees its bytes.
    pub(super) fn move_aside(&self, key: &str) -> io::Result<()> {
        let number = std::time::UNIX_EPOCH.elapsed().unwrap_or_default(); // an earlier one may be there still
        let aside = format!("{ASIDE}{key}-{}", number.as_nanos());
        std::fs::rename(self.place(key), self.directory.join(aside))
    }

    /// Removes what was moved aside; takes as long as deleting gigabytes does.
    pub(super) fn remove_aside(&self) -> io::Result<()> {
        for name in self.names()? {
            if name.starts_with(ASIDE) {
                remove_tree(&self.directory.join(name))?;
            }
        }
        Ok(())
    }

    fn keys(&self) -> io::Result<Vec<String>> {
        let is_key = |name: &String| {
            name.len() == KEY_LENGTH && name.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        Ok(self.names()?.into_iter().filter(is_key).collect())
    }

    fn names(&self) -> io::Result<Vec<String>> {
        let entries = match std::fs::read_dir(&self.directory) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let mut names = Vec::new();
        for entry in entries {
            names.extend(entry?.file_name().into_string()); // not text: not ours
        }
        Ok(names)
    }
}

/// Makes a tree readable for all and writable for nobody, owned by this process's user, durable; its bytes on disk.
pub(super) fn seal(path: &Path) -> io::Result<u64> {
    let facts = path.symlink_metadata()?;
    let (user, group) = (
        rustix::process::geteuid().as_raw(),
        rustix::process::getegid().as_raw(),
    );
    if facts.uid() != user {
        std::os::unix::fs::lchown(path, Some(user), Some(group))?;
    }
    if facts.is_symlink() {
        return Ok(0);
    }
    let mut bytes = facts.blocks() * 512; // st_blocks counts these (stat(2))
    let is_directory = facts.is_dir();
    if is_directory {
        for entry in std::fs::read_dir(path)? {
            bytes += seal(&entry?.path())?;
        }
    }
    let runs = is_directory || facts.mode() & 0o100 != 0;
    let mode = if runs { 0o555 } else { 0o444 };
    std::fs::set_permissions(path, Permissions::from_mode(mode))?;
    if is_directory {
        File::open(path)?.sync_all()?;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shelf_with(bytes: &[u64]) -> (tempfile::TempDir, Shelf, Vec<String>) {
        let root = tempfile::tempdir().unwrap();
        let shelf = Shelf {
            directory: root.path().to_owned(),
        };
        let mut keys = Vec::new();
        for (number, bytes) in bytes.iter().enumerate() {
            let key = format!("{number:032x}");
            std::fs::create_dir_all(shelf.environment(&key)).unwrap();
            let built = Built {
                key: key.clone(),
                python: "3.11.7".to_owned(),
                builder: "pip".to_owned(),
                packages: Vec::new(),
                bytes: *bytes,
                build_ms: 1,
            };
            shelf.put(&built).unwrap();
            let at = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(number as u64);
            let used = File::open(shelf.used(&key)).unwrap();
            used.set_modified(at).unwrap();
            keys.push(key);
        }
        (root, shelf, keys)
    }

    #[test]
    fn the_least_recently_used_goes_first_and_none_that_is_in_use() {
        let (_root, shelf, keys) = shelf_with(&[10, 10, 10]);
        let none = |_: &str| false;
        assert_eq!(shelf.surplus(30, 100, &none).unwrap(), Vec::<String>::new());
        assert_eq!(shelf.surplus(20, 100, &none).unwrap(), [keys[0].clone()]);
        let first = |key: &str| key == keys[0];
        assert_eq!(
            shelf.surplus(15, 100, &first).unwrap(),
            [keys[1].clone(), keys[2].clone()]
        );
        shelf.touch(&keys[0]).unwrap();
        assert_eq!(shelf.surplus(20, 100, &none).unwrap(), [keys[1].clone()]);
    }

    #[test]
    fn environments_do_not_fill_a_disk_that_is_smaller_than_their_limit() {
        let (_root, shelf, keys) = shelf_with(&[10, 10, 10]);
        for (free_bytes, evicted) in [(30, 0), (10, 1), (0, 2)] {
            let surplus = shelf.surplus(50, free_bytes, &|_| false).unwrap();
            assert_eq!(surplus, keys[..evicted]);
        }
    }

    #[test]
    fn what_has_no_record_is_cleared_and_the_rest_stays() {
        let (root, shelf, keys) = shelf_with(&[1]);
        let unfinished = "f".repeat(KEY_LENGTH);
        std::fs::create_dir_all(shelf.environment(&unfinished)).unwrap();
        std::fs::write(root.path().join("other"), b"").unwrap();
        shelf.clear_unfinished().unwrap();
        assert!(!shelf.place(&unfinished).exists());
        assert!(root.path().join("other").exists());
        assert_eq!(shelf.get(&keys[0]).unwrap().unwrap().key, keys[0]);
        shelf.move_aside(&keys[0]).unwrap();
        assert_eq!(shelf.get(&keys[0]).unwrap(), None);
        assert!(!shelf.place(&keys[0]).exists(), "it can be built again");
        let names = || std::fs::read_dir(root.path()).unwrap().count();
        assert_eq!(names(), 3, "both, and the other file");
        shelf.remove_aside().unwrap();
        assert_eq!(names(), 1);
    }

    #[test]
    fn a_sealed_tree_is_readable_and_closed_to_changes() {
        let root = tempfile::tempdir().unwrap();
        let tree = root.path().join("env");
        std::fs::create_dir_all(tree.join("bin")).unwrap();
        std::fs::write(tree.join("bin/run"), vec![1; 8_192]).unwrap();
        std::fs::set_permissions(tree.join("bin/run"), Permissions::from_mode(0o700)).unwrap();
        std::os::unix::fs::symlink("run", tree.join("bin/link")).unwrap();
        assert!(seal(&tree).unwrap() >= 8_192);
        let mode = |path: &Path| path.metadata().unwrap().mode() & 0o777;
        assert_eq!(mode(&tree.join("bin")), 0o555);
        assert_eq!(mode(&tree.join("bin/run")), 0o555);
        remove_tree(&tree).unwrap();
        assert!(!tree.exists());
    }

    #[test]
    fn an_environment_in_which_a_job_installed_a_package_is_not_used_again() {
        let directory = tempfile::tempdir().unwrap();
        let shelf = Shelf {
            directory: directory.path().to_owned(),
        };
        let key = "0".repeat(KEY_LENGTH);
        let site = shelf.environment(&key).join("lib/python3.11/site-packages");
        std::fs::create_dir_all(&site).unwrap();
        let date = |path: &Path, seconds| {
            File::open(path)
                .unwrap()
                .set_modified(SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(seconds))
                .unwrap()
        };
        std::fs::write(shelf.record(&key), "").unwrap();
        date(&site, 1);
        date(&shelf.record(&key), 2);
        assert_eq!(shelf.unchanged_key(key.clone()), key);
        std::fs::create_dir(site.join("six-1.17.0.dist-info")).unwrap();
        assert_ne!(shelf.unchanged_key(key.clone()), key);
    }
}
