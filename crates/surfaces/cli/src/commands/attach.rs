//! `muster attach`, and the rest of `muster run --tty`: waits for the place, then sits at the terminal of the command.

use std::process::ExitCode;
use std::time::Duration;

use api::{SessionRequest, WhyView};
use hyper::Method;
use tokio::time::Instant;

use super::exec::HUNG_UP;
use super::{INTERRUPTED, READ_WINDOW, Session, exit_code};
use crate::client::{Payload, Request, encode, parse};
use crate::error::Error;
use crate::inside::{Signals, Talked, Typed, enter, need_terminal, open, talk, terminal_view};
use crate::output::amounts::plain;
use crate::retry::{Patience, while_unavailable};

/// Between two looks whether it runs: not felt after a wait.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// How long the cluster may take to hear of an end: then it is looked whether there is another attempt.
const REPORT_PATIENCE: Duration = Duration::from_secs(5);
/// How long a lost node is tried again.
const RECONNECT_WINDOW: Duration = Duration::from_secs(60);

/// Options of `muster attach`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    need_terminal()?;
    sit(&arguments.experiment, false, session).await
}

/// Waits until the experiment runs and gives its terminal, again after a lost connection and for each attempt, until it is
/// over. Ctrl-C while it waits stops it, if it is `own`: submitted by this very command.
pub(super) async fn sit(id: &str, own: bool, session: &Session) -> Result<ExitCode, Error> {
    let terminal = &session.terminal;
    let mut typed = None;
    let mut patience = Patience::new(RECONNECT_WINDOW);
    let mut code = None;
    loop {
        let waited = tokio::select! {
            waited = wait(id, code.is_some(), session) => waited,
            interrupted = tokio::signal::ctrl_c() => {
                interrupted.map_err(Error::Signal)?;
                return give_up(id, own, session).await;
            }
        };
        match waited {
            Ok(None) => {}
            Ok(Some(over)) => {
                let code = over.cause.as_ref().map(|cause| cause.exit_code).or(code);
                if code != Some(0) {
                    let (id, state) = (plain(&over.id), plain(&over.state));
                    terminal.note(&format!("{id} is {state}: {}", plain(&over.summary)));
                }
                return Ok(code.map_or(ExitCode::FAILURE, exit_code));
            }
            Err(error) => {
                patience.after(error, terminal).await?;
                continue;
            }
        }
        match talk_once(id, &mut typed, session).await {
            Ok(Talked::Ended(ended)) => code = Some(ended),
            Ok(Talked::Lost) => {
                terminal.note("connection lost; reconnecting");
                patience = Patience::new(RECONNECT_WINDOW);
                code = None;
            }
            Ok(Talked::HungUp) => return Ok(ExitCode::from(HUNG_UP)),
            Ok(Talked::Left) => {
                let id = plain(id);
                terminal.note(&format!(
                    "detached; {id} keeps running for 5 min: `muster attach {id}` reattaches, `muster stop {id}` stops it"
                ));
                return Ok(ExitCode::SUCCESS);
            }
            // It may have ended since the look, or its node comes back.
            Err(Error::Refused { status: 409, view }) if view.code == "not-running" => {
                tokio::time::sleep(LOOK_INTERVAL).await;
            }
            Err(error) => patience.after(error, terminal).await?,
        }
    }
}

async fn talk_once(
    id: &str,
    typed: &mut Option<Typed>,
    session: &Session,
) -> Result<Talked, Error> {
    let request = SessionRequest {
        terminal: Some(terminal_view()),
        ..SessionRequest::default()
    };
    let opened = open(&session.client, id, &request).await?;
    let mut signals = Signals::catch()?;
    let connection = match enter(&session.client, &opened.ticket).await {
        Ok(connection) => connection,
        Err(_) if signals.are_over().await => return Ok(Talked::HungUp),
        Err(error) => return Err(error),
    };
    let (id, node) = (plain(&opened.experiment), plain(&opened.node));
    // Another attempt has begun anew: what was typed before is gone.
    let attempt = match opened.attempt {
        1 => String::new(),
        attempt => format!(" as attempt {attempt}"),
    };
    session.terminal.note(&format!(
        "{id} runs on {node}{attempt} (Enter ~ . leaves its terminal)"
    ));
    let typed = match typed {
        Some(typed) => typed,
        None => typed.insert(Typed::start()?),
    };
    talk(connection, (typed, signals), true, &session.terminal).await
}

/// Until it runs, saying why it does not; the reason if it is over. After the end of its command `has_ended`, it is also
/// waited until the cluster knows that.
async fn wait(id: &str, has_ended: bool, session: &Session) -> Result<Option<WhyView>, Error> {
    let path = format!("/experiments/{}/why", encode(id));
    let mut said = String::new();
    let mut may_be_old = has_ended;
    let since = Instant::now();
    loop {
        let ask = async || {
            let request = Request::new(Method::GET, path.clone(), Payload::empty());
            session.client.ask(request).await
        };
        let answer = while_unavailable(READ_WINDOW, &session.terminal, ask).await?;
        let view: WhyView = parse(&answer, "a reason")?;
        match view.state.as_str() {
            "running" if !may_be_old => return Ok(None),
            "running" | "stopping" | "placed" => {}
            "queued" => {
                may_be_old = false;
                // What has a place at once did not wait.
                if said != view.summary && since.elapsed() > LOOK_INTERVAL * 3 {
                    session
                        .terminal
                        .note(&format!("waits: {}", plain(&view.summary)));
                    said.clone_from(&view.summary);
                }
            }
            _over => return Ok(Some(view)),
        }
        may_be_old &= view.state != "placed" && since.elapsed() < REPORT_PATIENCE;
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
}

async fn give_up(id: &str, own: bool, session: &Session) -> Result<ExitCode, Error> {
    let id_text = plain(id);
    if !own {
        return Ok(ExitCode::from(INTERRUPTED));
    }
    let path = format!("/experiments/{}/stop", encode(id));
    session
        .change(|| Request::new(Method::POST, path.clone(), Payload::empty()))
        .await?;
    session.terminal.note(&format!(
        "{id_text} is stopped: its terminal would be unattended"
    ));
    Ok(ExitCode::from(INTERRUPTED))
}
