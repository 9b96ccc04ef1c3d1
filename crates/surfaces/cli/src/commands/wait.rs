//! `muster wait`.

use std::process::ExitCode;
use std::time::Duration;

use api::{CauseView, ExperimentDetail};
use types::{DurationMs, parse_duration};

use super::{Session, exit_code, sweep_members};
use crate::client::{encode, parse};
use crate::error::Error;
use crate::output::amounts::plain;
use crate::retry::while_unavailable;

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// A wait outlasts a restart of its node.
const UNAVAILABLE_WINDOW: Duration = Duration::from_mins(5);
/// As timeout(1) has it.
const TIMED_OUT: u8 = 124;

/// Options of `muster wait`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Exits with 0 if all succeeded or met their stop rule, else with the code of the first that did not."
)]
pub struct Arguments {
    /// Experiments or sweeps: ids, id prefixes or names
    #[arg(required = true, value_name = "EXPERIMENT")]
    experiments: Vec<String>,
    /// Give up after this long, and exit with 124
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    timeout: Option<DurationMs>,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    let mut ids = Vec::new();
    for text in &arguments.experiments {
        match sweep_members::sweep(text, session).await? {
            Some(sweep) => ids.extend(sweep.experiments.into_iter().map(|member| member.id)),
            None => {
                let bytes = session
                    .read(&format!("/experiments/{}", encode(text)))
                    .await?;
                ids.push(
                    parse::<ExperimentDetail>(&bytes, "an experiment")?
                        .summary
                        .id,
                );
            }
        }
    }
    let all = async {
        let mut failure = None;
        for id in &ids {
            failure = failure.or(wait_for(id, session).await?);
        }
        Ok(failure.map_or(ExitCode::SUCCESS, exit_code))
    };
    let limit = arguments
        .timeout
        .map_or(Duration::MAX, |time| Duration::from_millis(time.0));
    tokio::time::timeout(limit, all)
        .await
        .unwrap_or_else(|_elapsed| {
            session
                .terminal
                .note("timed out; the experiments keep running");
            Ok(ExitCode::from(TIMED_OUT))
        })
}

/// Prints how it ended, and returns its exit code if it failed.
async fn wait_for(id: &str, session: &Session) -> Result<Option<i32>, Error> {
    let (path, mut pause) = (format!("/experiments/{}", encode(id)), FIRST_PAUSE);
    loop {
        let bytes = while_unavailable(UNAVAILABLE_WINDOW, &session.terminal, async || {
            session.client.get(&path).await
        })
        .await?;
        let ExperimentDetail {
            summary,
            cause,
            attempts,
            ..
        } = parse(&bytes, "an experiment")?;
        if ["finished", "failed", "stopped", "lost"].contains(&summary.state.as_str()) {
            let reason = cause
                .as_ref()
                .filter(|_| summary.state != "finished")
                .map(|cause| format!(": {}", plain(&cause.text)));
            session.terminal.print(&match session.terminal.json {
                true => serde_json::json!(summary).to_string(),
                false => format!(
                    "{}  {}  {}{}",
                    summary.id,
                    plain(&summary.name),
                    summary.state,
                    reason.unwrap_or_default()
                ),
            })?;
            let kept = attempts
                .last()
                .into_iter()
                .flat_map(|attempt| &attempt.outputs);
            for line in kept.flat_map(|kept| &kept.left_out) {
                session.terminal.warn(&format!("not kept: {}", plain(line)));
            }
            return Ok(cause
                .as_ref()
                .map_or((summary.state != "finished").then_some(1), failure_code));
        }
        tokio::time::sleep(pause).await;
        pause = LONGEST_PAUSE.min(pause * 3 / 2);
    }
}

/// `None` if it succeeded or met its stop rule.
pub(super) fn failure_code(cause: &CauseView) -> Option<i32> {
    Some(cause.exit_code).filter(|code| *code != 0 && cause.kind != "rule-met")
}
