//! What is written down of a machine, in a directory of its own, for the provider and for the machine itself.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use types::{DurationMs, Timestamp};

use crate::local_process::now;
use crate::protocol::Launch;
use crate::{Error, state_file};

/// As what a machine was launched.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Papers {
    pub(super) offer: String,
    pub(super) zone: String,
    pub(super) spot: bool,
    pub(super) tags: Vec<(String, String)>,
    pub(super) boot_ms: DurationMs,
    pub(super) end_after_ms: DurationMs,
}

impl Papers {
    pub(super) fn new(launch: &Launch, boot_ms: DurationMs) -> Self {
        Self {
            offer: launch.offer.clone(),
            zone: launch.zone.clone(),
            spot: launch.spot,
            tags: launch.tags.clone(),
            boot_ms,
            end_after_ms: launch.end_after_ms,
        }
    }

    pub(super) fn read(directory: &Path) -> Result<Self, Error> {
        let path = directory.join("machine.json");
        state_file::read(&path)?.ok_or_else(|| Error::read(&path, io::ErrorKind::NotFound.into()))
    }

    /// Before the machine is there. A repeat must say the same.
    pub(super) fn write_once(&self, directory: &Path, client_token: &str) -> Result<(), Error> {
        let path = directory.join("machine.json");
        match state_file::read::<Self>(&path)? {
            Some(known) if known == *self => Ok(()),
            Some(_other) => Err(Error::TokenReused {
                token: client_token.to_owned(),
            }),
            None => {
                fs::create_dir_all(directory).map_err(|e| Error::write(directory, e))?;
                state_file::write(&path, self)
            }
        }
    }
}

/// The file whose making has a spot machine taken back: it holds the milliseconds of notice.
pub(super) fn reclaim_file(directory: &Path) -> PathBuf {
    directory.join("reclaim")
}

/// The file whose making has the cloud recommend that a machine be left.
pub(super) fn rebalance_file(directory: &Path) -> PathBuf {
    directory.join("rebalance")
}

/// The file whose making has a machine lose power and boot again.
pub(super) fn reboot_file(directory: &Path) -> PathBuf {
    directory.join("reboot")
}

/// The file that says when the machine ends by itself.
pub(super) fn end_file(directory: &Path) -> PathBuf {
    directory.join("end")
}

/// Why the machine ends or has ended, if it does.
pub(super) fn end_reason(directory: &Path) -> Option<String> {
    fs::read_to_string(directory.join("ended")).ok() // not there: it goes on
}

/// When that was written down.
pub(super) fn ended_at(directory: &Path) -> Option<Timestamp> {
    let text = fs::read_to_string(directory.join("ended-at")).ok()?; // not there: it goes on
    text.parse().map(Timestamp).ok() // it is just being written
}

/// Writes down when and why the machine ends; the first reason is kept.
pub(super) fn note_end(directory: &Path, reason: &str) -> Result<(), Error> {
    if end_reason(directory).is_some() {
        return Ok(());
    }
    let write = |name: &str, text: &str| {
        let path = directory.join(name);
        fs::write(&path, text).map_err(|e| Error::write(&path, e))
    };
    write("ended-at", &now().0.to_string())?;
    write("ended", reason)
}
