//! Blobs in a bucket of a service that speaks S3, for what must outlive the cluster. The only user of `object_store`.
//!
//! A blob is the object `PREFIX/blobs/ab/cdef…`, named by the BLAKE3 hash of its bytes. Nothing is ever deleted here: how
//! long a bucket keeps what is in it, is said where it is.

mod place;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{ClientConfigKey, MultipartUpload, ObjectStore, ObjectStoreExt as _};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio_util::io::StreamReader;
use types::BlobHash;

pub use place::{Place, PlaceError};

/// Bytes of one part of a large object: a blob of 64 GiB has 4,096 of the 10,000 that S3 takes.
const PART_BYTES: u64 = 16 << 20;
/// Time for one request, body included. A request carries one part at most, so eight transfers need 1.2 Mbit/s.
const REQUEST_TIMEOUT: &str = "15m";
/// Silence after which a download is retried. It cannot apply to uploads, whose response comes only after the body.
const READ_TIMEOUT: &str = "60s";

/// Where the bucket is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Bucket, and the path in it below which everything is.
    pub place: Place,
    /// Address of a service other than Amazon's.
    pub endpoint: Option<String>,
    /// Region; none: that of the variable `AWS_REGION`, else `us-east-1`.
    pub region: Option<String>,
}

/// What the far store did not do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The service, or the way to it.
    #[error("the far store does not do it")]
    Service(#[from] object_store::Error),
    /// While a blob was sent.
    #[error("blob {hash} could not be sent to the far store")]
    Send {
        /// Which.
        hash: BlobHash,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The bytes to send are not those of the name.
    #[error("blob {hash} is damaged here and was not sent")]
    Damaged {
        /// Which.
        hash: BlobHash,
    },
}

/// The bucket. Cloneable.
#[derive(Clone, Debug)]
pub struct Handle {
    store: Arc<dyn ObjectStore>,
    /// The same without a read timeout.
    uploads: Arc<dyn ObjectStore>,
    root: Path,
}

/// Prepares to talk to the bucket; nothing is sent yet. Keys come from where all programs for S3 find them: the variables
/// `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`, or the role of the machine.
///
/// # Errors
/// The settings make no sense.
pub fn open(config: &Config) -> Result<Handle, Error> {
    let mut builder = AmazonS3Builder::from_env().with_bucket_name(&config.place.bucket);
    if let Some(region) = &config.region {
        builder = builder.with_region(region);
    }
    if let Some(endpoint) = &config.endpoint {
        let is_plain = endpoint.starts_with("http://");
        builder = builder.with_endpoint(endpoint).with_allow_http(is_plain);
    }
    let builder = builder.with_config(
        AmazonS3ConfigKey::Client(ClientConfigKey::Timeout),
        REQUEST_TIMEOUT,
    );
    let reads = builder.clone().with_config(
        AmazonS3ConfigKey::Client(ClientConfigKey::ReadTimeout),
        READ_TIMEOUT,
    );
    Ok(Handle {
        store: Arc::new(reads.build()?),
        uploads: Arc::new(builder.build()?),
        root: Path::from(config.place.prefix.as_str()).join("blobs"),
    })
}

impl Handle {
    fn path(&self, hash: &BlobHash) -> Path {
        let name = hash.to_string();
        self.root.clone().join(&name[..2]).join(&name[2..])
    }

    /// All blobs that are there.
    ///
    /// # Errors
    /// The service refuses or does not answer.
    pub async fn list(&self) -> Result<BTreeSet<BlobHash>, Error> {
        let mut found = BTreeSet::new();
        let mut objects = self.store.list(Some(&self.root));
        while let Some(object) = objects.try_next().await? {
            let mut parts = object.location.as_ref().rsplit('/');
            let (rest, shard) = (parts.next(), parts.next());
            let name = format!("{}{}", shard.unwrap_or_default(), rest.unwrap_or_default());
            found.extend(name.parse::<BlobHash>().ok()); // somebody else's: not ours to name
        }
        Ok(found)
    }

    /// Sends a blob, in bounded memory. It is there as a whole or not at all.
    ///
    /// # Errors
    /// The bytes are not those of the name, or the service refuses or does not answer.
    pub async fn put<R: AsyncRead + Unpin>(&self, hash: BlobHash, reader: R) -> Result<(), Error> {
        let mut parts = Parts {
            hash,
            reader,
            hasher: Box::default(),
        };
        let first = parts.next().await?;
        if (first.len() as u64) < PART_BYTES {
            self.uploads.put(&self.path(&hash), first.into()).await?;
            return Ok(());
        }
        let mut upload = self.uploads.put_multipart(&self.path(&hash)).await?;
        let sent = parts.send(first, upload.as_mut()).await;
        if sent.is_err() {
            // Abandoned parts are billed. If the abort fails too, the first error is the one to report.
            drop(upload.abort().await);
        }
        sent
    }

    /// Deletes a blob if it is there.
    ///
    /// # Errors
    /// The service refuses or does not answer.
    pub async fn delete(&self, hash: &BlobHash) -> Result<(), Error> {
        match self.store.delete(&self.path(hash)).await {
            Ok(()) | Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// The bytes of a blob as they come, unchecked; none if it is not there.
    ///
    /// # Errors
    /// The service refuses or does not answer.
    pub async fn get(
        &self,
        hash: &BlobHash,
    ) -> Result<Option<impl AsyncRead + Unpin + Send + use<>>, Error> {
        let (store, path) = (Arc::clone(&self.store), self.path(hash));
        let size = match store.head(&path).await {
            Ok(found) => found.size,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        // Each range has its own timeout and retries.
        let ranges = (0..size.div_ceil(PART_BYTES))
            .map(move |part| part * PART_BYTES..size.min((part + 1) * PART_BYTES));
        let parts = futures::stream::iter(ranges).then(move |range| {
            let (store, path) = (Arc::clone(&store), path.clone());
            async move { store.get_range(&path, range).await }
        });
        Ok(Some(StreamReader::new(
            parts.map_err(std::io::Error::other).boxed(),
        )))
    }
}

/// Cuts a blob into parts, and checks its hash before it yields the last one.
struct Parts<R> {
    hash: BlobHash,
    reader: R,
    hasher: Box<blake3::Hasher>,
}

impl<R: AsyncRead + Unpin> Parts<R> {
    /// The last part is short, or empty.
    async fn next(&mut self) -> Result<Bytes, Error> {
        let (hash, mut part) = (self.hash, Vec::new());
        let read = (&mut self.reader)
            .take(PART_BYTES)
            .read_to_end(&mut part)
            .await;
        read.map_err(|source| Error::Send { hash, source })?;
        self.hasher.update(&part);
        if (part.len() as u64) < PART_BYTES && self.hasher.finalize().as_bytes() != &hash.0 {
            return Err(Error::Damaged { hash });
        }
        Ok(part.into())
    }

    async fn send(
        &mut self,
        mut part: Bytes,
        upload: &mut dyn MultipartUpload,
    ) -> Result<(), Error> {
        while !part.is_empty() {
            let is_last = (part.len() as u64) < PART_BYTES;
            upload.put_part(part.into()).await?;
            part = if is_last {
                Bytes::new()
            } else {
                self.next().await?
            };
        }
        upload.complete().await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    fn in_memory() -> Handle {
        let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        Handle {
            uploads: Arc::clone(&store),
            store,
            root: Path::from("blobs"),
        }
    }

    #[tokio::test]
    async fn blobs_around_the_part_size_come_back_whole_and_damaged_ones_are_not_stored() {
        let handle = in_memory();
        for size in [0, 1, PART_BYTES, 2 * PART_BYTES + 1] {
            let bytes = vec![7; usize::try_from(size).unwrap()];
            let (hash, other) = (BlobHash::of(&bytes), BlobHash::of(b"other"));
            handle.put(hash, &bytes[..]).await.unwrap();
            let mut read = Vec::new();
            handle
                .get(&hash)
                .await
                .unwrap()
                .unwrap()
                .read_to_end(&mut read)
                .await
                .unwrap();
            assert!(read == bytes, "{size}");
            assert!(matches!(
                handle.put(other, &bytes[..]).await,
                Err(Error::Damaged { .. })
            ));
            assert!(handle.get(&other).await.unwrap().is_none());
        }
    }
}
