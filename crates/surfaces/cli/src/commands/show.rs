//! `muster show`.

use std::time::Duration;

use api::{ExperimentDetail, ExperimentList, GroupView, InstalledView, SamplesView, SourceChanges};

use super::{GROUP_PREFIX, READ_WINDOW, Session};
use crate::client::{encode, parse};
use crate::error::Error;
use crate::output;
use crate::output::amounts::plain;
use crate::retry::while_unavailable;

/// How long the page waits for what was used: it is wanted at once, and `muster usage` has the patience.
const USED_PATIENCE: Duration = Duration::from_secs(3);

/// Options of `muster show`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An experiment (id, id prefix or name), or the id of a sweep
    experiment: String,
    /// Show this metric in a sweep's table (repeatable; default: the first four by name)
    #[arg(long = "metric", value_name = "NAME")]
    metrics: Vec<String>,
    /// Print its uncommitted changes as a patch for `git apply`
    #[arg(long, conflicts_with = "metrics")]
    diff: bool,
    /// Print its installed packages as `name==version`
    #[arg(long, conflicts_with_all = ["metrics", "diff"])]
    packages: bool,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    if arguments.diff {
        return show_changes(arguments, session).await;
    }
    if arguments.packages {
        let path = format!("/experiments/{}/packages", encode(&arguments.experiment));
        session.show(&path, "a list of packages", packages).await?;
        session
            .terminal
            .note("packages that are installed from the submitted code are not listed");
        return Ok(());
    }
    if !arguments.experiment.starts_with(GROUP_PREFIX) {
        return match show_experiment(arguments, session).await {
            Err(error) if error.is_unknown() => show_group(arguments, session)
                .await
                .map_err(|other| if other.is_unknown() { error } else { other }),
            shown => shown,
        };
    }
    match show_group(arguments, session).await {
        // A person may have named an experiment so.
        Err(error) if error.is_unknown() => match show_experiment(arguments, session).await {
            Err(other) if other.is_unknown() => Err(error),
            shown => shown,
        },
        shown => shown,
    }
}

fn packages(view: &InstalledView, _look: &output::Look) -> String {
    if view.packages.is_empty() {
        return "no packages are listed: it has not started, or used only local packages or those of its node".to_owned();
    }
    let lines = view
        .packages
        .iter()
        .map(|(name, version)| format!("{name}=={version}"));
    lines
        .map(|line| plain(&line))
        .collect::<Vec<_>>()
        .join("\n")
}

/// What is about the patch goes to standard error, so that the patch is all that a program reads.
async fn show_changes(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let path = format!("/experiments/{}/changes", encode(&arguments.experiment));
    let get = async || session.client.get(&path).await;
    let bytes = while_unavailable(READ_WINDOW, &session.terminal, get).await?;
    if session.terminal.json {
        return session.terminal.print(&String::from_utf8_lossy(&bytes));
    }
    let changes: SourceChanges = parse(&bytes, "changes of code")?;
    let (about, patch) = output::changes(&changes, &session.terminal.look());
    for line in about.lines() {
        session.terminal.note(line);
    }
    match patch.is_empty() {
        true => Ok(()),
        false => session.terminal.print(&patch),
    }
}

async fn show_group(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let path = format!("/groups/{}", encode(&arguments.experiment));
    let text = |group: &GroupView, look: &_| output::group_page(group, &arguments.metrics, look);
    session.show(&path, "a group", text).await
}

async fn show_experiment(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let path = format!("/experiments/{}", encode(&arguments.experiment));
    let get = async || session.client.get(&path).await;
    let bytes = while_unavailable(READ_WINDOW, &session.terminal, get).await?;
    if !arguments.metrics.is_empty() {
        let note =
            "--metric applies only to a sweep; `muster metrics` shows the metrics of an experiment";
        session.terminal.note(note);
    }
    let used = match session.terminal.json {
        true => Vec::new(), // printed as it came
        false => {
            let detail = parse(&bytes, "an experiment")?;
            tokio::join!(used(&detail, session), note_children(&detail, session)).0
        }
    };
    session.print(&bytes, "an experiment", |detail, look| {
        output::experiment_page(detail, &used, look)
    })
}

/// It is only a hint, so a failed or slow search does not delay the page.
async fn note_children(detail: &ExperimentDetail, session: &Session) {
    let condition = format!("parent = '{}'", detail.summary.id);
    let path = format!("/experiments?all=true&limit=1&where={}", encode(&condition));
    if let Ok(Ok(bytes)) = tokio::time::timeout(USED_PATIENCE, session.client.get(&path)).await
        && parse::<ExperimentList>(&bytes, "a list").is_ok_and(|list| !list.experiments.is_empty())
    {
        session.terminal.note(&format!(
            "it has child runs: muster ls --all --where \"{condition}\""
        ));
    }
}

/// Lines about what the last attempt used. Asked once: a page about an experiment whose machine just went away is wanted
/// at once, and says that this part is missing.
async fn used(detail: &ExperimentDetail, session: &Session) -> Vec<(&'static str, String)> {
    let Some(attempt) = detail.attempts.last() else {
        return Vec::new();
    };
    let id = encode(&detail.summary.id);
    let path = format!(
        "/experiments/{id}/samples?attempt={}&points=1",
        attempt.number
    );
    let read = tokio::time::timeout(USED_PATIENCE, session.client.get(&path));
    let Ok(read) = read.await else {
        let text = "this is slow to load: `muster usage` waits for it";
        return vec![("not known", text.to_owned())];
    };
    match read.and_then(|bytes| parse::<SamplesView>(&bytes, "samples")) {
        Ok(view) => output::usage_lines(&view),
        Err(error) => vec![("not known", error.to_string())],
    }
}
