//! With a ticket into an attempt: at the node where the person is, and at that which runs it.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use executor::Inside;
use serde::{Deserialize, Serialize};
use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, copy, copy_bidirectional, sink,
    split,
};
use types::{DurationMs, LogIndex, NodeId, Role, SessionKind, SessionTicket, Timestamp, codec};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock};
use crate::rpc::caller::Caller;

/// Longest ticket, or answer to one.
const MAX_TICKET_BYTES: usize = 256 << 10;
/// Longest wait until the other node has let somebody in.
const ENTER_PATIENCE: Duration = Duration::from_secs(15);
/// Longest wait for the ticket on a stream that another node opened.
const TICKET_PATIENCE: Duration = Duration::from_secs(5);
/// A ticket for a command is good for so long, and once. Far more than it takes, and than clocks differ.
const TICKET_LIFE: DurationMs = DurationMs::from_secs(600);
/// How long the other end may take to read the last words and close.
const FAREWELL: Duration = Duration::from_secs(30);
/// Passed at once of what a person says.
const PASSED_BYTES: usize = 32 << 10;

/// Tickets that were used here, for as long as they would be good.
pub(crate) type UsedTickets = BTreeMap<LogIndex, Timestamp>;

/// A ticket and the cluster's signature under it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SignedTicket {
    pub(super) ticket: Vec<u8>,
    pub(super) signature: Vec<u8>,
}

impl SignedTicket {
    /// As a person's program keeps it.
    pub(super) fn to_text(&self) -> String {
        let bytes = codec::encode(self);
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    fn from_text(text: &str) -> Option<Self> {
        if text.len() > 2 * MAX_TICKET_BYTES || !text.is_ascii() {
            return None;
        }
        let digits = text.as_bytes().chunks(2);
        let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
        let bytes: Option<Vec<u8>> = digits.map(byte).collect();
        codec::decode(&bytes?, MAX_TICKET_BYTES).ok() // whatever is wrong: it is no ticket
    }
}

trait Way: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Way for T {}

/// The inside of an attempt, as far as the next node.
pub struct Entered {
    way: Box<dyn Way>,
    /// Ends by itself when either end closes; else bytes of a connection, each direction of which ends for itself.
    is_framed: bool,
    /// Kept while it lasts.
    _place: Option<tokio::sync::OwnedSemaphorePermit>,
}

impl fmt::Debug for Entered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Entered")
            .field("is_framed", &self.is_framed)
            .finish_non_exhaustive()
    }
}

impl Entered {
    /// Carries bytes between the inside and `person` until one of them is done.
    pub async fn carry(mut self, mut person: impl AsyncRead + AsyncWrite + Send + Unpin) {
        let ended = match self.is_framed {
            true => carry_frames(self.way, person).await,
            false => copy_bidirectional(&mut person, &mut self.way)
                .await
                .map(drop),
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "session ended early"); // the affair of its ends
        }
    }
}

async fn carry_frames(
    inside: Box<dyn Way>,
    person: impl AsyncRead + AsyncWrite + Send + Unpin,
) -> std::io::Result<()> {
    let (mut from_inside, mut to_inside) = split(inside);
    let (mut from_person, mut to_person) = split(person);
    tokio::select! {
        said = copy(&mut from_inside, &mut to_person) => said?,
        // The inside sees it when this returns.
        () = pass_until_gone(&mut from_person, &mut to_inside) => return Ok(()),
    };
    to_person.shutdown().await?;
    // Closed at once, the last words might be thrown away on their way.
    let rest = tokio::time::timeout(FAREWELL, copy(&mut from_person, &mut sink())).await;
    rest.unwrap_or(Ok(0)).map(drop)
}

/// Passes what a person says until they are gone. An inside that takes no more has still its last words to say.
async fn pass_until_gone(from: &mut (impl AsyncRead + Unpin), to: &mut (impl AsyncWrite + Unpin)) {
    let mut buffer = vec![0; PASSED_BYTES];
    while let Ok(length @ 1..) = from.read(&mut buffer).await {
        let passed = async {
            to.write_all(&buffer[..length]).await?;
            to.flush().await
        };
        if passed.await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl Handle {
    /// Goes inside with a ticket of [`Self::open_session`], here or through the node that runs the attempt.
    ///
    /// # Errors
    /// The ticket is not good or somebody else's, or the attempt is over.
    pub async fn enter_session(
        &self,
        caller: &Caller,
        ticket: &str,
    ) -> Result<Entered, ServiceError> {
        let signed = SignedTicket::from_text(ticket).ok_or_else(no_ticket)?;
        let ticket = self.open_ticket(&signed)?;
        if ticket.user != caller.user || caller.role < Role::Member {
            let message = "this ticket is another user's";
            return Err(ServiceError::new(
                ErrorKind::Forbidden,
                "not-allowed",
                message,
            ));
        }
        if ticket.node == *self.node_id() {
            return self.enter_here(&ticket).await;
        }
        let entering = self.enter_at(&ticket, &signed);
        let entered = tokio::time::timeout(ENTER_PATIENCE, entering).await;
        entered.unwrap_or_else(|_late| Err(unreachable(&ticket.node, "no answer in time")))
    }

    async fn enter_at(
        &self,
        ticket: &SessionTicket,
        signed: &SignedTicket,
    ) -> Result<Entered, ServiceError> {
        let node = &ticket.node;
        self.connect_bulk(node)
            .await
            .map_err(|error| unreachable(node, &error.to_string()))?;
        let stream = self.inner.network.open_session_stream(node).await;
        let mut stream = stream.map_err(|error| unreachable(node, &error.to_string()))?;
        let broken = |error: std::io::Error| unreachable(node, &error.to_string());
        write(&mut stream, signed).await.map_err(broken)?;
        let answer: Result<(), ServiceError> = read(&mut stream).await.map_err(broken)?;
        answer?;
        Ok(Entered {
            way: Box::new(stream),
            is_framed: !matches!(ticket.kind, SessionKind::Port(_)),
            _place: None,
        })
    }

    /// Lets somebody in who comes from a member; `stream` begins with the ticket.
    pub async fn answer_session(
        &self,
        from: &NodeId,
        mut stream: impl AsyncRead + AsyncWrite + Send + Unpin,
    ) {
        let signed = tokio::time::timeout(TICKET_PATIENCE, read::<SignedTicket>(&mut stream)).await;
        let Ok(Ok(signed)) = signed else {
            tracing::debug!(node_id = %from, "session without a ticket");
            return;
        };
        let entered = match self.open_ticket(&signed) {
            Ok(ticket) => self.enter_here(&ticket).await,
            Err(error) => Err(error),
        };
        let answer = entered.as_ref().map(|_| ()).map_err(Clone::clone);
        let told = write(&mut stream, &answer).await;
        if let (Ok(entered), Ok(())) = (entered, told) {
            entered.carry(stream).await;
        } else if let Err(error) = stream.shutdown().await {
            tracing::debug!(%error, node_id = %from, "refused session closed early");
        }
    }

    /// The ticket inside, if this cluster signed it.
    fn open_ticket(&self, signed: &SignedTicket) -> Result<SessionTicket, ServiceError> {
        let own = self
            .cluster_key()
            .as_ref()
            .map(network::ClusterKey::public_key_bytes);
        let listed = || Some(self.kept_members()?.cluster_public_key);
        let key = own.or_else(listed).unwrap_or_default();
        if !network::is_ticket_of(&key, &signed.ticket, &signed.signature) {
            return Err(no_ticket());
        }
        codec::decode(&signed.ticket, MAX_TICKET_BYTES).map_err(|_other| no_ticket())
    }

    async fn enter_here(&self, ticket: &SessionTicket) -> Result<Entered, ServiceError> {
        if ticket.node != *self.node_id() {
            return Err(no_ticket());
        }
        if !matches!(ticket.kind, SessionKind::Port(_)) {
            self.use_up(ticket)?;
        }
        let inside = self.inner.executor.enter(&ticket.token, &ticket.kind).await;
        match inside.map_err(|error| refusal(ticket, &error))? {
            Inside::Holder(stream) => Ok(Entered {
                way: Box::new(stream),
                is_framed: true,
                _place: None,
            }),
            Inside::Port(stream, place) => Ok(Entered {
                way: Box::new(stream),
                is_framed: false,
                _place: Some(place),
            }),
        }
    }

    /// Each command is in the ledger, so a ticket runs only one.
    fn use_up(&self, ticket: &SessionTicket) -> Result<(), ServiceError> {
        let now = self.cluster_time();
        let is_old = |at: Timestamp| now.since(at) > TICKET_LIFE;
        let mut used = lock(&self.inner.worker.used_tickets);
        used.retain(|_, at| !is_old(*at));
        if is_old(ticket.at) || used.insert(ticket.number, ticket.at).is_some() {
            let message = "this ticket was used already, or is too old";
            let error = ServiceError::new(ErrorKind::Conflict, "used-ticket", message);
            return Err(error.hint("request another: each ticket works once"));
        }
        Ok(())
    }
}

async fn write<T: Serialize>(
    stream: &mut (impl AsyncWrite + Unpin),
    value: &T,
) -> std::io::Result<()> {
    let bytes = codec::encode(value);
    let length = u32::try_from(bytes.len()).map_err(std::io::Error::other)?;
    stream.write_all(&length.to_le_bytes()).await?;
    stream.write_all(&bytes).await?;
    stream.flush().await
}

async fn read<T: serde::de::DeserializeOwned>(
    stream: &mut (impl AsyncRead + Unpin),
) -> std::io::Result<T> {
    let length = stream.read_u32_le().await? as usize;
    if length > MAX_TICKET_BYTES {
        return Err(std::io::Error::other("a message is too long"));
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    codec::decode(&bytes, MAX_TICKET_BYTES).map_err(std::io::Error::other)
}

fn no_ticket() -> ServiceError {
    let message = "this is not a session ticket of this cluster";
    let error = ServiceError::new(ErrorKind::Forbidden, "bad-ticket", message);
    error.hint("POST /api/v1/experiments/{id}/sessions gives one")
}

fn unreachable(node: &NodeId, why: &str) -> ServiceError {
    let message = format!("the node that runs it does not answer: {why}");
    let error = ServiceError::new(ErrorKind::Unavailable, "unreachable", message);
    error.hint(format!("is muster running on {}?", node.short()))
}

fn refusal(ticket: &SessionTicket, error: &executor::Error) -> ServiceError {
    let id = ticket.token.experiment;
    let message = error.to_string();
    match error {
        executor::Error::UnknownAttempt { .. } | executor::Error::NotRunning { .. } => {
            let message = format!("attempt {} of {id} is over", ticket.token.attempt);
            let error = ServiceError::new(ErrorKind::Conflict, "not-running", message);
            error.hint(format!("`muster why {id}` shows its state"))
        }
        executor::Error::Port { .. } => {
            let error = ServiceError::new(ErrorKind::Conflict, "nothing-listens", message);
            error.hint(
                "start the server inside the experiment first, on 127.0.0.1 or on all addresses",
            )
        }
        other => {
            let mut message = message;
            let mut source = std::error::Error::source(other);
            while let Some(cause) = source {
                message = format!("{message}: {cause}");
                source = cause.source();
            }
            ServiceError::new(ErrorKind::Unavailable, "no-way-in", message)
        }
    }
}
