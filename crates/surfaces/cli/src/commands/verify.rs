//! `muster verify`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use api::{
    ExperimentDetail, RerunRequest, SignedVerification, SubmitReply, Tolerances, Verification,
};

use super::{READ_WINDOW, Session};
use crate::client::{Request, encode, parse};
use crate::error::Error;
use crate::output::amounts::plain;
use crate::retry::while_unavailable;
use crate::{output, verification_file};

/// Between two looks at a repetition: a person waits for hours, or for seconds.
const LOOK: Duration = Duration::from_millis(500);
/// What the process returns when the repetition came to something else.
const DIFFERENT: u8 = 3;
/// What it returns when there was nothing to compare.
const NOTHING: u8 = 4;

/// Options of `muster verify`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An ended experiment: its id, an id prefix or its name
    #[arg(required_unless_present = "check")]
    experiment: Option<String>,
    /// Rerun on this node (default: any that fits)
    #[arg(long, value_name = "NODE", conflicts_with = "against")]
    on: Option<String>,
    /// Compare with this ended experiment instead of rerunning
    #[arg(long, value_name = "EXPERIMENT")]
    against: Option<String>,
    /// Accept a and b if abs(a - b) <= T + T * abs(a); 0 requires identical bits
    #[arg(long, value_name = "T", default_value = "0")]
    tolerance: f64,
    /// Tolerance for one metric (repeatable)
    #[arg(long = "tolerance-of", value_name = "METRIC=T", value_parser = tolerance_of)]
    tolerances: Vec<String>,
    /// Ignore this metric or output, such as seconds or log/* (repeatable)
    #[arg(long, value_name = "NAME")]
    ignore: Vec<String>,
    /// Directory for the report
    #[arg(long, value_name = "DIR", default_value = ".")]
    report: PathBuf,
    /// Check the signature of a JSON or HTML report; needs no node
    #[arg(long, value_name = "FILE", conflicts_with_all = ["experiment", "on", "against", "tolerance", "tolerances", "ignore", "report"])]
    check: Option<PathBuf>,
}

impl Arguments {
    /// The report that is to be checked, for which no node is needed.
    pub(super) fn offline(&self) -> Option<&Path> {
        self.check.as_deref()
    }
}

fn tolerance_of(text: &str) -> Result<String, String> {
    let limit = text.rsplit_once('=').and_then(|(name, limit)| {
        let limit: f64 = limit.parse().ok()?;
        (!name.is_empty() && limit.is_finite() && limit >= 0.0).then_some(limit)
    });
    match limit {
        Some(_) if text.contains(',') => Err("a name with a comma cannot be sent".to_owned()),
        Some(_) => Ok(text.to_owned()),
        None => Err("write METRIC=T, such as loss=1e-3".to_owned()),
    }
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<ExitCode, Error> {
    let experiment = arguments.experiment.as_deref().unwrap_or_default(); // clap wants one of both
    verification_file::check_directory(&arguments.report)?;
    let mut original = look(session, experiment).await?;
    // A name is also that of its repetitions, of which the newest was found.
    while original.summary.name == experiment
        && let Some(origin) = original
            .origin
            .as_ref()
            .filter(|origin| origin.how == "rerun")
    {
        let earlier = look(session, &origin.experiment).await?;
        if earlier.summary.state == "stopped" {
            break;
        }
        original = earlier;
    }
    // The id alone would mean the latest job of a task that was enqueued again.
    let id = match experiment.starts_with("job:") {
        true => experiment.to_owned(),
        false => original.summary.id.clone(),
    };
    let repeat = match &arguments.against {
        Some(repeat) => repeat.clone(),
        None => {
            let repeat = run_again(arguments, &original, session).await?;
            wait_for_end(&id, &repeat, session).await?;
            repeat
        }
    };
    let path = format!(
        "/experiments/{}/verification?repeat={}&tolerance={}&tolerances={}&ignore={}",
        encode(&id),
        encode(&repeat),
        arguments.tolerance,
        encode(&arguments.tolerances.join(",")),
        encode(&arguments.ignore.join(",")),
    );
    let get = async || session.client.get(&path).await;
    let bytes = while_unavailable(READ_WINDOW, &session.terminal, get).await?;
    let signed: SignedVerification = parse(&bytes, "a verification")?;
    let files = verification_file::write(&arguments.report, &signed)?;
    if session.terminal.json {
        session.terminal.print(&String::from_utf8_lossy(&bytes))?;
    } else {
        let look = session.terminal.look();
        session
            .terminal
            .print(&output::verification(&signed.verification, &look))?;
    }
    for option in unused_options(&signed.verification) {
        let warning = format!("{} matches nothing in these runs", plain(&option));
        session.terminal.warn(&warning);
    }
    for file in files {
        session
            .terminal
            .note(&format!("signed report: {}", file.display()));
    }
    Ok(match signed.verification.verdict.as_str() {
        "identical" | "within-tolerance" => ExitCode::SUCCESS,
        "nothing-to-compare" => ExitCode::from(NOTHING),
        _ => ExitCode::from(DIFFERENT),
    })
}

/// The options that name no metric or output. A misspelled `--tolerance-of` leaves its metric with the general tolerance.
fn unused_options(verification: &Verification) -> Vec<String> {
    let metrics = || verification.metrics.iter().map(|metric| &metric.name);
    let outputs = verification.outputs.iter().map(|output| &output.path);
    let names = Vec::from_iter(metrics().chain(outputs));
    let is_used = |pattern: &&String| names.iter().any(|name| Tolerances::covers(pattern, name));
    let Tolerances {
        metrics: own,
        ignored,
        ..
    } = &verification.tolerances;
    let own = own
        .iter()
        .filter(|(name, _)| metrics().all(|known| known != name));
    let ignored = ignored.iter().filter(|pattern| !is_used(pattern));
    (own.map(|(name, _)| format!("--tolerance-of {name}")))
        .chain(ignored.map(|pattern| format!("--ignore {pattern}")))
        .collect()
}

async fn look(session: &Session, experiment: &str) -> Result<ExperimentDetail, Error> {
    let path = format!("/experiments/{}", encode(experiment));
    let get = async || session.client.get(&path).await;
    let bytes = while_unavailable(READ_WINDOW, &session.terminal, get).await?;
    parse(&bytes, "an experiment")
}

/// Submits it once more; one that did not end by itself is refused here, before a machine is used for it.
async fn run_again(
    arguments: &Arguments,
    original: &ExperimentDetail,
    session: &Session,
) -> Result<String, Error> {
    let summary = &original.summary;
    if !matches!(summary.state.as_str(), "finished" | "failed") {
        return Err(Error::NothingToRepeat {
            id: summary.id.clone(),
            state: summary.state.clone(),
        });
    }
    let mut kept = original
        .attempts
        .iter()
        .flat_map(|attempt| &attempt.outputs);
    if let Some(why) = kept.find_map(|kept| kept.gone.as_ref()) {
        return Err(Error::Environment {
            problem: format!("the outputs of {} are gone: {why}", summary.id),
            hint: format!(
                "`muster rerun {}` runs it again, and `muster compare` compares the metrics",
                summary.id
            ),
        });
    }
    if original.changed_registry || !original.models.is_empty() {
        let warning = "the repeat runs the same code, so it also registers models and moves aliases if the original did";
        session.terminal.warn(warning);
    }
    let request = RerunRequest {
        node: arguments.on.clone(),
        from_checkpoint: false,
        fail_if_impossible: true,
    };
    let labels = super::edit::Labels::default()
        .for_copy_of(&summary.id, session)
        .await?;
    let path = format!("/experiments/{}/rerun", encode(&summary.id));
    let bytes = session
        .change(|| Request::json(&path, &request).making_copies())
        .await?;
    let reply: SubmitReply = parse(&bytes, "a submission's answer")?;
    for warning in &reply.warnings {
        session.terminal.warn(&plain(warning));
    }
    labels.apply(std::slice::from_ref(&reply.id), session).await;
    let (id, repeat) = (plain(&summary.id), plain(&reply.id));
    session.terminal.note(&format!(
        "{id} is run again as {repeat}; `muster verify {id} --against {repeat}` resumes this check. The name now refers to {repeat}"
    ));
    Ok(reply.id)
}

async fn wait_for_end(original: &str, repeat: &str, session: &Session) -> Result<(), Error> {
    let mut said = String::new();
    loop {
        let detail = look(session, repeat).await?;
        let summary = &detail.summary;
        let now = format!("{} is {}: {}", repeat, summary.state, summary.reason);
        if now != said {
            session.terminal.note(&plain(&now));
            said = now;
        }
        match summary.state.as_str() {
            "finished" | "failed" => return Ok(()),
            "stopped" => {
                return Err(Error::NothingToRepeat {
                    id: repeat.to_owned(),
                    state: format!("stopped, so there is no result for {original}"),
                });
            }
            _ => tokio::time::sleep(LOOK).await,
        }
    }
}

/// Checks a report without any node.
pub(super) fn check(path: &Path) -> Result<String, Error> {
    let signed = verification_file::read(path)?;
    Ok(output::checked_verification(&signed))
}
