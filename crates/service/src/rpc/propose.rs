//! Writing down what was decided: on the leader, or through it.

use consensus::{Committed, ProposeError};
use state_machine::{Command, LogEntry, Outcome, RefusalCode};
use types::{Author, LogIndex, RequestId, codec};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::call::{FORWARD_DEADLINE, ReadOptions};
use crate::rpc::peer_message::{PeerMessage, PeerReply};

/// Most bytes of what people say of queues, users and machines, 32 long labels among them: more is a slip, and must not get
/// into the log.
const MAX_WORD_BYTES: usize = 16 << 10;

impl Handle {
    /// Proposes a command on the leader; a refusal becomes an error.
    pub(crate) async fn propose(
        &self,
        author: &Author,
        request: Option<RequestId>,
        command: Command,
    ) -> Result<(LogIndex, Outcome), ServiceError> {
        let entry = self.entry(author, request, command);
        let committed = self.inner.consensus.propose(entry).await;
        self.outcome_of(committed)
    }

    /// Proposes for this node itself what is true only while it leads in `term`: another leader, and this node in a later
    /// term, may know better.
    ///
    /// # Errors
    /// The lead of that term is over, or the command was refused.
    pub async fn propose_in_term(
        &self,
        command: Command,
        term: u64,
    ) -> Result<Outcome, ServiceError> {
        let author = Author::node(self.node_id().clone());
        let entry = self.entry(&author, None, command);
        let committed = self.inner.consensus.propose_in_term(entry, term).await;
        self.outcome_of(committed).map(|(_, outcome)| outcome)
    }

    fn entry(&self, author: &Author, request: Option<RequestId>, command: Command) -> LogEntry {
        LogEntry {
            time: self.cluster_time(),
            author: author.clone(),
            request,
            command,
        }
    }

    /// A refusal becomes an error.
    fn outcome_of(
        &self,
        committed: Result<Committed, ProposeError>,
    ) -> Result<(LogIndex, Outcome), ServiceError> {
        let committed = committed.map_err(|error| self.propose_error(&error))?;
        match committed.outcome {
            Outcome::Refused(refusal) => {
                let (kind, code) = refusal_kind(refusal.code);
                Err(ServiceError::new(kind, code, refusal.message.text()))
            }
            outcome @ (Outcome::Done
            | Outcome::Submitted(_)
            | Outcome::Placed(_)
            | Outcome::GroupSubmitted(_)
            | Outcome::InstanceRequested(_)) => Ok((committed.index, outcome)),
        }
    }

    /// Proposes for this node itself, here or through the leader.
    ///
    /// # Errors
    /// Nobody leads, or the command was refused.
    pub async fn propose_as_node(&self, command: Command) -> Result<Outcome, ServiceError> {
        if self.is_leader() {
            let author = Author::node(self.node_id().clone());
            return self
                .propose(&author, None, command)
                .await
                .map(|(_, outcome)| outcome);
        }
        match self
            .ask_leader(&PeerMessage::Propose(Box::new(command)), FORWARD_DEADLINE)
            .await?
        {
            PeerReply::Propose(Ok(outcome)) => Ok(outcome),
            PeerReply::Propose(Err(error)) => Err(self.follow_hint(error)),
            other => Err(ServiceError::new(
                ErrorKind::Internal,
                "bad-answer",
                format!("the leader answered {other:?}"),
            )),
        }
    }

    /// Whether the request has an outcome already, as far as a majority knows.
    pub(crate) async fn has_answered(&self, request: RequestId) -> Result<bool, ServiceError> {
        Ok(self.first_outcome(request).await?.is_some())
    }

    /// What came of a request that was made before.
    pub(crate) async fn first_outcome(
        &self,
        request: RequestId,
    ) -> Result<Option<Outcome>, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        let state = self.inner.consensus.state();
        Ok(state.outcome_of(&request).cloned())
    }

    /// Carries out the change, if there is one, or makes the local state as fresh as asked; says how old that is.
    pub(crate) async fn change_or_freshen(
        &self,
        (author, request_id): (&Author, RequestId),
        change: Option<Command>,
        read: ReadOptions,
    ) -> Result<u64, ServiceError> {
        match change {
            Some(command) => {
                self.propose(author, Some(request_id), command).await?;
                Ok(0)
            }
            None => self.freshen(read).await,
        }
    }
}

fn refusal_kind(code: RefusalCode) -> (ErrorKind, &'static str) {
    match code {
        RefusalCode::AlreadyFounded => (ErrorKind::Conflict, "already-founded"),
        RefusalCode::UnknownExperiment => (ErrorKind::NotFound, "unknown-experiment"),
        RefusalCode::AlreadyEnded => (ErrorKind::Conflict, "already-ended"),
        RefusalCode::UnknownQueue => (ErrorKind::NotFound, "unknown-queue"),
        RefusalCode::UnknownNode => (ErrorKind::NotFound, "unknown-node"),
        RefusalCode::UnknownToken => (ErrorKind::NotFound, "unknown-token"),
        RefusalCode::TokenExpired => (ErrorKind::Forbidden, "token-expired"),
        RefusalCode::TokenUsedUp => (ErrorKind::Forbidden, "token-used-up"),
        RefusalCode::NameTaken => (ErrorKind::Conflict, "name-taken"),
        RefusalCode::NotWaiting => (ErrorKind::Conflict, "not-waiting"),
        RefusalCode::Stale => (ErrorKind::Conflict, "stale"),
        RefusalCode::DoesNotFit => (ErrorKind::Conflict, "does-not-fit"),
        RefusalCode::NotAllowed => (ErrorKind::Forbidden, "not-allowed"),
        RefusalCode::Invalid => (ErrorKind::Invalid, "invalid"),
        RefusalCode::Removed => (ErrorKind::Forbidden, "removed"),
        RefusalCode::UnknownGroup => (ErrorKind::NotFound, "unknown-group"),
        RefusalCode::UnknownData => (ErrorKind::NotFound, "unknown-data"),
        RefusalCode::UnknownInstance => (ErrorKind::NotFound, "unknown-instance"),
        RefusalCode::OverBudget => (ErrorKind::Conflict, "over-budget"),
        RefusalCode::UnknownSecret => (ErrorKind::NotFound, "unknown-secret"),
    }
}

/// The command, if it is of a size that the log takes; what it says is judged when it is applied.
pub(crate) fn small(command: Command) -> Result<Command, ServiceError> {
    let bytes = codec::encode(&command).len();
    if bytes > MAX_WORD_BYTES {
        return Err(invalid(&format!(
            "names and values take {bytes} bytes, more than {MAX_WORD_BYTES}: shorten them"
        )));
    }
    Ok(command)
}
