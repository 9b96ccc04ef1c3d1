//! The disk space that a running build takes.

use std::collections::HashSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

/// An estimate, since the build changes the directory meanwhile. uv links installed files to its cache, so each counts once.
pub(super) fn bytes_below(place: PathBuf) -> u64 {
    let (mut waiting, mut linked, mut bytes) = (vec![place], HashSet::new(), 0_u64);
    while let Some(directory) = waiting.pop() {
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(found) if found.is_dir() => waiting.push(entry.path()),
                Ok(file) if file.nlink() == 1 || linked.insert(file.ino()) => {
                    bytes = bytes.saturating_add(file.len())
                }
                _ => {}
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_file_with_several_links_counts_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name| directory.path().join(name);
        fs::create_dir(path("cache")).unwrap();
        fs::write(path("cache/library"), [0; 700]).unwrap();
        fs::hard_link(path("cache/library"), path("installed")).unwrap();
        fs::write(path("other"), [0; 20]).unwrap();
        assert_eq!(bytes_below(path("")), 720);
    }
}
