//! Copying blobs between two stores over any byte stream.

mod fetch;
mod parts;
mod push;
mod serve;

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::PathBuf;

use bytes::Bytes;
use tokio::io::AsyncWrite;
use tokio::task::JoinHandle;
use types::BlobHash;

use crate::protocol::{BATCH_BYTES, MAX_HASHES, write_all};
use crate::store::blocking;
use crate::{Error, Handle};

/// Bytes that are read from a file and handed to the stream at once.
const SEND_BUFFER_BYTES: usize = 1 << 20;

/// Most bytes of a part that is asked for at once: two chunks of the largest size.
const MAX_PART_BYTES: u32 = 8 << 20;

/// Small blobs that arrived and are stored together. One batch is written while the next arrives.
#[derive(Debug, Default)]
struct Batch {
    blobs: Vec<(BlobHash, Bytes)>,
    bytes: u64,
    writing: Option<JoinHandle<Result<(), Error>>>,
}

impl Batch {
    /// Adds a blob; a full batch starts to be stored.
    async fn add(&mut self, store: &Handle, hash: BlobHash, bytes: Bytes) -> Result<(), Error> {
        self.bytes += bytes.len() as u64;
        self.blobs.push((hash, bytes));
        if self.bytes >= BATCH_BYTES || self.blobs.len() >= MAX_HASHES {
            let (store, blobs) = (store.clone(), self.take().await?);
            self.writing = Some(tokio::spawn(async move { store.put_many(blobs).await }));
        }
        Ok(())
    }

    /// Stores everything that was added, durably.
    async fn store(&mut self, store: &Handle) -> Result<(), Error> {
        store.put_many(self.take().await?).await
    }

    /// Waits for the previous batch, and returns this one.
    async fn take(&mut self) -> Result<Vec<(BlobHash, Bytes)>, Error> {
        if let Some(writing) = self.writing.take() {
            writing.await.map_err(Error::Task)??;
        }
        self.bytes = 0;
        Ok(std::mem::take(&mut self.blobs))
    }
}

/// A file that is sent in pieces.
struct Outgoing {
    file: File,
    path: PathBuf,
    hasher: blake3::Hasher,
}

impl Outgoing {
    fn new(mut file: File, path: PathBuf, offset: u64) -> Result<Self, Error> {
        file.seek(SeekFrom::Start(offset))
            .map_err(|e| Error::read(&path, e))?;
        Ok(Self {
            file,
            path,
            hasher: blake3::Hasher::new(),
        })
    }

    /// Sends exactly `length` bytes; returns their hash.
    async fn send<W: AsyncWrite + Unpin>(
        mut self,
        writer: &mut W,
        length: u64,
    ) -> Result<BlobHash, Error> {
        let mut left = length;
        let (mut ready, mut spare) = (Vec::new(), Vec::new());
        // The next piece is read and hashed while this one is sent.
        while left > 0 {
            let next = blocking(move || self.read(spare, left));
            let (next, ()) = tokio::try_join!(next, write_all(writer, &ready))?;
            (self, spare) = next;
            left -= spare.len() as u64;
            std::mem::swap(&mut ready, &mut spare);
        }
        write_all(writer, &ready).await?;
        Ok(BlobHash(*self.hasher.finalize().as_bytes()))
    }

    fn read(mut self, mut buffer: Vec<u8>, left: u64) -> Result<(Self, Vec<u8>), Error> {
        buffer.clear();
        let wanted = left.min(SEND_BUFFER_BYTES as u64);
        let read = (&mut self.file).take(wanted).read_to_end(&mut buffer);
        let count = read.map_err(|e| Error::read(&self.path, e))?;
        if count as u64 != wanted {
            let short = std::io::ErrorKind::UnexpectedEof.into();
            return Err(Error::read(&self.path, short));
        }
        self.hasher.update(&buffer);
        Ok((self, buffer))
    }
}
