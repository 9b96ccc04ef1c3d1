//! Copies the log into a new database. sled is log-structured, so removed entries otherwise stay in its file.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};
use sled::Tree;

use super::Trees;
use super::opening::{open_sled, open_tree};
use crate::directory::{file_names, sync_directory};
use crate::error::Error;
use crate::failpoint;

/// Holds the new database before the exchange, and the old one after it.
fn beside(log: &Path) -> PathBuf {
    log.with_extension("rewrite")
}

/// Removes what an interrupted or finished rewrite left. The log itself is complete at every moment.
pub(super) fn remove_leftover(log: &Path) -> Result<(), Error> {
    let path = beside(log);
    match fs::remove_dir_all(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(Error::file("remove", &path)(error))
        }
        _ => Ok(()),
    }
}

/// Writes the rows to a durable copy and exchanges it with `log`. After an error, `log` is unchanged.
pub(super) fn replace(rows: &Tree, log: &Path) -> Result<(), Error> {
    remove_leftover(log)?;
    let path = beside(log);
    let failed = |error: sled::Error| Error::Log {
        step: "rewrite",
        path: path.clone(),
        source: error.into(),
    };
    let db = open_sled(&path)?;
    let copy = open_tree(&db, &path, "raft")?;
    for row in rows {
        let (key, value) = row.map_err(failed)?;
        copy.insert(key, value).map_err(failed)?;
    }
    db.flush().map_err(failed)?;
    drop((copy, db));
    for name in file_names(&path)? {
        let file = path.join(name);
        File::open(&file)
            .and_then(|file| file.sync_all())
            .map_err(Error::file("sync", &file))?;
    }
    sync_directory(&path)?;
    failpoint::reached("rewrite.before_exchange");
    renameat_with(CWD, &path, CWD, log, RenameFlags::EXCHANGE)
        .map_err(|error| Error::file("exchange", &path)(error.into()))
}

/// Opens the log after [`replace`], with sled's file for syncing.
pub(super) fn reopen(log: &Path) -> Result<(Trees, File), Error> {
    failpoint::reached("rewrite.after_exchange");
    sync_directory(log.parent().unwrap_or(log))?;
    let db = open_sled(log)?;
    let raft = open_tree(&db, log, "raft")?;
    let path = log.join("db");
    let file = File::options().read(true).write(true).open(&path);
    Ok((
        Trees { db, raft },
        file.map_err(Error::file("open", &path))?,
    ))
}
