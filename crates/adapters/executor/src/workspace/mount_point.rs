//! The empty directory on which jobs without a private `/var/tmp` mount their working tree.

use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, lchown};
use std::path::Path;

use types::WORKSPACE_PATH;

/// Creates the directory. It must belong to this user or to root, because its owner could replace it under a running job.
pub(crate) fn prepare() -> io::Result<()> {
    let path = Path::new(WORKSPACE_PATH);
    match std::fs::DirBuilder::new().mode(0o755).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let user = rustix::process::geteuid();
    if user.is_root() {
        // Also updates its change time, by which tmpfiles.d decides what to delete.
        lchown(path, Some(0), Some(0))?;
    }
    let found = path.symlink_metadata()?;
    match found.is_dir() && [0, user.as_raw()].contains(&found.uid()) {
        true => Ok(()),
        false => Err(io::Error::other(format!(
            "{WORKSPACE_PATH} belongs to another user or is not a directory"
        ))),
    }
}
