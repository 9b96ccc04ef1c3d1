//! Erases an experiment from every node (decision 024).

mod plan;

use std::time::Duration;

use ::tracking::Id;
use api::ErasureView;
use futures::future::join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use state_machine::{Command, ConfirmErasure, Erasure};
use tokio_util::sync::CancellationToken;
use types::codec::{self, Requires};
use types::{AttemptToken, Author, BlobHash, DurationMs, NodeId, Role};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{BulkMessage, BulkReply};
use crate::rpc::tracking::{TrackingReply, TrackingRequest};
use crate::storage::blobs::{MAX_TREE_BYTES, blob_error, blocking};
use crate::views::experiment::{node_ref, with_names};

/// How often the leader retries nodes that have not confirmed an erasure.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Time for a node to erase.
const NODE_TIMEOUT: Duration = Duration::from_mins(5);
/// How long the command waits for nodes before it reports them as pending.
const REPORT_TIMEOUT: Duration = Duration::from_secs(20);
/// After this time, the same content may have been submitted again.
const FRESH: DurationMs = DurationMs::from_secs(60);
/// Blobs that are deleted from object storage at once.
const CONCURRENT_DELETES: usize = 8;

impl Handle {
    /// Erases an experiment, or reports the progress of its erasure.
    ///
    /// # Errors
    /// The caller is no administrator, the experiment is unknown or live, or there is no quorum.
    pub async fn erase(
        &self,
        caller: &Caller,
        experiment: &str,
        reason: String,
    ) -> Result<ErasureView, ServiceError> {
        let experiment = experiment.to_owned();
        match self
            .ask_tracking(caller, TrackingRequest::Erase { experiment, reason })
            .await?
        {
            TrackingReply::Erased(view) => Ok(view),
            other => Err(other.unexpected()),
        }
    }

    /// Whether this replica knows of an erasure that covers the experiment with this id.
    #[must_use]
    pub fn is_erased(&self, id: &str) -> bool {
        let state = self.inner.consensus.state();
        id.parse().is_ok_and(|id: Id| {
            state
                .erasures()
                .any(|(_, erasure)| erasure.ids.contains(&id))
        })
    }

    /// Whether an attempt that the cluster has given up belongs to an erased job, so that its node must store nothing of it.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub async fn is_of_erased_job(&self, token: &AttemptToken) -> Result<bool, ServiceError> {
        let is_wanted = (self.wanted().borrow().iter())
            .any(|(set, _)| set.attempts.iter().any(|one| one.token == *token));
        if is_wanted {
            return Ok(false);
        }
        let (caller, id) = (Caller::node(Role::Viewer), token.experiment.to_string());
        match Box::pin(self.record(&caller, &id, ReadOptions::default())).await {
            Err(error) if error.kind == ErrorKind::Unavailable => Err(error),
            found => Ok(found.is_err_and(|error| error.code == "erased")),
        }
    }

    pub(crate) async fn execute_erase(
        &self,
        author: &Author,
        text: String,
        reason: String,
    ) -> Result<ErasureView, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        self.require_tracking()?;
        // Planning reads the whole history, and continues if the client gives up.
        let (handle, author) = (self.clone(), author.clone());
        let committed =
            tokio::spawn(async move { handle.commit_erasure(&author, &text, reason).await });
        let (id, mut not_reached) = committed.await.map_err(|error| failed(&error))??;
        let handle = self.clone();
        let round = tokio::spawn(async move { handle.erase_on_nodes().await });
        let failures = tokio::time::timeout(REPORT_TIMEOUT, round)
            .await
            .into_iter()
            .flatten()
            .next()
            .unwrap_or_default();
        let state = self.inner.consensus.state();
        let erasure = state
            .erasure(id)
            .ok_or_else(|| failed(&"the erasure is not in the state"))?;
        let pending = erasure.pending.iter().map(|node| {
            let why = failures
                .iter()
                .find(|(failed, _)| failed == node)
                .map_or("in progress", |(_, why)| why);
            format!("{}: {why}", node_ref(&state, node).name)
        });
        if erasure.shared > 0 && !not_reached.iter().any(|line| line.starts_with("content")) {
            not_reached.push(format!(
                "{} files or lists that other experiments or data sets also contain",
                erasure.shared
            ));
        }
        not_reached.extend(NEVER_REACHED.map(str::to_owned));
        Ok(ErasureView {
            experiment: id.to_string(),
            by: with_names(&state, &erasure.word.by),
            at: erasure.word.at.0,
            pending: pending.collect(),
            related: erasure
                .ids
                .iter()
                .filter(|other| **other != id)
                .map(ToString::to_string)
                .collect(),
            not_reached,
        })
    }

    /// Completes erasures and purges on nodes that were unreachable, until cancelled.
    pub async fn keep_erasing(self, cancel: CancellationToken) {
        let work = async {
            loop {
                tokio::time::sleep(RETRY_INTERVAL).await;
                self.send_releases().await;
                if self.is_leader() {
                    self.erase_on_nodes().await;
                }
            }
        };
        cancel.run_until_cancelled(work).await;
    }

    /// Asks every pending node once, and returns those that failed.
    async fn erase_on_nodes(&self) -> Vec<(NodeId, String)> {
        let _one_round = self.inner.admin.erasing.lock().await;
        let state = self.inner.consensus.state();
        let mut failures: Vec<(NodeId, String)> = Vec::new();
        for (id, erasure) in state.erasures() {
            let nodes = erasure
                .pending
                .iter()
                .filter(|node| failures.iter().all(|(failed, _)| failed != *node));
            let asked: Vec<_> = nodes
                .map(|node| self.erase_on(node.clone(), *id, erasure))
                .collect();
            failures.extend(join_all(asked).await.into_iter().filter_map(Result::err));
        }
        failures
    }

    async fn erase_on(
        &self,
        node: NodeId,
        experiment: Id,
        erasure: &Erasure,
    ) -> Result<(), (NodeId, String)> {
        let erased = async {
            let is_late = self.cluster_time().since(erasure.word.at) > FRESH;
            if node == *self.node_id() {
                self.answer_erase(erasure, is_late).await?;
            } else if self.inner.consensus.state().node(&node).is_some() {
                // Fails fast for a node that is down, so that the command need not wait for it.
                drop(self.bulk_stream(&node).await?);
                self.ask_bulk(
                    &node,
                    &BulkMessage::Erase(Requires, erasure.clone(), is_late),
                    NODE_TIMEOUT,
                )
                .await?;
            }
            let confirm = ConfirmErasure {
                level: Requires,
                experiment,
                node: node.clone(),
            };
            self.propose_as_node(Command::ConfirmErasure(confirm))
                .await
                .map(drop)
        };
        erased.await.map_err(|error| (node.clone(), error.message))
    }

    /// Erases from this node's disk and from its object storage.
    pub(crate) async fn answer_erase(
        &self,
        erasure: &Erasure,
        is_late: bool,
    ) -> Result<BulkReply, ServiceError> {
        if self.is_replica() {
            self.inner
                .consensus
                .erase(erasure)
                .await
                .map_err(|error| failed(&error))?;
            self.with_index(|index, _| index.vacuum()).await?;
        } else if self.inner.consensus.state().cluster().is_some() {
            let message = "it still has the files of a former replica: promote it again, or remove it and wipe its data directory";
            return Err(failed(&message));
        }
        for id in &erasure.ids {
            self.discard_journal(*id).await?;
        }
        let mirrored = self
            .inner
            .mirror
            .attempts()
            .await
            .map_err(|error| failed(&error))?;
        for token in mirrored
            .into_iter()
            .filter(|token| erasure.ids.contains(&token.experiment))
        {
            self.inner
                .mirror
                .remove(token)
                .await
                .map_err(|error| failed(&error))?;
        }
        self.inner.blobs.exempt_from_reserve(erasure.manifest);
        self.fetch_blobs(&[erasure.manifest], &[]).await?;
        let manifest = self
            .inner
            .blobs
            .get_bytes(&erasure.manifest, MAX_TREE_BYTES)
            .await;
        let manifest = manifest
            .map_err(|error| blob_error(&error))?
            .unwrap_or_default();
        let mut hashes: Vec<BlobHash> =
            codec::decode(&manifest, codec::MAX_MESSAGE_BYTES).map_err(|error| failed(&error))?;
        if is_late {
            let kept = self.kept_blobs().await?;
            hashes.retain(|hash| !kept.contains(hash));
        }
        let (blobs, local) = (self.inner.blobs.clone(), hashes.clone());
        blocking(move || local.iter().try_for_each(|hash| blobs.erase(hash)))
            .await?
            .map_err(|error| blob_error(&error))?;
        self.forget_copies();
        if let Some(far) = self
            .inner
            .config
            .far_store
            .as_ref()
            .filter(|_| !is_late || self.is_leader())
        {
            let deletes = futures::stream::iter(hashes)
                .map(|hash| async move { far.handle.delete(&hash).await });
            deletes
                .buffer_unordered(CONCURRENT_DELETES)
                .try_collect::<()>()
                .await
                .map_err(|error| failed(&error))?;
        }
        Ok(BulkReply::Done)
    }
}

const NEVER_REACHED: [&str; 5] = [
    "the audit log, which keeps its id, the name it was submitted with, its sweep's definition, who changed it and how it ended",
    "the names of its project and registered models, the commands of `muster exec`, and the parameters that reruns and clones copied",
    "backups, downloads, older versions in a versioned bucket, and the disks of removed nodes",
    "superseded checkpoints, intermediate outputs, and what a disconnected node stored of it, which garbage collection deletes within 25 hours",
    "cached environments, files that the job wrote to mounts or to its persistent cache, and files that a client stored outside muster",
];

fn failed(error: &impl std::fmt::Display) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "erase", error.to_string())
}
