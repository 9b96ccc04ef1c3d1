//! The following of `muster run -f`.

use std::process::ExitCode;

use api::{ExperimentDetail, SubmitReply};

use super::super::logs::followed;
use super::super::{INTERRUPTED, Session};
use crate::client::{encode, parse};
use crate::error::Error;
use crate::logs::{Follower, LogPrinter, LogQuery};
use crate::output;
use crate::output::amounts::plain;

/// Prints the output until the end and gives the experiment's exit code. Ctrl-C leaves it running.
pub(in crate::commands) async fn follow(
    reply: &SubmitReply,
    session: &Session,
) -> Result<ExitCode, Error> {
    let id = plain(&reply.id);
    let mut follower = Follower::new(
        &session.client,
        LogQuery::all_of(&reply.id),
        &session.terminal,
    );
    let mut printer = LogPrinter::new(&session.terminal, false, true);
    let goes_on = |why: &str| {
        session.terminal.note(&format!(
            "{why}; {id} keeps running: `muster logs -f {id}` follows it again, `muster stop {id}` stops it"
        ));
    };
    match followed(&mut follower, &mut printer).await {
        Ok(Some(code)) => {
            report_outputs(&reply.id, session).await;
            Ok(code)
        }
        Ok(None) => {
            goes_on("detached");
            Ok(ExitCode::from(INTERRUPTED))
        }
        Err(error) => {
            if error.may_pass() {
                goes_on("the node is lost");
            }
            Err(error)
        }
    }
}

/// Says what was kept and what was not. The job's exit code matters more, so a failure here is only a warning.
pub(crate) async fn report_outputs(id: &str, session: &Session) {
    let answer = session
        .client
        .get(&format!("/experiments/{}", encode(id)))
        .await;
    let detail = answer.and_then(|bytes| parse::<ExperimentDetail>(&bytes, "an experiment"));
    let attempts = match detail {
        Ok(detail) => detail.attempts,
        Err(error) => {
            return session
                .terminal
                .warn(&format!("cannot list the outputs: {error}"));
        }
    };
    for kept in attempts.last().iter().flat_map(|attempt| &attempt.outputs) {
        if kept.files > 0 {
            session.terminal.note(&format!(
                "outputs: {} (muster get {})",
                output::kept_outputs(kept),
                plain(id)
            ));
        }
        for line in &kept.left_out {
            session.terminal.warn(&format!("not kept: {}", plain(line)));
        }
    }
}
