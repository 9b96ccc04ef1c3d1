//! Records of attempts between nodes: live tails, mirrors, sealed segments (flow 4).

use std::time::Duration;

use bytes::Bytes;
use membership::Health;
use state_machine::Attempt;
use tokio::time::Instant;
use types::{AttemptToken, NodeId, Role, SegmentRef};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, view_now};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::{Caller, CallerProof};
use crate::rpc::peer_message::{BulkMessage, BulkReply};

/// Bytes of frames in one answer.
const TAIL_CHUNK: usize = 1 << 20;
/// Wait before an empty mirror is looked at again: mirrors grow each second.
const MIRROR_WAIT_MS: u64 = 250;
/// Time for a peer to answer beyond the wait it was allowed.
const TAIL_PATIENCE: Duration = Duration::from_secs(3);
/// Between two looks whether a mirror is still well.
const HEALTH_LOOK: Duration = Duration::from_millis(100);
/// Time for a mirror to seal what it kept, while the experiment waits for its next attempt: without its answer the output is
/// lost, and a busy disk may take seconds.
const SEAL_PATIENCE: Duration = Duration::from_secs(10);
/// The same for a mirror once it is suspect, so that the loss of a machine and of its mirror at one time costs no more: with
/// the short lease, which ends 5.2 s after the last grant, it is placed again within 7 s.
const SUSPECT_SEAL_PATIENCE: Duration = Duration::from_millis(500);

/// Longest wait for news that a peer may ask for.
const MAX_TAIL_WAIT_MS: u64 = 20_000;

/// Part of the records of an active attempt.
pub(crate) struct Tail {
    pub(crate) frames: Bytes,
    /// Nothing will follow.
    pub(crate) has_ended: bool,
    /// Why its own node did not answer, if the frames are from the mirror.
    pub(crate) owner_error: Option<ServiceError>,
}

impl Handle {
    /// Frames of a rank that runs here or, if `is_copy`, is mirrored here: a node may run one and keep the copy of another.
    pub(crate) async fn local_tail(
        &self,
        (token, rank, is_copy): (AttemptToken, u32, bool),
        from_sequence: u64,
        wait_ms: u64,
    ) -> Result<BulkReply, String> {
        let wait_ms = wait_ms.min(MAX_TAIL_WAIT_MS);
        if is_copy {
            let mirror = &self.inner.mirror;
            let read = mirror.read(token, from_sequence, TAIL_CHUNK).await;
            let read = read.map_err(|error| error.to_string())?;
            if read.frames.is_empty() && !read.ended {
                // Nobody tells when a mirror grows.
                tokio::time::sleep(Duration::from_millis(wait_ms.min(MIRROR_WAIT_MS))).await;
            }
            return Ok(BulkReply::Tail {
                frames: read.frames,
                next_sequence: read.next_sequence,
                ended: read.ended,
            });
        }
        let nothing = BulkReply::Tail {
            frames: Bytes::new(),
            next_sequence: from_sequence,
            ended: false,
        };
        let executor = &self.inner.executor;
        // It may be on its way, or already released.
        let timeout = Duration::from_millis(wait_ms.min(MIRROR_WAIT_MS));
        if tokio::time::timeout(timeout, executor.accepted(&token, rank))
            .await
            .is_err()
        {
            return Ok(nothing);
        }
        let mut changed = executor
            .tail_changed(&token)
            .map_err(|error| error.to_string())?;
        let deadline = Instant::now() + Duration::from_millis(wait_ms);
        loop {
            changed.mark_unchanged();
            let read = executor
                .read_tail(&token, from_sequence, TAIL_CHUNK)
                .await
                .map_err(|error| error.to_string())?;
            if !read.frames.is_empty() || read.ended {
                return Ok(BulkReply::Tail {
                    frames: read.frames,
                    next_sequence: read.next_sequence,
                    ended: read.ended,
                });
            }
            match tokio::time::timeout_at(deadline, changed.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) | Err(_) => return Ok(nothing),
            }
        }
    }

    /// Whether an answer with these frames had all that was there: a longer one is cut.
    pub(crate) fn had_all(frames: &[u8]) -> bool {
        // Whole records only, so that a full answer may be a little shorter.
        frames.len() < TAIL_CHUNK / 2
    }

    /// Frames of a rank of an active attempt from its owner, or from its mirror when the owner does not answer.
    pub(crate) async fn tail(
        &self,
        (attempt, rank): (&Attempt, u32),
        from_sequence: u64,
        wait_ms: u64,
    ) -> Result<Tail, ServiceError> {
        let owner = attempt.rank(rank).map(|rank| &rank.placement.node);
        let mut last = ServiceError::new(
            ErrorKind::Unavailable,
            "no-tail",
            "no reachable node has the log",
        );
        for node in owner.into_iter().chain(attempt.mirror_of(rank)) {
            let message = BulkMessage::Tail {
                token: attempt.token,
                rank,
                is_copy: Some(node) != owner,
                from_sequence,
                wait_ms,
            };
            let reply = if node == self.node_id() {
                self.local_tail(
                    (attempt.token, rank, Some(node) != owner),
                    from_sequence,
                    wait_ms,
                )
                .await
                .map_err(|why| ServiceError::new(ErrorKind::Conflict, "peer-failed", why))
            } else {
                self.ask_bulk(
                    node,
                    &message,
                    Duration::from_millis(wait_ms) + TAIL_PATIENCE,
                )
                .await
            };
            match reply {
                Ok(BulkReply::Tail { frames, ended, .. }) => {
                    // A mirror also ends when it is sealed because the owner is lost. An owner that answers has released the attempt.
                    let may_lag = !ended || last.kind == ErrorKind::Unavailable;
                    let owner_error = (Some(node) != owner && may_lag).then_some(last);
                    return Ok(Tail {
                        frames,
                        has_ended: ended,
                        owner_error,
                    });
                }
                Ok(_) => {}
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Has the mirror of a lost rank seal what it kept; empty when there is none or it does not answer.
    pub async fn seal_mirror_of(&self, attempt: &Attempt, rank: u32) -> Vec<SegmentRef> {
        let Some(mirror) = attempt.mirror_of(rank) else {
            return Vec::new();
        };
        let token = attempt.token;
        let sealed = if mirror == self.node_id() {
            self.seal_mirror_here(&token).await
        } else {
            let message = BulkMessage::SealMirror { token };
            let answer = tokio::select! {
                answer = self.ask_bulk(mirror, &message, SEAL_PATIENCE) => answer,
                () = self.while_well(mirror) => Err(ServiceError::new(
                    ErrorKind::Unavailable,
                    "mirror-suspect",
                    "it is suspect and does not answer",
                )),
            };
            match answer {
                Ok(BulkReply::Sealed(segments)) => Ok(segments),
                Ok(_) => Ok(Vec::new()),
                Err(error) => Err(error),
            }
        };
        sealed.unwrap_or_else(|error| {
            tracing::warn!(%token, %error, "the mirror of a lost attempt could not seal its records");
            Vec::new()
        })
    }

    /// Returns when a member has been suspect for [`SUSPECT_SEAL_PATIENCE`].
    async fn while_well(&self, node: &NodeId) {
        let mut suspect_since = None;
        while suspect_since.is_none_or(|at: Instant| at.elapsed() < SUSPECT_SEAL_PATIENCE) {
            let is_well = self.lock_view().health(node, view_now()) == Health::Live;
            suspect_since = match is_well {
                true => None,
                false => suspect_since.or_else(|| Some(Instant::now())),
            };
            tokio::time::sleep(HEALTH_LOOK).await;
        }
    }

    pub(crate) async fn seal_mirror_here(
        &self,
        token: &AttemptToken,
    ) -> Result<Vec<SegmentRef>, ServiceError> {
        let internal = |error: String| ServiceError::new(ErrorKind::Internal, "mirror", error);
        let sealed = self
            .inner
            .mirror
            .seal(*token)
            .await
            .map_err(|error| internal(error.to_string()))?;
        let mut segments = Vec::new();
        for segment in sealed {
            let stored = self
                .inner
                .blobs
                .put_file(&segment.path)
                .await
                .map_err(|error| internal(error.to_string()))?;
            let copies = vec![self.node_id().clone()];
            segments.push(SegmentRef {
                rank: 0, // Who names them says which.
                hash: stored.0,
                summary: segment.summary,
                copies,
            });
        }
        Ok(segments)
    }

    /// Forgets the mirrored tails of attempts that are over: their records are blobs by then.
    ///
    /// # Errors
    /// The mirror's directory cannot be read.
    pub async fn clean_mirrors(&self) -> Result<(), ServiceError> {
        let internal = |error: executor::Error| {
            ServiceError::new(ErrorKind::Internal, "mirror", error.to_string())
        };
        let caller = Caller {
            user: "node".to_owned(),
            role: Role::Viewer,
            proof: CallerProof::Socket,
        };
        for token in self.inner.mirror.attempts().await.map_err(internal)? {
            let Ok(experiment) = self
                .record(
                    &caller,
                    &token.experiment.to_string(),
                    ReadOptions::default(),
                )
                .await
            else {
                continue; // No majority now, or in the archive of another incarnation: looked at again.
            };
            let attempt = experiment
                .attempts
                .iter()
                .find(|attempt| attempt.token == token);
            if attempt.is_none_or(|attempt| attempt.end.is_some()) {
                self.inner.mirror.remove(token).await.map_err(internal)?;
            }
        }
        Ok(())
    }

    /// Stores a sealed segment of this node as a blob here and on a storage node.
    ///
    /// # Errors
    /// It cannot be stored here; a missing second copy is only logged by the caller's ledger.
    pub async fn store_segment(
        &self,
        sealed: &executor::SealedSegment,
        rank: u32,
    ) -> Result<SegmentRef, ServiceError> {
        let internal = |error: String| ServiceError::new(ErrorKind::Internal, "segment", error);
        let (hash, _) = self
            .inner
            .blobs
            .put_file(&sealed.path)
            .await
            .map_err(|error| internal(error.to_string()))?;
        let mut copies = match self.copy_to_storage(&hash, &[hash]).await {
            Ok(copies) => copies,
            Err(error) => {
                tracing::warn!(blob = %hash, %error, "segment has one copy only");
                Vec::new()
            }
        };
        if !copies.contains(self.node_id()) {
            copies.push(self.node_id().clone());
        }
        Ok(SegmentRef {
            rank,
            hash,
            summary: sealed.summary.clone(),
            copies,
        })
    }
}
