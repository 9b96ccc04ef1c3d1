//! Sends requests to other nodes on the control and bulk planes.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use types::{DurationMs, NodeId, Timestamp, codec};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, view_now};
use crate::rpc::peer_message::{BulkMessage, BulkReply, PeerMessage, PeerReply};

/// Largest control-plane answer: a long list of experiments.
const MAX_PEER_REPLY_BYTES: usize = 8 << 20;
/// Largest bulk-plane message: a few seconds of a full console.
pub(crate) const MAX_BULK_BYTES: usize = 16 << 20;

/// How long a refusal by a member counts: some rounds of looking for a leader.
const REFUSAL_COUNTS: DurationMs = DurationMs::from_secs(15);

impl Handle {
    /// Asks a peer on the control plane.
    ///
    /// # Errors
    /// It does not answer in time, or not understandably.
    pub async fn ask(
        &self,
        to: &NodeId,
        message: &PeerMessage,
        deadline: Duration,
    ) -> Result<PeerReply, ServiceError> {
        let bytes = Bytes::from(codec::encode(message));
        let answer = self.rpc(to, bytes, deadline).await;
        let answer = answer.map_err(|error| {
            if matches!(error, network::CallError::Refused { .. }) {
                self.note_refused();
            }
            ServiceError::new(ErrorKind::Unavailable, "unreachable", error.to_string())
                .hint(format!("is muster running on {}?", to.short()))
        })?;
        codec::decode(&answer, MAX_PEER_REPLY_BYTES).map_err(|error| {
            ServiceError::new(
                ErrorKind::Internal,
                "bad-answer",
                format!("{to} answered something unreadable: {error}"),
            )
        })
    }

    /// Asks a peer on the bulk plane.
    ///
    /// # Errors
    /// It does not answer in time, or not understandably, or cannot do it.
    pub async fn ask_bulk(
        &self,
        to: &NodeId,
        message: &BulkMessage,
        deadline: Duration,
    ) -> Result<BulkReply, ServiceError> {
        let bytes = Bytes::from(codec::encode(message));
        let end = tokio::time::Instant::now() + deadline;
        let answer = match tokio::time::timeout_at(end, self.connect_bulk(to)).await {
            Ok(Err(error)) => Err(error),
            // After a timeout the call reports its own.
            Ok(Ok(())) | Err(_) => {
                let left = end.saturating_duration_since(tokio::time::Instant::now());
                self.inner.network.bulk_call(to, bytes, left).await
            }
        };
        let answer = answer.map_err(|error| {
            ServiceError::new(ErrorKind::Unavailable, "unreachable", error.to_string())
        })?;
        match codec::decode(&answer, MAX_BULK_BYTES) {
            Ok(BulkReply::Failed(why)) => {
                Err(ServiceError::new(ErrorKind::Conflict, "peer-failed", why))
            }
            Ok(reply) => Ok(reply),
            Err(error) => Err(ServiceError::new(
                ErrorKind::Internal,
                "bad-answer",
                error.to_string(),
            )),
        }
    }

    pub(crate) fn note_refused(&self) {
        self.inner
            .rpc
            .refused_at
            .store(view_now().0, Ordering::Relaxed);
    }

    /// Whether a member has lately said that it does not know this node: it may have been taken out.
    #[must_use]
    pub fn was_refused_lately(&self) -> bool {
        let at = self.inner.rpc.refused_at.load(Ordering::Relaxed);
        at > 0 && view_now().since(Timestamp(at)) < REFUSAL_COUNTS
    }
}
