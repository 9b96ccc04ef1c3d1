//! `muster run --sweep`.

use std::process::ExitCode;

use api::{GroupReply, GroupRequest};
use hyper::header::HeaderValue;

use super::super::edit::Labels;
use super::super::logs::follow_sweep;
use super::super::{IDEMPOTENCY_KEY, Session, WRITE_WINDOW};
use super::arguments::Sweep;
use crate::client::{Request, parse};
use crate::error::Error;
use crate::output::amounts::plain;
use crate::retry::while_unavailable;
use crate::terminal::Terminal;

/// Submits one experiment for each combination, and prints the id of the group. `request` lacks the sweep itself.
pub(in crate::commands) async fn submit(
    request: GroupRequest,
    (sweep, labels, follows): (&Sweep, &Labels, bool),
    key: &HeaderValue,
    session: &Session,
) -> Result<ExitCode, Error> {
    let request = GroupRequest {
        sweep: sweep.sweep.clone().unwrap_or_default(),
        samples: sweep.samples,
        seed: sweep.seed,
        ..request
    };
    let ask = async || {
        let request = Request::json("/groups", &request)
            .making_copies()
            .header(IDEMPOTENCY_KEY, key.clone());
        session.client.ask(request).await
    };
    let terminal = &session.terminal;
    let bytes = while_unavailable(WRITE_WINDOW, terminal, ask).await?;
    let reply: GroupReply = parse(&bytes, "a sweep's answer")?;
    labels.apply(&reply.experiments, session).await;
    announce(&reply, &bytes, follows, terminal)?;
    match follows {
        true => follow_sweep(&reply.id, false, session).await,
        false => Ok(ExitCode::SUCCESS),
    }
}

fn announce(
    reply: &GroupReply,
    bytes: &[u8],
    follows: bool,
    terminal: &Terminal,
) -> Result<(), Error> {
    for warning in &reply.warnings {
        terminal.warn(&plain(warning));
    }
    for learned in &reply.learned {
        terminal.note(&format!("each {}", plain(learned)));
    }
    if terminal.json {
        return terminal.print(&String::from_utf8_lossy(bytes));
    }
    let (id, name, count) = (
        plain(&reply.id),
        plain(&reply.name),
        reply.experiments.len(),
    );
    terminal.note(&format!(
        "{}: {}",
        api::counted(count, "experiment"),
        plain(&reply.sweep)
    ));
    if follows {
        terminal.note(&format!("submitted {name} as {id}"));
        return Ok(());
    }
    if terminal.out.is_terminal {
        return terminal.print(&format!("{id}  {name}  (muster show {id})"));
    }
    terminal.print(&id)
}
