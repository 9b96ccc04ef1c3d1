//! Requests of people: answered here when this node can, else by the leader.

mod forward;

use api::{
    Answer, CreateJoinTokenRequest, CreateQueueRequest, CreateUserTokenRequest, DataView,
    ExperimentDetail, ExperimentFilter, ExperimentList, ExperimentSummary, JoinTokenView,
    LedgerEntryView, LedgerFilter, LedgerHead, LedgerPage, NodeChangeView, NodesView, QueueView,
    SecretView, SessionRequest, SessionView, SubmitReply, SubmitRequest, TokenCreated,
    UserTokenView, WhyView,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use state_machine::Experiment;
use types::{LogIndex, RequestId, Role, TokenId};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, now};
use crate::rpc::arguments::{
    Again, BackupOpened, DataAsk, GroupAnswer, GroupAsk, NodeChange, QueueChange, ScaleAnswer,
    ScaleAsk, SecretAsk, Steer,
};
use crate::rpc::caller::{Caller, CallerProof, KnownUserToken};
use crate::rpc::tracking::{TrackingReply, TrackingRequest};

pub(crate) use forward::FORWARD_DEADLINE;

/// How fresh an answer must be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadOptions {
    /// Whatever this replica has, with its age, instead of a linearizable read.
    pub stale: bool,
    /// Never older than this log index.
    pub min_index: u64,
}

/// Everything a person can ask for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    Submit(Box<SubmitRequest>),
    Stop(String),
    Move {
        id: String,
        queue: String,
    },
    CreateQueue(CreateQueueRequest),
    CreateJoinToken(CreateJoinTokenRequest),
    CreateUserToken(CreateUserTokenRequest),
    RevokeToken(TokenId),
    RemoveUser(String),
    ChangeNode(String, NodeChange),
    Steer(String, Steer),
    ChangeQueue(String, QueueChange),
    WeighUser(String, u32),
    Experiments(ExperimentFilter, ReadOptions),
    Experiment(String, ReadOptions),
    Why(String, ReadOptions),
    Nodes(ReadOptions),
    Queues(ReadOptions),
    Ledger(LedgerFilter, ReadOptions),
    LedgerRecords {
        from: u64,
        limit: u64,
        read: ReadOptions,
    },
    LedgerHead(ReadOptions),
    Record(String, ReadOptions),
    UserToken(TokenId),
    /// Whether this join token, with this verifier, would let a machine in.
    JoinTokenHolds(TokenId, [u8; 32]),
    UserTokens(ReadOptions),
    JoinTokens(ReadOptions),
    AcceptLate {
        id: String,
        attempt: Option<u32>,
    },
    /// Needs data level 9.
    SealRecords,
    NoteBackup {
        with_blobs: bool,
    },
    OpenBackup {
        with_blobs: bool,
        read: ReadOptions,
    },
    Again(String, Again),
    Group(Box<GroupAsk>),
    Data(DataAsk),
    Scale(Box<ScaleAsk>),
    Secret(SecretAsk),
    OpenSession(String, SessionRequest),
    Tracking(Box<TrackingRequest>),
}

/// The answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Reply {
    Submit(SubmitReply),
    Summary(Answer<ExperimentSummary>),
    Queue(Answer<QueueView>),
    Token(TokenCreated),
    Done,
    Experiments(Answer<ExperimentList>),
    Experiment(Box<Answer<ExperimentDetail>>),
    Why(Answer<WhyView>),
    Nodes(Answer<NodesView>),
    NodeChanged(Answer<NodeChangeView>),
    Queues(Answer<Vec<QueueView>>),
    Ledger(Answer<Vec<LedgerEntryView>>),
    LedgerRecords(Answer<LedgerPage>),
    LedgerHead(Answer<LedgerHead>),
    Record(Box<Answer<Experiment>>),
    UserToken(Option<Box<KnownUserToken>>),
    JoinTokenHolds(bool),
    UserTokens(Answer<Vec<UserTokenView>>),
    JoinTokens(Answer<Vec<JoinTokenView>>),
    Noted(u64),
    /// What could not be sealed.
    Unsealed(Vec<String>),
    Backup(Box<BackupOpened>),
    Group(Box<GroupAnswer>),
    Data(Answer<DataView>),
    Scale(Box<Answer<ScaleAnswer>>),
    Secrets(Answer<Vec<SecretView>>),
    Session(SessionView),
    Tracking(Box<TrackingReply>),
}

impl Request {
    pub(crate) fn is_read(&self) -> bool {
        match self {
            Self::Submit(_)
            | Self::Stop(_)
            | Self::Move { .. }
            | Self::AcceptLate { .. }
            | Self::CreateQueue(_)
            | Self::CreateJoinToken(_)
            | Self::CreateUserToken(_)
            | Self::RevokeToken(_)
            | Self::RemoveUser(_)
            | Self::ChangeNode(..)
            | Self::Steer(..)
            | Self::ChangeQueue(..)
            | Self::WeighUser(..)
            | Self::Again(..)
            | Self::OpenSession(..)
            | Self::SealRecords
            | Self::NoteBackup { .. } => false,
            Self::Group(ask) => ask.is_read(),
            Self::Tracking(request) => request.is_read(),
            Self::Data(ask) => ask.is_read(),
            Self::Scale(ask) => ask.is_read(),
            Self::Secret(ask) => ask.is_read(),
            Self::Experiments(..)
            | Self::Experiment(..)
            | Self::Why(..)
            | Self::Nodes(_)
            | Self::Queues(_)
            | Self::Ledger(..)
            | Self::LedgerRecords { .. }
            | Self::LedgerHead(_)
            | Self::Record(..)
            | Self::UserToken(_)
            | Self::JoinTokenHolds(..)
            | Self::UserTokens(_)
            | Self::JoinTokens(_)
            | Self::OpenBackup { .. } => true,
        }
    }

    /// Least role that may ask it; `apply` checks again what changes the state.
    fn needed_role(&self) -> Role {
        match self {
            Self::CreateQueue(_)
            | Self::CreateJoinToken(_)
            | Self::CreateUserToken(_)
            | Self::RevokeToken(_)
            | Self::RemoveUser(_)
            | Self::ChangeNode(..)
            | Self::ChangeQueue(..)
            | Self::WeighUser(..)
            | Self::JoinTokens(_)
            | Self::SealRecords
            | Self::NoteBackup { .. }
            | Self::OpenBackup { .. } => Role::Admin,
            Self::Submit(_)
            | Self::Stop(_)
            | Self::Move { .. }
            | Self::Steer(..)
            | Self::Again(..)
            | Self::OpenSession(..)
            | Self::AcceptLate { .. } => Role::Member,
            Self::Group(ask) => ask.needed_role(),
            Self::Tracking(request) => request.needed_role(),
            Self::Data(ask) if ask.is_read() => Role::Viewer,
            Self::Data(_) => Role::Member,
            Self::Scale(ask) => ask.needed_role(),
            Self::Secret(ask) if ask.is_read() => Role::Viewer,
            Self::Secret(_) => Role::Member,
            Self::Experiments(..)
            | Self::Experiment(..)
            | Self::Why(..)
            | Self::Nodes(_)
            | Self::Queues(_)
            | Self::Ledger(..)
            | Self::LedgerRecords { .. }
            | Self::LedgerHead(_)
            | Self::Record(..)
            | Self::UserToken(_)
            | Self::JoinTokenHolds(..)
            | Self::UserTokens(_) => Role::Viewer,
        }
    }

    /// Refuses who may not ask it, before anything is proposed.
    pub(crate) fn check_role(&self, role: Role) -> Result<(), ServiceError> {
        let message = match self.needed_role() {
            needed if role >= needed => return Ok(()),
            Role::Admin => "only an administrator may do this",
            Role::Viewer | Role::Member => "permission denied: a viewer may only read",
        };
        let error = ServiceError::new(ErrorKind::Forbidden, "not-allowed", message);
        Err(error.hint("`muster user` shows who you are; an administrator makes tokens with `muster user add NAME --role …`"))
    }
}

impl Handle {
    /// Answers a request of a caller at this node, here or by forwarding.
    pub(crate) async fn call(
        &self,
        caller: &Caller,
        request: Request,
        key: Option<&str>,
    ) -> Result<Reply, ServiceError> {
        request.check_role(caller.role)?;
        let request_id = match key {
            Some(key) => RequestId::from_key(&caller.user, key),
            None => RequestId {
                session: rand::random(),
                sequence: 0,
            },
        };
        let here = if request.is_read() {
            self.is_replica()
        } else {
            self.is_leader()
        };
        if here {
            let bytes = if matches!(caller.proof, CallerProof::Socket) {
                json(&request)
            } else {
                Bytes::new()
            };
            let author = self.author_of(self.node_id(), &self.vouch(caller, request_id, bytes))?;
            match self.execute(&author, request_id, request.clone()).await {
                // Also one whose disk is full: it is about to hand leadership over, if anybody can take it.
                Err(error) if matches!(error.code.as_str(), "not-leader" | "disk-full") => {}
                answer => return answer,
            }
        }
        let vouched = self.vouch(caller, request_id, json(&request));
        self.forward(vouched, request).await
    }

    /// Makes the local state as fresh as asked and says how old it is.
    pub(crate) async fn freshen(&self, read: ReadOptions) -> Result<u64, ServiceError> {
        let patience = self.inner.config.write_patience;
        let consensus = &self.inner.consensus;
        let age_ms = if read.stale {
            // Current only on a leader that a quorum has confirmed lately; elsewhere at most as old as its newest entry.
            if self.is_leader() {
                0
            } else {
                now().since(consensus.state().time()).0
            }
        } else {
            consensus
                .read_index(patience)
                .await
                .map_err(|error| self.no_leader(&error.to_string()))?;
            // All that was ever acknowledged is here now, so no answer can have carried a higher one.
            let applied = consensus.state().applied().0;
            if read.min_index > applied {
                let message = format!(
                    "this cluster never returned the index {}: its log has reached {applied}",
                    read.min_index
                );
                let error = ServiceError::new(ErrorKind::Invalid, "future-index", message);
                return Err(error.hint("omit X-Muster-Index once: it may come from another cluster, or from before a restore"));
            }
            0
        };
        if read.min_index > 0 {
            let waited = consensus
                .wait_applied(LogIndex(read.min_index), patience)
                .await;
            waited.map_err(|_timeout| {
                let message = format!("this node has not reached log index {}", read.min_index);
                let error = ServiceError::new(ErrorKind::Unavailable, "index-not-reached", message);
                error.hint("try again, ask another node, or leave X-Muster-Index out")
            })?;
        }
        Ok(age_ms)
    }
}

pub(crate) fn json<T: Serialize>(value: &T) -> Bytes {
    serde_json::to_vec(value)
        .expect("requests and replies have text keys only")
        .into()
}

pub(crate) fn unexpected(reply: &Reply) -> ServiceError {
    ServiceError::new(
        ErrorKind::Internal,
        "bad-answer",
        format!("the leader answered {reply:?}"),
    )
}
