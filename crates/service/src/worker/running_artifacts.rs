//! Artifacts and outputs of attempts that still run: stored as they come, so that people can look at them, and none goes with
//! its machine.
//!
//! Small artifacts are stored at once. Large ones and outputs are stored when nobody writes to them any more, and the more
//! that was, the longer is the rest after it (`settled`). One list names all of them.

mod settled;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use executor::{CheckpointLook, FileStamp, LeftEntry, LeftKind, Phase};
use state_machine::{Command, KeepArtifacts};
use tokio::sync::{Mutex, watch};
use tokio::time::{MissedTickBehavior, interval, sleep, timeout};
use tokio_util::sync::CancellationToken;
use types::codec::Requires;
use types::{AttemptToken, BlobHash, NodeId};

use self::settled::Settled;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock};
use crate::records::outputs::{file_of, hashes_of};
use crate::rpc::peer_message::BulkMessage;
use crate::storage::copies::names::place_so_far;

/// Between two looks.
const LOOK: Duration = Duration::from_secs(2);
/// After some were kept, and for each time so much longer: programs make new ones with each step, and what they replace stays on
/// two disks for a day.
const REST: Duration = Duration::from_secs(10);
/// Longest time for the first copies.
const FIRST: Duration = Duration::from_mins(10);
/// Longest rest after small ones.
const LONG_REST: Duration = Duration::from_secs(60);
/// Larger artifacts, as models, take their time: a job that leaves one with each epoch would fill the disks.
const SMALL_BYTES: u64 = 8 << 20;
/// How long a backup waits for the artifacts of one rank.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(60);
/// The error code of a node that does not have the attempt.
pub(crate) const UNKNOWN_ATTEMPT: &str = "unknown-attempt";

/// What stores the files of one attempt. A backup uses it too, between the regular turns.
#[derive(Debug)]
pub(super) struct Follower {
    kept: Mutex<Kept>,
    settled: watch::Receiver<Arc<Settled>>,
}

/// What there was of an attempt when it was kept last.
#[derive(Debug, Default)]
struct Kept {
    /// Of small artifacts.
    stamps: Vec<FileStamp>,
    /// Of each of them that could be stored, by its path.
    names: BTreeMap<String, (BlobHash, u64)>,
    /// What else is in the list.
    settled: Arc<Settled>,
}

impl Handle {
    /// Looks after the artifacts and outputs of this node's attempts until cancelled.
    pub async fn keep_artifacts(self, cancel: CancellationToken) {
        let mut looks = interval(LOOK);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut followed = BTreeSet::new();
        loop {
            tokio::select! {
                () = cancel.cancelled() => return,
                _ = looks.tick() => {}
            }
            let running = self.executor().running();
            let running = running.iter().filter(|one| one.phase == Phase::Running);
            let running: BTreeSet<_> = running.map(|one| one.token).collect();
            for token in running.difference(&followed) {
                let (handle, token, cancel) = (self.clone(), *token, cancel.clone());
                tokio::spawn(async move {
                    tokio::select! {
                        () = cancel.cancelled() => {}
                        () = handle.follow_attempt(&token) => {}
                    }
                });
            }
            followed = running;
        }
    }

    /// Until the attempt ends: then all that it left is kept.
    async fn follow_attempt(&self, token: &AttemptToken) {
        let (tell, settled) = watch::channel(Arc::default());
        let (mut known, kept) = (BTreeSet::new(), Mutex::default());
        // Before the first list: after a restart of this node that is to name all that the last one named. What takes longer comes
        // later.
        let first = self.keep_settled(token, &mut known, &tell);
        if let Ok(Err(error)) = timeout(FIRST, first).await {
            tracing::warn!(%token, %error, "outputs are on this node only");
        }
        let follower = Arc::new(Follower { kept, settled });
        lock(&self.inner.worker.followers).insert(*token, Arc::clone(&follower));
        tokio::select! {
            () = self.follow_artifacts(token, &follower) => {}
            () = self.follow_settled(token, &mut known, &tell) => {}
        }
        lock(&self.inner.worker.followers).remove(token);
    }

    /// Has `node` store the small artifacts of its attempt now. The error names what is still only on that node.
    pub(crate) async fn keep_artifacts_on(
        &self,
        node: &NodeId,
        token: &AttemptToken,
    ) -> Result<(), ServiceError> {
        if node == self.node_id() {
            return self.answer_keep_artifacts(token).await;
        }
        let message = BulkMessage::KeepArtifacts(Requires, *token);
        self.ask_bulk(node, &message, BACKUP_TIMEOUT)
            .await
            .map(drop)
    }

    pub(crate) async fn answer_keep_artifacts(
        &self,
        token: &AttemptToken,
    ) -> Result<(), ServiceError> {
        let incomplete =
            |message: String| ServiceError::new(ErrorKind::Unavailable, "artifacts", message);
        let entries = self.look_at_artifacts(token).await?.left.entries;
        if entries.is_empty() {
            return Ok(());
        }
        let follower = || lock(&self.inner.worker.followers).get(token).cloned();
        // An attempt that has just started gets one at the next look.
        if follower().is_none() {
            sleep(LOOK * 2).await;
        }
        let follower =
            follower().ok_or_else(|| incomplete("its node is still storing them".to_owned()))?;
        self.keep_so_far(token, &follower).await?;

        let settled = Arc::clone(&follower.settled.borrow());
        let is_missing =
            |entry: &LeftEntry| is_large(entry) && !settled.entries.contains_key(&entry.path);
        match entries.into_iter().find(is_missing) {
            Some(entry) => Err(incomplete(format!(
                "{} is large, and not replicated yet",
                entry.path
            ))),
            None => Ok(()),
        }
    }

    async fn follow_artifacts(&self, token: &AttemptToken, follower: &Follower) {
        let mut rest = Duration::ZERO;
        loop {
            let looked = self.keep_so_far(token, follower).await;
            if !self.still_runs(token) {
                return;
            }
            let pause = match looked {
                Ok(false) => LOOK,
                Ok(true) => {
                    rest = (rest + REST).min(LONG_REST);
                    rest
                }
                Err(error) => {
                    tracing::warn!(%token, %error, "new artifacts are on this node only");
                    LONG_REST
                }
            };
            sleep(pause).await;
        }
    }

    fn still_runs(&self, token: &AttemptToken) -> bool {
        let running = self.executor().running();
        let mut running = running.iter();
        running.any(|one| one.token == *token && one.phase == Phase::Running)
    }

    /// Lists all that is kept, with small artifacts as they are now, if anything is new; whether small artifacts were.
    async fn keep_so_far(
        &self,
        token: &AttemptToken,
        follower: &Follower,
    ) -> Result<bool, ServiceError> {
        let mut kept = follower.kept.lock().await;
        let settled = Arc::clone(&follower.settled.borrow());
        let mut found = self.look_at_artifacts(token).await?;
        found.stamps.retain(|stamp| stamp.bytes <= SMALL_BYTES);
        let are_new = found.stamps != kept.stamps;
        if !are_new && settled == kept.settled {
            return Ok(false);
        }
        let (large, small): (Vec<_>, Vec<_>) = found.left.entries.into_iter().partition(is_large);
        found.left.entries = small;
        let later = large.into_iter().map(|entry| entry.path);
        let later = later.filter(|path| !settled.entries.contains_key(path));
        let later = later.map(|path| format!("{path} (large: not kept yet)"));
        found.left.left_out.extend(later);
        found.left.left_out.extend_from_slice(&settled.left_out);
        let same = kept.stamps.iter().filter(|old| found.stamps.contains(old));
        let known = same.filter_map(|old| Some((old.path.clone(), *kept.names.get(&old.path)?)));
        let (small, left_out) = self.store_left(token, found.left, known.collect()).await;
        let names = small
            .iter()
            .filter_map(|entry| Some((entry.path.clone(), file_of(entry)?)));
        let names = names.collect();
        let mut hashes = hashes_of(&small);
        let mut entries = settled.entries.clone();
        entries.extend(small.into_iter().map(|entry| (entry.path.clone(), entry)));
        let listed = self.list_left(entries.into_values().collect(), left_out);
        let listed = listed.await?;
        hashes.push(listed.tree);
        self.copy_so_far(token, &hashes).await;
        let command = Command::KeepArtifacts(Box::new(KeepArtifacts {
            token: *token,
            node: self.node_id().clone(),
            kept: listed,
        }));
        self.propose_as_node(command).await?;
        *kept = Kept {
            stamps: found.stamps,
            names,
            settled,
        };
        Ok(are_new)
    }

    async fn look_at_artifacts(
        &self,
        token: &AttemptToken,
    ) -> Result<CheckpointLook, ServiceError> {
        let found = self.executor().artifacts_of(token).await;
        found.map_err(|error| failed(&error))
    }

    /// Copies what is stored of an attempt that still runs to a storage node: the same each time, so that the list and all that
    /// it names are found together when this machine is lost.
    async fn copy_so_far(&self, token: &AttemptToken, hashes: &[BlobHash]) {
        let place = place_so_far(token, self.node_id());
        if let Err(error) = self.copy_to_storage(&place, hashes).await {
            tracing::warn!(%token, %error, "its outputs so far have only one copy");
        }
    }
}

fn is_large(entry: &LeftEntry) -> bool {
    matches!(entry.kind, LeftKind::File { bytes, .. } if bytes > SMALL_BYTES)
}

fn failed(error: &executor::Error) -> ServiceError {
    let is_unknown = matches!(error, executor::Error::UnknownAttempt { .. });
    let code = if is_unknown {
        UNKNOWN_ATTEMPT
    } else {
        "artifacts"
    };
    ServiceError::new(ErrorKind::Internal, code, error.to_string())
}
