//! `muster logs`, and the following of `muster run -f`.

use std::process::ExitCode;

use api::{CauseView, LogItem};

use super::run::follow::report_outputs;
use super::{INTERRUPTED, READ_WINDOW, Session, exit_code, sweep_members, wait};
use crate::error::Error;
use crate::logs::progress_bars::ProgressBars;
use crate::logs::{Follower, LogPrinter, LogQuery, LogReader};
use crate::output::amounts::plain;
use crate::retry::while_unavailable;

/// Options of `muster logs`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An experiment: its id, an id prefix or its name. With --follow, also a sweep
    experiment: String,
    /// Follow the output until the experiment ends
    #[arg(short, long)]
    follow: bool,
    /// Only this attempt
    #[arg(long, value_name = "NUMBER")]
    attempt: Option<u32>,
    /// Only this rank of a multi-node experiment
    #[arg(long, value_name = "NUMBER")]
    rank: Option<u32>,
    /// Start at this record
    #[arg(long, value_name = "NUMBER", requires = "attempt")]
    from: Option<u64>,
    /// Start with this many of the last lines
    #[arg(long, value_name = "LINES", conflicts_with = "from")]
    tail: Option<u64>,
    /// Prefix each line with its time (UTC)
    #[arg(short, long)]
    timestamps: bool,
}

pub(super) async fn run(arguments: Arguments, session: &Session) -> Result<ExitCode, Error> {
    let is_whole =
        arguments.attempt.is_none() && arguments.rank.is_none() && arguments.tail.is_none();
    if arguments.follow
        && is_whole
        && sweep_members::sweep(&arguments.experiment, session)
            .await?
            .is_some()
    {
        let code = follow_sweep(&arguments.experiment, arguments.timestamps, session).await?;
        return Ok(if code == ExitCode::from(INTERRUPTED) {
            code
        } else {
            ExitCode::SUCCESS
        });
    }
    let query = LogQuery {
        experiment: arguments.experiment,
        attempt: arguments.attempt,
        rank: arguments.rank,
        from: arguments.from,
        tail: arguments.tail,
    };
    let follow = arguments.follow;
    let mut printer = LogPrinter::new(&session.terminal, arguments.timestamps, follow);
    if query.rank.is_some() {
        printer = printer.of_one_rank();
    }
    if follow {
        let mut follower = Follower::new(&session.client, query, &session.terminal);
        return Ok(match followed(&mut follower, &mut printer).await? {
            Some(_) => ExitCode::SUCCESS,
            None => ExitCode::from(INTERRUPTED),
        });
    }
    let open = async || LogReader::open(&session.client, &query).await;
    let mut reader = while_unavailable(READ_WINDOW, &session.terminal, open).await?;
    let mut bars = (arguments.tail.is_some() && !session.terminal.json).then(ProgressBars::default);
    while let Some(mut item) = reader.next().await? {
        if let Some(bars) = &mut bars {
            item = bars.collapse(item);
        }
        printer.print(&item).await?;
    }
    for item in bars.into_iter().flat_map(ProgressBars::finish) {
        printer.print(&item).await?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Follows the members of a sweep one after another, and gives the exit code of the first that failed.
pub(super) async fn follow_sweep(
    text: &str,
    timestamps: bool,
    session: &Session,
) -> Result<ExitCode, Error> {
    let mut failure = None;
    for member in sweep_members::sweep(text, session)
        .await?
        .into_iter()
        .flat_map(|sweep| sweep.experiments)
    {
        let parameters = member
            .parameters
            .iter()
            .map(|(name, value)| format!(" {name}={value}"));
        session.terminal.note(&plain(&format!(
            "experiment {} ({}):{}",
            member.number,
            member.id,
            String::from_iter(parameters)
        )));
        let mut follower = Follower::new(
            &session.client,
            LogQuery::all_of(&member.id),
            &session.terminal,
        );
        let Some(cause) = until_end(
            &mut follower,
            &mut LogPrinter::new(&session.terminal, timestamps, true),
        )
        .await?
        else {
            session.terminal.note(&format!(
                "detached; the sweep keeps running: `muster stop {text}` stops it"
            ));
            return Ok(ExitCode::from(INTERRUPTED));
        };
        report_outputs(&member.id, session).await;
        failure = failure.or(cause.as_ref().map_or(Some(1), wait::failure_code));
    }
    Ok(failure.map_or(ExitCode::SUCCESS, exit_code))
}

/// Prints an experiment's output until its end, and gives its exit code; none after Ctrl-C.
pub(super) async fn followed(
    follower: &mut Follower,
    printer: &mut LogPrinter,
) -> Result<Option<ExitCode>, Error> {
    let end = until_end(follower, printer).await?;
    Ok(end.map(|cause| cause.map_or(ExitCode::FAILURE, |cause| exit_code(cause.exit_code))))
}

/// The same with the cause of its end, if the log has one.
async fn until_end(
    follower: &mut Follower,
    printer: &mut LogPrinter,
) -> Result<Option<Option<CauseView>>, Error> {
    let follow = async {
        let mut end = None;
        while let Some(item) = follower.next().await? {
            printer.print(&item).await?;
            if let LogItem::End { cause } = item.item {
                end = Some(cause);
            }
        }
        Ok(end)
    };
    tokio::select! {
        code = follow => code.map(Some),
        interrupted = tokio::signal::ctrl_c() => match interrupted {
            Ok(()) => Ok(None),
            Err(source) => Err(Error::Signal(source)),
        },
    }
}
