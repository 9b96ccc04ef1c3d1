//! The account that a node runs as, and with it the node's providers.

use std::fs::File;
use std::io;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The owner of a node's key.
pub(super) struct NodeUser {
    pub(super) uid: u32,
    gid: u32,
    /// Its id, if it has no name.
    pub(super) name: String,
    home: PathBuf,
}

impl NodeUser {
    pub(super) fn of(data_directory: &Path) -> io::Result<Self> {
        let key = data_directory.join("node.key").metadata()?;
        let uid = key.uid();
        let entry = Command::new("getent")
            .args(["passwd", &uid.to_string()])
            .output()
            .map(|found| found.stdout)
            .unwrap_or_default(); // Like an id without an account, as in a container.
        let entry = String::from_utf8_lossy(&entry);
        let (name, home) = match entry.split(':').collect::<Vec<_>>()[..] {
            [name, _, _, _, _, home, _] => (name.to_owned(), home.into()),
            _ => (uid.to_string(), data_directory.to_owned()),
        };
        Ok(Self {
            uid,
            gid: key.gid(),
            name,
            home,
        })
    }

    pub(super) fn is_caller(&self) -> bool {
        self.uid == rustix::process::geteuid().as_raw()
    }

    /// A command that has this user's files and home directory, and not the caller's.
    pub(super) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        if !self.is_caller() {
            command.uid(self.uid).gid(self.gid);
            command.env("HOME", &self.home).current_dir("/");
        }
        command
    }

    /// Lets this user write a file, even in a directory such as `/etc/muster`. Returns whether it created the file for that.
    pub(super) fn allow_writing(&self, file: &Path) -> io::Result<bool> {
        if self.is_caller() {
            return Ok(false);
        }
        let is_new = file.symlink_metadata().is_err();
        if is_new {
            let directory = file.parent().unwrap_or(Path::new("."));
            if directory.metadata()?.uid() == self.uid {
                return Ok(false);
            }
            File::create_new(file)?;
        }
        lchown(file, Some(self.uid), None)?;
        Ok(is_new)
    }
}
