//! Delivers muster to instances through a private S3 bucket, so that they need not reach a node before they run it.

use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use aws_config::SdkConfig;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::presigning::PresigningConfig;
use aws_sdk_s3::primitives::ByteStream;
use provisioner::Failure;

use crate::error::Error;
use crate::failures::{failure, invalid};

/// URLs are signed as of the start of a period, and last two. A repeated launch then has the same user data, as EC2 requires.
const PERIOD_SECONDS: u64 = 6 * 3_600;
/// The upload takes longer than other calls.
const UPLOAD_TIMEOUT: Duration = Duration::from_mins(15);

#[derive(Debug)]
pub(crate) struct Bucket {
    client: Client,
    name: String,
    /// Open, so that an upgrade which replaces the file does not change what is uploaded.
    program: std::fs::File,
    pub(crate) sha256: String,
}

pub(crate) fn client(config: &SdkConfig) -> Client {
    let builder =
        aws_sdk_s3::config::Builder::from(config).force_path_style(config.endpoint_url().is_some());
    Client::from_conf(builder.build())
}

impl Bucket {
    pub(crate) async fn open(
        config: &SdkConfig,
        name: &str,
        program: &Path,
    ) -> Result<Self, Error> {
        let unreadable = |source| Error::Read {
            path: program.to_owned(),
            source,
        };
        Ok(Self {
            client: client(config),
            name: name.to_owned(),
            program: std::fs::File::open(program).map_err(unreadable)?,
            sha256: provisioner::sha256_of(program).await.map_err(unreadable)?,
        })
    }

    fn key(&self) -> String {
        format!("muster-{}", self.sha256)
    }

    pub(crate) fn program_bytes(&self) -> Result<Vec<u8>, Failure> {
        use std::os::unix::fs::FileExt as _;
        let read = || {
            let mut bytes = vec![
                0;
                usize::try_from(self.program.metadata()?.len())
                    .map_err(std::io::Error::other)?
            ];
            self.program.read_exact_at(&mut bytes, 0).map(|()| bytes)
        };
        read().map_err(|error| invalid(format!("cannot read [binary] program: {error}")))
    }

    /// Uploads the program unless the bucket has it.
    pub(crate) async fn upload(&self) -> Result<(), Failure> {
        // Without the right to list the bucket, a missing object is "forbidden".
        if self
            .client
            .head_object()
            .bucket(&self.name)
            .key(self.key())
            .send()
            .await
            .is_ok()
        {
            return Ok(());
        }
        let timeouts = TimeoutConfig::builder()
            .operation_timeout(UPLOAD_TIMEOUT)
            .operation_attempt_timeout(UPLOAD_TIMEOUT);
        let put = self
            .client
            .put_object()
            .bucket(&self.name)
            .key(self.key())
            .body(ByteStream::from(self.program_bytes()?));
        let put = put
            .customize()
            .config_override(aws_sdk_s3::Config::builder().timeout_config(timeouts.build()));
        put.send().await.map(drop).map_err(|error| failure(&error))
    }

    /// A presigned URL of the program.
    pub(crate) async fn url(&self) -> Result<String, Failure> {
        self.upload().await?;
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs();
        let validity = PresigningConfig::builder()
            .start_time(UNIX_EPOCH + Duration::from_secs(now - now % PERIOD_SECONDS))
            .expires_in(Duration::from_secs(2 * PERIOD_SECONDS))
            .build()
            .map_err(|error| invalid(error.to_string()))?;
        let request = self
            .client
            .get_object()
            .bucket(&self.name)
            .key(self.key())
            .presigned(validity)
            .await;
        Ok(request.map_err(|error| failure(&error))?.uri().to_owned())
    }
}
