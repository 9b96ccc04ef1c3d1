//! Going inside a running attempt: a command there, its terminal, a port that it serves. The leader writes each session
//! into the ledger and gives a ticket for it, signed by the cluster; the node that runs the attempt lets in who has one.

mod entering;
mod said;

use api::{SessionRequest, SessionView, TerminalView};
use entering::SignedTicket;
use state_machine::{Command, Experiment, ExperimentPhase, OpenSession, RankRecord};
use types::{
    AttemptToken, Author, ExperimentId, RequestId, SessionKind, SessionTerminal, SessionTicket,
    TerminalSize, codec,
};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;

pub use entering::Entered;
pub(crate) use entering::UsedTickets;

/// Longest command line of a session; a longer one belongs into a script.
const MAX_COMMAND_BYTES: usize = 64 << 10;
/// Longest `TERM`.
const MAX_TERMINAL_NAME_BYTES: usize = 64;

impl Handle {
    /// Writes down that somebody goes inside a running attempt, and gives the ticket for [`Self::enter_session`].
    ///
    /// # Errors
    /// It does not run, is somebody else's, or no majority answers.
    pub async fn open_session(
        &self,
        caller: &Caller,
        id: &str,
        request: SessionRequest,
    ) -> Result<SessionView, ServiceError> {
        let request = Request::OpenSession(id.to_owned(), request);
        match self.call(caller, request, None).await? {
            Reply::Session(view) => Ok(view),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_open_session(
        &self,
        author: &Author,
        request_id: RequestId,
        text: &str,
        request: SessionRequest,
    ) -> Result<SessionView, ServiceError> {
        let number = request.rank.unwrap_or(0);
        let kind = kind_of(request)?;
        self.freshen(ReadOptions::default()).await?;
        let id = self.resolve(text)?;
        self.refuse_foreign(author, id)?;
        let (token, node) = {
            let state = self.inner.consensus.state();
            let experiment = state
                .experiment(id)
                .ok_or_else(|| over(id, "it is archived"))?;
            let (token, rank) = running(experiment, number)?;
            if matches!(kind, SessionKind::Terminal(_)) && !experiment.spec.sandbox.terminal {
                let message = format!("the command of {id} has no terminal");
                let error = ServiceError::new(ErrorKind::Conflict, "no-terminal", message);
                let hint = format!(
                    "`muster exec -t {id} -- bash` gives a shell beside it; `muster run --tty` submits a command with a terminal"
                );
                return Err(error.hint(hint));
            }
            (token, rank.placement.node.clone())
        };
        let command = Command::OpenSession(OpenSession {
            token,
            rank: number,
            what: said::what(&kind),
        });
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        let ticket = SessionTicket {
            user: author.user.clone(),
            token,
            rank: number,
            node: node.clone(),
            number: index,
            at: self.cluster_time(),
            kind,
        };
        let ticket = codec::encode(&ticket);
        let signature = self
            .cluster_key()
            .as_ref()
            .map(|key| key.sign_ticket(&ticket));
        let signature = signature.ok_or_else(|| {
            let message = "the leader does not have the cluster key yet";
            ServiceError::new(ErrorKind::Unavailable, "no-cluster-key", message)
        })?;
        let state = self.inner.consensus.state();
        let name = state.node(&node).map(|record| record.facts.name.clone());
        Ok(SessionView {
            ticket: SignedTicket { ticket, signature }.to_text(),
            experiment: id.to_string(),
            attempt: token.attempt,
            rank: number,
            node: name.unwrap_or_else(|| node.short().to_owned()),
        })
    }
}

/// The attempt that runs now and one of its ranks.
fn running(
    experiment: &Experiment,
    number: u32,
) -> Result<(AttemptToken, &RankRecord), ServiceError> {
    let id = experiment.id;
    let refused = |message: String| ServiceError::new(ErrorKind::Conflict, "not-running", message);
    let attempt = match (&experiment.phase, experiment.current_attempt()) {
        (ExperimentPhase::Ended { cause, .. }, _) => return Err(over(id, &cause.to_string())),
        (ExperimentPhase::Active, Some(attempt)) => attempt,
        (ExperimentPhase::Queued { .. } | ExperimentPhase::Active, _) => {
            let error = refused(format!("{id} does not run yet: it is queued"));
            return Err(error.hint(format!("`muster why {id}` shows what it waits for")));
        }
    };
    let Some(rank) = attempt.rank(number) else {
        let last = attempt.ranks.len().saturating_sub(1);
        let message = format!("{id} has no rank {number}: its last one is {last}");
        return Err(ServiceError::new(
            ErrorKind::NotFound,
            "unknown-rank",
            message,
        ));
    };
    if rank.ended {
        return Err(refused(format!(
            "rank {number} of {id} is over, others still run"
        )));
    }
    if rank.started_at.is_none() {
        let error = refused(format!("{id} does not run yet: its node prepares it"));
        return Err(error.hint(format!("`muster logs -f {id}` shows the progress")));
    }
    Ok((attempt.token, rank))
}

fn over(id: ExperimentId, why: &str) -> ServiceError {
    let message = format!("{id} is over: {why}");
    let error = ServiceError::new(ErrorKind::Conflict, "already-ended", message);
    error.hint(format!(
        "`muster logs {id}` shows its output, `muster get {id}` downloads its outputs"
    ))
}

fn kind_of(request: SessionRequest) -> Result<SessionKind, ServiceError> {
    let SessionRequest {
        command,
        terminal,
        port,
        ..
    } = request;
    let bytes: usize = command.iter().map(String::len).sum();
    if bytes > MAX_COMMAND_BYTES {
        return Err(invalid(&format!(
            "the command has {bytes} bytes, more than {MAX_COMMAND_BYTES}: send a script by standard input instead"
        )));
    }
    if command.iter().any(|word| word.contains('\0')) {
        return Err(invalid("an argument of the command contains a NUL byte"));
    }
    let terminal = terminal.map(terminal_of).transpose()?;
    match (command.is_empty(), terminal, port) {
        (false, terminal, None) => Ok(SessionKind::Command {
            words: command,
            terminal,
        }),
        (true, Some(terminal), None) => Ok(SessionKind::Terminal(terminal.size)),
        (true, None, Some(port)) if port > 0 => Ok(SessionKind::Port(port)),
        _ => Err(invalid(
            "give a command (optionally with a terminal), only a terminal to attach, or only a port",
        )),
    }
}

fn terminal_of(view: TerminalView) -> Result<SessionTerminal, ServiceError> {
    let is_plain = |byte: u8| byte.is_ascii_graphic();
    if view.name.len() > MAX_TERMINAL_NAME_BYTES || !view.name.bytes().all(is_plain) {
        return Err(invalid("the terminal name is not a valid value of TERM"));
    }
    Ok(SessionTerminal {
        name: view.name,
        size: TerminalSize {
            columns: view.columns,
            rows: view.rows,
        },
    })
}
