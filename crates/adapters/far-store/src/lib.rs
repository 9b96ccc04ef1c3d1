//! Blobs in a bucket of a service that speaks S3, for what must outlive the cluster. The only user of `object_store`.
//!
//! A blob is the object `PREFIX/blobs/ab/cdef…`, named by the BLAKE3 hash of its bytes. Nothing is ever deleted here: how
//! long a bucket keeps what is in it, is said where it is.

mod place;

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::aws::AmazonS3Builder;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio_util::io::StreamReader;
use types::BlobHash;

pub use place::{Place, PlaceError};

/// Bytes of one part of a large object: a blob of 64 GiB has 4,096 of the 10,000 that S3 takes.
const PART_BYTES: usize = 16 << 20;
/// Bytes that are read from a file at once.
const READ_BYTES: usize = 1 << 20;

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
    Ok(Handle {
        store: Arc::new(builder.build()?),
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
    pub async fn put<R: AsyncRead + Unpin>(
        &self,
        hash: BlobHash,
        mut reader: R,
    ) -> Result<(), Error> {
        let failed = |source| Error::Send { hash, source };
        let store = Arc::clone(&self.store);
        let mut writer = BufWriter::with_capacity(store, self.path(&hash), PART_BYTES);
        let mut hasher = blake3::Hasher::new();
        let mut buffer = vec![0; READ_BYTES];
        loop {
            let count = reader.read(&mut buffer).await.map_err(failed)?;
            if count == 0 {
                break;
            }
            hasher.update(&buffer[..count]);
            writer.write_all(&buffer[..count]).await.map_err(failed)?;
        }
        if hasher.finalize().as_bytes() != &hash.0 {
            writer.abort().await?;
            return Err(Error::Damaged { hash });
        }
        writer.shutdown().await.map_err(failed)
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
        let found = match self.store.get(&self.path(hash)).await {
            Ok(found) => found,
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let bytes = found.into_stream().map_err(std::io::Error::other);
        Ok(Some(StreamReader::new(bytes)))
    }
}
