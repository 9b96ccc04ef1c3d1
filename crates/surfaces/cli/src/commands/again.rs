//! `muster clone` and `muster rerun`.

use std::process::ExitCode;

use api::{CloneRequest, GroupOriginal, GroupRequest, RerunRequest, SubmitReply};
use serde::Serialize;

use super::edit::Labels;
use super::options::Options;
use super::{IDEMPOTENCY_KEY, Session, WRITE_WINDOW, run};
use crate::client::{Request, encode, header_value, parse};
use crate::error::Error;
use crate::retry::while_unavailable;

/// What both have.
#[derive(Debug, clap::Args)]
pub(super) struct Submission {
    /// Idempotency key: submissions with the same key run once (default: random)
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Fail at once if no node could ever run it
    #[arg(long)]
    fail_if_impossible: bool,
    /// Follow the output, and exit with the command's exit code
    #[arg(short, long)]
    follow: bool,
    /// Resume from its last checkpoint
    #[arg(long)]
    from_checkpoint: bool,
}

/// Options of `muster clone`. What is not said stays as it was.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "An option that is not given keeps the original's value instead of its default.\n--env, --param, --secret, --data, --output and --mount add to the original's."
)]
pub struct Clone {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
    #[command(flatten)]
    submission: Submission,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    labels: Labels,
    #[command(flatten)]
    sweep: run::Sweep,
    /// A different command, with its arguments
    #[arg(trailing_var_arg = true, value_name = "COMMAND", help_heading = None)]
    command: Vec<String>,
}

/// Options of `muster rerun`.
#[derive(Debug, clap::Args)]
pub struct Rerun {
    /// An experiment: its id, an id prefix or its name
    experiment: String,
    /// Run on this node (default: any that fits)
    #[arg(long, value_name = "NODE")]
    on: Option<String>,
    #[command(flatten)]
    submission: Submission,
}

pub(super) async fn make_clone(arguments: &Clone, session: &Session) -> Result<ExitCode, Error> {
    let request = CloneRequest {
        command: arguments.command.clone(),
        from_checkpoint: arguments.submission.from_checkpoint,
        fail_if_impossible: arguments.submission.fail_if_impossible,
        ..arguments.options.changes()?
    };
    if let Some(warning) = run::sbatch::warning_for_clone(&arguments.command) {
        session.terminal.warn(&warning);
    }
    let sweep = arguments.sweep.sweep.as_deref().unwrap_or_default();
    run::clone_paths::warn(&arguments.experiment, &request, sweep, session).await;
    let submission = &arguments.submission;
    if arguments.sweep.sweep.is_some() {
        let key = header_value(&run::key_of(submission.key.as_deref()), "--key")?;
        let mut group = GroupRequest::default();
        group.experiment.fail_if_impossible = submission.fail_if_impossible;
        group.original = Some(GroupOriginal {
            experiment: arguments.experiment.clone(),
            changes: request,
        });
        let labels = arguments
            .labels
            .for_copy_of(&arguments.experiment, session)
            .await?;
        return run::sweep::submit(
            group,
            (&arguments.sweep, &labels, submission.follow),
            &key,
            session,
        )
        .await;
    }
    let verb = (arguments.experiment.as_str(), "clone");
    submit(verb, &request, (submission, &arguments.labels), session).await
}

pub(super) async fn rerun(arguments: &Rerun, session: &Session) -> Result<ExitCode, Error> {
    let submission = &arguments.submission;
    let request = RerunRequest {
        node: arguments.on.clone(),
        from_checkpoint: submission.from_checkpoint,
        fail_if_impossible: submission.fail_if_impossible,
    };
    let verb = (arguments.experiment.as_str(), "rerun");
    submit(verb, &request, (submission, &Labels::default()), session).await
}

async fn submit<T: Serialize>(
    (experiment, verb): (&str, &str),
    request: &T,
    (submission, labels): (&Submission, &Labels),
    session: &Session,
) -> Result<ExitCode, Error> {
    let key = header_value(&run::key_of(submission.key.as_deref()), "--key")?;
    let labels = labels.for_copy_of(experiment, session).await?;
    let path = format!("/experiments/{}/{verb}", encode(experiment));
    let ask = async || {
        let request = Request::json(&path, request)
            .making_copies()
            .header(IDEMPOTENCY_KEY, key.clone());
        session.client.ask(request).await
    };
    let bytes = while_unavailable(WRITE_WINDOW, &session.terminal, ask).await?;
    let reply: SubmitReply = parse(&bytes, "a submission's answer")?;
    labels.apply(std::slice::from_ref(&reply.id), session).await;
    run::announce(submission.follow, &reply, &bytes, session)?;
    match submission.follow {
        true => run::follow(&reply, session).await,
        false => Ok(ExitCode::SUCCESS),
    }
}
