//! Files that are there as a whole, after a power cut too.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use crate::os::beneath;

/// Writes `bytes` to a new file that only this user reads; not yet durable.
pub(crate) fn create(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let mut file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(bytes)?;
    Ok(file)
}

/// Replaces `path` by `bytes`: after it returns, a power cut leaves exactly these bytes.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    create(&temporary, bytes)?.sync_all()?;
    std::fs::rename(&temporary, path)?;
    match path.parent() {
        Some(parent) => sync_directory(parent),
        None => Ok(()),
    }
}

/// Makes the names in a directory durable.
pub(crate) fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Reads what a job or a build has written, which may have put anything there: a link to what only this user reads, a pipe
/// on which nobody writes, more than fits into memory.
pub(crate) fn read_of_others(
    directory: &Path,
    name: &str,
    limit: u64,
) -> io::Result<Option<String>> {
    let file = match beneath::open((directory, ""), name) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut bytes = Vec::new();
    file.take(limit).read_to_end(&mut bytes)?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

/// Reads at most `limit` bytes plus one, so that the decoder can say that it is too long; none if there is no such file.
pub(crate) fn read_if_there(path: &Path, limit: usize) -> io::Result<Option<Vec<u8>>> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let mut bytes = Vec::new();
    file.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_build_put_in_the_place_of_a_file_is_not_followed() {
        let place = tempfile::tempdir().unwrap();
        let at = |name: &str| place.path().join(name);
        std::fs::write(at("own"), "a 1\nb 2\n").unwrap();
        std::os::unix::fs::symlink(at("own"), at("link")).unwrap();
        let read = |name: &str| read_of_others(place.path(), name, 5);
        assert_eq!(read("own").unwrap().unwrap(), "a 1\nb");
        assert!(read("link").is_err());
        assert!(read("none").unwrap().is_none());
        std::fs::create_dir(at("directory")).unwrap();
        assert!(read("directory").is_err());
    }
}
