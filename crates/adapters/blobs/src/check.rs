//! Reading blobs again at leisure: damage is found while another machine still has the bytes whole.

use std::fs::{self, File};
use std::io::{self, Read};
use std::num::NonZeroU64;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::{Advice, fadvise};
use tokio::time::Instant;
use types::BlobHash;

use crate::draft::READ_BUFFER_BYTES;
use crate::store::{Store, blocking};
use crate::{Error, Handle};

/// A blob that is being read again.
struct Reading {
    file: File,
    hasher: Box<blake3::Hasher>,
    buffer: Vec<u8>,
    read: u64,
}

impl Handle {
    /// Reads a blob again from the disk, not faster than that; returns its bytes, none if it is not here.
    ///
    /// # Errors
    /// It cannot be read, or was damaged: it is then moved aside and counts as absent.
    pub async fn check(
        &self,
        hash: &BlobHash,
        bytes_per_second: NonZeroU64,
    ) -> Result<Option<u64>, Error> {
        let (store, hash) = (Arc::clone(&self.store), *hash);
        let opened = blocking(move || store.open_blob(&hash)).await?;
        let Some((file, _length)) = opened else {
            return Ok(None);
        };
        forget_cached(&file);
        let mut reading = Reading {
            file,
            hasher: Box::default(),
            buffer: vec![0; READ_BUFFER_BYTES],
            read: 0,
        };
        let begun = Instant::now();
        loop {
            let path = self.store.path(&hash);
            let (count, after) = blocking(move || {
                let count = reading.read_some();
                Ok((count.map_err(|e| Error::read(&path, e))?, reading))
            })
            .await?;
            reading = after;
            if count == 0 {
                break;
            }
            let due_ms = reading.read.saturating_mul(1_000) / bytes_per_second;
            tokio::time::sleep_until(begun + Duration::from_millis(due_ms)).await;
        }
        forget_cached(&reading.file);
        if BlobHash(*reading.hasher.finalize().as_bytes()) == hash {
            return Ok(Some(reading.read));
        }
        let store = Arc::clone(&self.store);
        blocking(move || {
            if store.is_still(&hash, &reading.file)? {
                return Err(store.quarantine(hash)?);
            }
            Ok(Some(reading.read))
        })
        .await
    }

    /// Reads a blob that is about to be used, from memory where it is there; returns its bytes, none if it is not here.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub async fn check_for_use(&self, hash: &BlobHash) -> Result<Option<u64>, Error> {
        self.check_all_for_use(vec![*hash]).await?.remove(0)
    }

    /// [`Self::check_for_use`] for several blobs, with one buffer and on one thread. The results are in their order.
    ///
    /// # Errors
    /// The thread failed.
    pub async fn check_all_for_use(
        &self,
        hashes: Vec<BlobHash>,
    ) -> Result<Vec<Result<Option<u64>, Error>>, Error> {
        let store = Arc::clone(&self.store);
        blocking(move || {
            let mut buffer = vec![0; READ_BUFFER_BYTES];
            Ok(hashes
                .iter()
                .map(|hash| store.check_with(*hash, &mut buffer))
                .collect())
        })
        .await
    }

    /// Blobs whose bytes were moved aside, and of which no good copy came since. Blocks: call it on a blocking thread.
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn damaged(&self) -> Result<Vec<BlobHash>, Error> {
        let mut hashes = Vec::new();
        for shard in 0..=255_u8 {
            let shard = format!("{shard:02x}");
            let directory = self.store.config.directory.join(&shard);
            for entry in fs::read_dir(&directory).map_err(|e| Error::read(&directory, e))? {
                let name = entry.map_err(|e| Error::read(&directory, e))?.file_name();
                let name = name.to_string_lossy();
                let Some(name) = name.strip_suffix(".damaged") else {
                    continue;
                };
                // What else ends like that is not ours.
                hashes.extend(format!("{shard}{name}").parse::<BlobHash>().ok());
            }
        }
        hashes.retain(|hash| !self.store.has(hash));
        Ok(hashes)
    }
}

impl Store {
    fn check_with(&self, hash: BlobHash, buffer: &mut [u8]) -> Result<Option<u64>, Error> {
        let Some((mut file, length)) = self.open_blob(&hash)? else {
            return Ok(None);
        };
        let mut hasher = blake3::Hasher::new();
        loop {
            match file.read(buffer) {
                Ok(0) => break,
                Ok(count) => {
                    hasher.update(&buffer[..count]);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(Error::read(&self.path(&hash), error)),
            }
        }
        if hasher.finalize().as_bytes() != &hash.0 && self.is_still(&hash, &file)? {
            return Err(self.quarantine(hash)?);
        }
        Ok(Some(length))
    }

    /// Whether the blob's file is this one: another reader may have met the damage, and a good copy may have come.
    fn is_still(&self, hash: &BlobHash, file: &File) -> Result<bool, Error> {
        let path = self.path(hash);
        let this = file.metadata().map_err(|e| Error::read(&path, e))?;
        let now = self.open_blob(hash)?;
        let now = now.map(|(file, _)| file.metadata()).transpose();
        let now = now.map_err(|e| Error::read(&path, e))?;
        Ok(now.is_some_and(|now| now.ino() == this.ino()))
    }
}

impl Reading {
    /// Reads and hashes the next bytes; none at the end.
    fn read_some(&mut self) -> io::Result<usize> {
        loop {
            match self.file.read(&mut self.buffer) {
                Ok(count) => {
                    self.hasher.update(&self.buffer[..count]);
                    self.read += count as u64;
                    return Ok(count);
                }
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
    }
}

/// So that the disk is read and not the memory, and others' pages stay in it. Only advice: refused, nothing is lost.
fn forget_cached(file: &File) {
    if let Err(error) = fadvise(file, 0, None, Advice::DontNeed) {
        tracing::debug!(%error, "file stays in the page cache");
    }
}
