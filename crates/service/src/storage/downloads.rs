//! Opens blobs for reading, so that nobody gets the bytes of a damaged one.

use std::io;

use bytes::Bytes;
use types::{BlobHash, NodeId};

use super::blobs::blob_error;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;

/// Checking a larger blob before its first byte is sent could take longer than a client waits.
const MAX_CHECKED_BYTES: u64 = 64 << 20;

/// A file of what an attempt left, opened.
#[derive(Debug)]
pub struct OutputFile {
    /// Its bytes.
    pub length: u64,
    /// From its beginning.
    pub file: tokio::fs::File,
    /// BLAKE3 of its bytes.
    pub hash: BlobHash,
    /// Present if the file was too large to be checked beforehand.
    pub check: Option<DownloadCheck>,
}

/// Checks a large blob while it is sent.
#[derive(Debug)]
pub struct DownloadCheck {
    blobs: blobs::Handle,
    hash: BlobHash,
    remaining_bytes: u64,
    hasher: Box<blake3::Hasher>,
}

impl DownloadCheck {
    /// Takes the blob's pieces in order.
    ///
    /// # Errors
    /// This is the last piece, and the blob is damaged. It is then quarantined, so that a retry gets another copy.
    pub fn pass(&mut self, piece: Bytes) -> io::Result<Bytes> {
        self.hasher.update(&piece);
        self.remaining_bytes = self.remaining_bytes.saturating_sub(piece.len() as u64);
        if self.remaining_bytes > 0 || *self.hasher.finalize().as_bytes() == self.hash.0 {
            return Ok(piece);
        }
        let (blobs, hash) = (self.blobs.clone(), self.hash);
        tokio::spawn(async move {
            if let Err(error) = blobs.check_for_use(&hash).await {
                tracing::debug!(%error, "download ended early");
            }
        });
        Err(io::Error::other(format!("blob {hash} is damaged")))
    }
}

impl Handle {
    /// Opens a blob for a client.
    ///
    /// # Errors
    /// As for [`Self::read_blob`].
    pub async fn download_blob(&self, hash: BlobHash) -> Result<OutputFile, ServiceError> {
        let (length, file) = self.read_blob(hash).await?;
        let check = (length > MAX_CHECKED_BYTES).then(|| DownloadCheck {
            blobs: self.inner.blobs.clone(),
            hash,
            remaining_bytes: length,
            hasher: Box::default(),
        });
        Ok(OutputFile {
            length,
            file,
            hash,
            check,
        })
    }

    /// Opens a blob, which is fetched from another node if it is missing here, or has up to 64 MiB and is damaged.
    ///
    /// # Errors
    /// No reachable node has an intact copy.
    pub async fn read_blob(&self, hash: BlobHash) -> Result<(u64, tokio::fs::File), ServiceError> {
        let blobs = &self.inner.blobs;
        if blobs
            .size(&hash)
            .is_some_and(|size| size <= MAX_CHECKED_BYTES)
        {
            match blobs.check_for_use(&hash).await {
                Ok(_) | Err(blobs::Error::Damaged { .. }) => {}
                Err(error) => return Err(blob_error(&error)),
            }
        }
        self.open_blob(hash).await
    }

    /// The same without the check, for a reader that takes small parts with checksums of their own.
    pub(crate) async fn open_blob(
        &self,
        hash: BlobHash,
    ) -> Result<(u64, tokio::fs::File), ServiceError> {
        if let Err(error) = self.fetch_blobs(&[hash], &[]).await
            && (error.code != "blobs-missing" || !self.all_members_are_live())
        {
            return Err(error);
        }
        let size = self.inner.blobs.size(&hash);
        let file = self
            .inner
            .blobs
            .open_read(&hash)
            .await
            .map_err(|error| blob_error(&error))?;
        match (size, file) {
            (Some(size), Some(file)) => Ok((size, file)),
            _ => Err(ServiceError::new(
                ErrorKind::NotFound,
                "unknown-blob",
                format!("no node has an intact copy of blob {hash}"),
            )),
        }
    }

    fn all_members_are_live(&self) -> bool {
        let (view, now) = (self.view(), crate::handle::view_now());
        let is_live = |node: &NodeId| {
            node == self.node_id() || view.health(node, now) == membership::Health::Live
        };
        self.member_facts().keys().all(is_live)
    }
}
