//! Messages between replicas. Frozen: variants are appended, never changed.

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::{Deserialize, Serialize};
use types::{LogIndex, NodeId, codec};

use crate::raft_types::{RaftLogId, RaftVote, Types};

/// Bytes of a snapshot or archive in one message: two or three frames of patience on a 100 Mbit/s
/// line, and small beside the node's 40 MiB.
pub(crate) const CHUNK_BYTES: u64 = 1 << 20;

/// What one replica asks another.
#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(Candidacy),
    PreVote(Candidacy),
    TransferLeader(TransferLeaderRequest<Types>),
    ReadIndex,
    /// A snapshot of so many bytes follows in chunks.
    BeginSnapshot {
        vote: RaftVote,
        length: u64,
    },
    SnapshotChunk {
        session: u64,
        offset: u64,
        bytes: Bytes,
    },
    /// All chunks are sent; BLAKE3 of the whole.
    FinishSnapshot {
        session: u64,
        vote: RaftVote,
        checksum: [u8; 32],
    },
    /// A piece of an archive file's stored form.
    Archive {
        name: String,
        offset: u64,
    },
    /// How well it could lead.
    Fitness,
    /// The hash of its state after this entry.
    StateHash {
        index: u64,
    },
    /// The leader of `vote` has heard from this replica that it has entries up to `acknowledged`, and now it has not.
    Reverted {
        vote: RaftVote,
        acknowledged: u64,
    },
}

/// The answer.
#[derive(Serialize, Deserialize)]
pub(crate) enum Response {
    Append(AppendResponse),
    Vote(VoteResponse<Types>),
    TransferLeader(TransferLeaderResponse<Types>),
    ReadIndex(LogIndex),
    NotLeader {
        leader: Option<NodeId>,
    },
    SnapshotSession(u64),
    ChunkStored,
    SnapshotInstalled(SnapshotResponse<Types>),
    /// A piece and the length of the whole; `None`: no such archive here.
    Archive(Option<(Bytes, u64)>),
    /// Not done, and why.
    Failed(String),
    Fitness {
        roomy: bool,
        sync_micros: u64,
    },
    /// `None`: not known (yet, or any more).
    StateHash(Option<[u8; 32]>),
    /// The replica has looked at its log and stops.
    Stopping,
}

/// A vote request as every release sends it. openraft's own [`VoteRequest`] has another layout.
#[derive(Serialize, Deserialize)]
pub(crate) struct Candidacy {
    pub(crate) vote: RaftVote,
    last_log_id: Option<RaftLogId>,
    /// The leader asked the candidate to take over.
    is_transfer: bool,
}

impl From<VoteRequest<Types>> for Candidacy {
    fn from(request: VoteRequest<Types>) -> Self {
        Self {
            vote: request.vote,
            last_log_id: request.last_log_id,
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl Candidacy {
    /// The request for a voter whose current vote is `own`.
    ///
    /// A transfer overrides the lease of the leader that asked for it, and of no other. Its target runs in the term after that
    /// leader's, and a term has one leader, so the terms identify the leader.
    pub(crate) fn into_request(self, own: &RaftVote) -> VoteRequest<Types> {
        let is_next_term = own.leader_id.term.checked_add(1) == Some(self.vote.leader_id.term);
        let is_authorized = self.is_transfer && own.committed && is_next_term;
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: is_authorized.then(|| own.clone()),
        }
    }
}

/// The response to an append as every release sends it. openraft's own [`AppendResult`] has no stable encoding.
#[derive(Serialize, Deserialize)]
pub(crate) enum AppendResponse {
    Success,
    /// Stored up to this entry only.
    PartialSuccess(Option<RaftLogId>),
    /// The log lacks the entry that precedes the request's.
    Conflict,
    HigherVote(RaftVote),
}

impl AppendResponse {
    /// The response to a request that ends at `last`.
    pub(crate) fn new(result: AppendResult<Types>, last: Option<RaftLogId>) -> Self {
        match result {
            Ok(matching) if matching == last => Self::Success,
            Ok(matching) => Self::PartialSuccess(matching),
            Err(AppendError::Conflict { log_id: _, hint: _ }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl Request {
    pub(crate) fn encode(&self) -> Bytes {
        codec::encode(self).into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, codec::Error> {
        codec::decode(bytes, codec::MAX_MESSAGE_BYTES)
    }
}

impl Response {
    pub(crate) fn encode(&self) -> Bytes {
        codec::encode(self).into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, codec::Error> {
        codec::decode(bytes, codec::MAX_MESSAGE_BYTES)
    }

    /// Name of the variant, for messages about an answer that was not expected.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Append(_) => "append",
            Self::Vote(_) => "vote",
            Self::TransferLeader(_) => "transfer leader",
            Self::ReadIndex(_) => "read index",
            Self::NotLeader { .. } => "not leader",
            Self::SnapshotSession(_) => "snapshot session",
            Self::ChunkStored => "chunk stored",
            Self::SnapshotInstalled(_) => "snapshot installed",
            Self::Archive(_) => "archive",
            Self::Failed(_) => "failed",
            Self::Fitness { .. } => "fitness",
            Self::StateHash(_) => "state hash",
            Self::Stopping => "stopping",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft_types::Replica;

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_leader_that_asked_for_it() {
        let leader = |term| RaftVote::new_committed(term, Replica::from(1));
        let received = |from: Option<RaftVote>, own: &RaftVote| {
            let sent = Candidacy::from(VoteRequest {
                vote: RaftVote::new(4, Replica::from(2)),
                last_log_id: None,
                leadership_transfer_from: from,
            });
            sent.into_request(own).leadership_transfer_from
        };
        assert_eq!(received(Some(leader(3)), &leader(3)), Some(leader(3)));
        assert_eq!(received(None, &leader(3)), None);
        for own in [leader(2), leader(4), RaftVote::new(3, Replica::from(3))] {
            assert_eq!(received(Some(leader(3)), &own), None);
        }
    }
}
