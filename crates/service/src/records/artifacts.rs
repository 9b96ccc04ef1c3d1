//! Artifacts: plots, tables, texts and files that come by requests and are kept with the outputs of an attempt.

use std::time::Duration;

use api::{ArtifactAbout, ArtifactAccepted, OutputView};
use executor::{ARTIFACT_ABOUT, MAX_ABOUT_BYTES, is_artifact_about};
use tokio::io::AsyncRead;
use types::codec::Requires;
use types::{AttemptToken, BlobHash, Media, NodeId, Role, validate_tree_path};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::records::points::{Job, place_of};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{BulkMessage, BulkReply};
use crate::views::outputs::KINDS;

/// Time for the node that runs it to fetch one and to store it.
const PATIENCE: Duration = Duration::from_secs(120);

/// Where an artifact goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArtifactName<'a> {
    /// A path such as `plots/loss.png`.
    pub name: &'a str,
    /// Rank of an experiment on several nodes.
    pub rank: u32,
    /// What is said of it.
    pub about: &'a ArtifactAbout,
}

impl Handle {
    /// Adds an artifact that a job sends of itself.
    ///
    /// # Errors
    /// It is of another experiment, its name is none, or it cannot be stored.
    pub async fn add_artifact_of_job<R: AsyncRead + Unpin + Send>(
        &self,
        (job, id): (&Job, &str),
        artifact: ArtifactName<'_>,
        content: R,
    ) -> Result<ArtifactAccepted, ServiceError> {
        let name = artifact.name;
        job.check(id)?;
        check_name(name)?;
        let (hash, bytes) = self.store_artifact(content).await?;
        self.add_artifact_here(job.token(), name, hash).await?;
        if let Some(about) = encode_about(artifact.about)? {
            let (about, _) = self.store_artifact(about.as_slice()).await?;
            self.add_artifact_here(job.token(), &about_name(name), about)
                .await?;
        }
        self.record_artifact((job.token(), self.node_id()), artifact, hash)
            .await;
        Ok(accepted(job.token(), name, (hash, bytes)))
    }

    /// Adds an artifact to the attempt of an experiment that runs now, wherever that is.
    ///
    /// # Errors
    /// It does not run, is somebody else's, or its node does not answer; the name is none.
    pub async fn add_artifact<R: AsyncRead + Unpin + Send>(
        &self,
        (caller, id): (&Caller, &str),
        artifact: ArtifactName<'_>,
        content: R,
    ) -> Result<ArtifactAccepted, ServiceError> {
        let ArtifactName { name, rank, about } = artifact;
        check_name(name)?;
        if caller.role < Role::Member {
            let message = "permission denied: a viewer may only read";
            return Err(ServiceError::new(
                ErrorKind::Forbidden,
                "read-only",
                message,
            ));
        }
        let experiment = self.record(caller, id, ReadOptions::default()).await?;
        let (attempt, node) = place_of(caller, &experiment, rank)?;
        let token = attempt.token;
        let (hash, bytes) = self.store_artifact(content).await?;
        self.give_artifact((&token, node), name, hash).await?;
        if let Some(about) = encode_about(about)? {
            let (about, _) = self.store_artifact(about.as_slice()).await?;
            let name = about_name(name);
            self.give_artifact((&token, node), &name, about).await?;
        }
        self.record_artifact((&token, node), artifact, hash).await;
        Ok(accepted(&token, name, (hash, bytes)))
    }

    /// Without its record, the artifact is still kept and listed, but lacks its time and source.
    async fn record_artifact(
        &self,
        (token, node): (&AttemptToken, &NodeId),
        artifact: ArtifactName<'_>,
        hash: BlobHash,
    ) {
        let ArtifactName { name, about, .. } = artifact;
        let media = Media::of_file(&format!("artifacts/{name}"), hash);
        let media = Box::new(media.described(about.step, &about.caption, about.holds.as_deref()));
        let failure = if node == self.node_id() {
            self.answer_media(token, media).await.err()
        } else if self.data_level() >= 9 {
            let message = BulkMessage::Media(Requires, *token, media);
            self.ask_bulk(node, &message, PATIENCE)
                .await
                .err()
                .map(|error| error.message)
        } else {
            None
        };
        if let Some(error) = failure {
            tracing::debug!(%token, %error, "artifact not recorded");
        }
    }

    pub(crate) async fn answer_media(
        &self,
        token: &AttemptToken,
        media: Box<Media>,
    ) -> Result<BulkReply, String> {
        let added = self.inner.executor.add_media(token, media).await;
        added
            .map(|()| BulkReply::Done)
            .map_err(|error| error.to_string())
    }

    /// To the node that runs the attempt.
    async fn give_artifact(
        &self,
        (token, node): (&AttemptToken, &NodeId),
        name: &str,
        hash: BlobHash,
    ) -> Result<(), ServiceError> {
        if node == self.node_id() {
            return self.add_artifact_here(token, name, hash).await;
        }
        let message = BulkMessage::Artifact {
            token: *token,
            name: name.to_owned(),
            hash,
        };
        match self.ask_bulk(node, &message, PATIENCE).await? {
            BulkReply::Done => Ok(()),
            other => {
                let message = format!("{node} answered {other:?}");
                Err(ServiceError::new(ErrorKind::Internal, "artifact", message))
            }
        }
    }

    async fn store_artifact<R: AsyncRead + Unpin + Send>(
        &self,
        content: R,
    ) -> Result<(BlobHash, u64), ServiceError> {
        let stored = self.inner.blobs.put_stream(None, content).await;
        stored.map_err(|error| crate::storage::blobs::blob_error(&error))
    }

    /// For the node at which it came in.
    pub(crate) async fn answer_artifact(
        &self,
        token: &AttemptToken,
        name: &str,
        hash: BlobHash,
    ) -> Result<BulkReply, String> {
        let added = self.add_artifact_here(token, name, hash).await;
        added
            .map(|()| BulkReply::Done)
            .map_err(|error| error.message)
    }

    async fn add_artifact_here(
        &self,
        token: &AttemptToken,
        name: &str,
        hash: BlobHash,
    ) -> Result<(), ServiceError> {
        self.fetch_blobs(&[hash], &[]).await?;
        let content = self.blob_store().path(&hash);
        let executor = &self.inner.executor;
        let added = executor.add_artifact(token, name.to_owned(), content).await;
        added.map_err(|error| {
            let (kind, code) = match error {
                executor::Error::HasEnded { .. } | executor::Error::UnknownAttempt { .. } => {
                    (ErrorKind::Conflict, "not-running")
                }
                executor::Error::Artifact { .. } => (ErrorKind::Invalid, "bad-artifact"),
                _ => (ErrorKind::Internal, "artifact"),
            };
            ServiceError::new(kind, code, error.to_string())
        })
    }
}

/// Longest caption.
const MAX_CAPTION_BYTES: usize = 4 << 10;

fn about_name(name: &str) -> String {
    format!("{name}{ARTIFACT_ABOUT}")
}

/// None if nothing is said.
fn encode_about(about: &ArtifactAbout) -> Result<Option<Vec<u8>>, ServiceError> {
    if *about == ArtifactAbout::default() {
        return Ok(None);
    }
    let is_known = about
        .holds
        .as_ref()
        .is_none_or(|kind| KINDS.contains(&kind.as_str()));
    if !is_known || about.caption.len() > MAX_CAPTION_BYTES {
        let message = format!(
            "an artifact is one of {}, and its caption has at most {MAX_CAPTION_BYTES} bytes",
            KINDS.join(", ")
        );
        return Err(ServiceError::new(
            ErrorKind::Invalid,
            "bad-artifact",
            message,
        ));
    }
    let encoded = serde_json::to_vec(about);
    let encoded = encoded
        .map_err(|error| ServiceError::new(ErrorKind::Internal, "artifact", error.to_string()))?;
    Ok(Some(encoded))
}

impl Handle {
    /// Puts what is said of artifacts to them, and takes the files that say it out of the list.
    pub(crate) async fn describe_artifacts(&self, entries: &mut Vec<OutputView>) {
        let is_about = |entry: &OutputView| {
            entry.path.starts_with("artifacts/") && entry.path.ends_with(ARTIFACT_ABOUT)
        };
        let (about, mut rest): (Vec<_>, Vec<_>) = entries.drain(..).partition(is_about);
        let hashes: Vec<BlobHash> = about
            .iter()
            .filter_map(|one| one.hash.parse().ok())
            .collect(); // always a hash
        if let Err(error) = self.fetch_blobs(&hashes, &[]).await {
            tracing::debug!(%error, "what is said of artifacts is not here");
        }
        for one in about {
            let place = rest.iter().position(|entry| {
                entry.rank == one.rank
                    && one.path.strip_suffix(ARTIFACT_ABOUT) == Some(entry.path.as_str())
            });
            let read = async {
                let hash: BlobHash = one.hash.parse().ok()?;
                let bytes = self
                    .inner
                    .blobs
                    .get_bytes(&hash, MAX_ABOUT_BYTES)
                    .await
                    .ok()??;
                let bytes = Some(bytes).filter(|bytes| is_artifact_about(bytes))?;
                serde_json::from_slice::<ArtifactAbout>(&bytes).ok()
            };
            let said = read.await;
            let Some((at, said)) = place.zip(said) else {
                rest.push(one); // A file of that name that somebody made: an ordinary one.
                continue;
            };
            let entry = &mut rest[at];
            entry.holds = said
                .holds
                .unwrap_or_else(|| std::mem::take(&mut entry.holds));
            (entry.step, entry.caption) = (said.step, said.caption);
        }
        *entries = rest;
    }
}

fn check_name(name: &str) -> Result<(), ServiceError> {
    validate_tree_path(name).map_err(|_error| {
        let message = format!("{name:?} is not a valid name for an artifact");
        let error = ServiceError::new(ErrorKind::Invalid, "bad-name", message);
        error.hint("write a path such as plots/loss.png, without `.` and `..`")
    })
}

fn accepted(token: &AttemptToken, name: &str, (hash, bytes): (BlobHash, u64)) -> ArtifactAccepted {
    ArtifactAccepted {
        experiment: token.experiment.to_string(),
        attempt: token.attempt,
        path: format!("artifacts/{name}"),
        bytes,
        hash: hash.to_string(),
    }
}
