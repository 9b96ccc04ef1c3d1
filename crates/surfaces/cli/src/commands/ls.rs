//! `muster ls`.

use api::{ExperimentList, ExperimentSummary, GroupSummary};

use crate::client::{encode, parse};
use crate::error::Error;
use crate::output;

use super::Session;

/// Options of `muster ls`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Fields: params.NAME, metrics.NAME (the last value), tags.NAME, id, name, state, user, project, parent,
sweep, queue, notes, archived, created, started, ended.

Examples:
  muster ls --where 'params.lr < 0.01 and metrics.accuracy > 0.9' --sort metrics.loss
  muster ls --project vision --sort -metrics.accuracy --limit 5
  muster ls --all --columns 'params.*,metrics.*' --csv > experiments.csv"
)]
pub struct Arguments {
    /// Include ended experiments and drafts
    #[arg(short, long)]
    all: bool,
    /// Only this state: draft, queued, placed, running, stopping, finished, failed, stopped or lost
    #[arg(long, value_name = "STATE")]
    state: Option<String>,
    /// Only this user's experiments
    #[arg(long)]
    user: Option<String>,
    /// Only this queue
    #[arg(long)]
    queue: Option<String>,
    /// Only this name
    #[arg(long)]
    name: Option<String>,
    /// Only this sweep; implies --all
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Only this project; implies --all
    #[arg(long)]
    project: Option<String>,
    /// Only experiments that match; implies --all
    #[arg(long = "where", value_name = "CONDITION")]
    condition: Option<String>,
    /// Sort by these fields, separated by commas; -FIELD sorts in descending order [default: newest first]
    #[arg(long, value_name = "FIELDS", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Show these fields, separated by commas [default: those in --where and --sort]
    #[arg(long, value_name = "FIELDS")]
    columns: Option<String>,
    /// Print CSV
    #[arg(long)]
    csv: bool,
    /// List sweeps instead
    #[arg(long, conflicts_with_all = ["project", "condition", "sort", "columns", "csv"])]
    groups: bool,
    /// Most rows [default: 100, or all with --csv]
    #[arg(long)]
    limit: Option<u64>,
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    if arguments.groups {
        return list_groups(arguments, session).await;
    }
    let limit = arguments.limit();
    let mut list: ExperimentList = parse(
        &session.read(&path(arguments, limit)).await?,
        "a list of experiments",
    )?;
    while let Some(cursor) = list
        .cursor
        .as_ref()
        .filter(|_| (list.experiments.len() as u64) < limit)
    {
        let next = format!(
            "{}&cursor={}",
            path(arguments, limit - list.experiments.len() as u64),
            encode(cursor)
        );
        let page: ExperimentList = parse(&session.read(&next).await?, "a list of experiments")?;
        let new_columns: Vec<_> = page
            .columns
            .into_iter()
            .filter(|name| !list.columns.contains(name))
            .collect();
        list.columns.extend(new_columns);
        list.experiments.extend(page.experiments);
        (list.cursor, list.more) = (page.cursor, page.more);
    }
    list.warnings
        .iter()
        .for_each(|warning| session.terminal.warn(warning));
    if arguments.csv || !list.columns.is_empty() {
        warn_of_remarks(&list, session);
    }
    let look = session.terminal.look();
    session.terminal.print(&if session.terminal.json {
        serde_json::to_string(&list).expect("wire types have string keys only")
    } else if arguments.csv {
        output::experiments_csv(&list)
    } else if list.experiments.is_empty()
        && (arguments.all || arguments.condition.is_some() || arguments.project.is_some())
    {
        "no experiments match\n".to_owned()
    } else if list.columns.is_empty() {
        output::experiments(&list, &look)
    } else {
        output::experiment_columns(&list, &look)
    })
}

/// Only the default table has a column for these.
fn warn_of_remarks(list: &ExperimentList, session: &Session) {
    let warn = |remark: &str, applies: fn(&ExperimentSummary) -> bool| {
        let marked = list.experiments.iter().filter(|one| applies(one));
        let ids = Vec::from_iter(marked.map(|one| one.id.as_str()));
        if !ids.is_empty() {
            session
                .terminal
                .warn(&format!("{remark}: {}", ids.join(", ")));
        }
    };
    warn("edited after their end (see `muster audit -e ID`)", |one| {
        one.edited
    });
    warn(
        "of attempts after which their job started over",
        ExperimentSummary::is_discarded,
    );
}

async fn list_groups(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    let mut groups: Vec<GroupSummary> = parse(&session.read("/groups").await?, "a list of groups")?;
    let limit = usize::try_from(arguments.limit()).unwrap_or(usize::MAX);
    if groups.len() > limit {
        session.terminal.note(&format!(
            "{} older sweeps are not listed: --limit shows them",
            groups.len() - limit
        ));
        groups.truncate(limit);
    }
    let bytes = serde_json::to_vec(&groups).expect("wire types have string keys only");
    session.print(&bytes.into(), "a list of groups", output::groups)
}

impl Arguments {
    fn limit(&self) -> u64 {
        self.limit
            .filter(|limit| *limit > 0)
            .unwrap_or(if self.csv { u64::MAX } else { 100 })
    }
}

fn path(arguments: &Arguments, limit: u64) -> String {
    let mut path = format!("/experiments?all={}&limit={limit}", arguments.all);
    let filters = [
        ("state", &arguments.state),
        ("user", &arguments.user),
        ("queue", &arguments.queue),
        ("name", &arguments.name),
        ("group", &arguments.group),
        ("project", &arguments.project),
        ("where", &arguments.condition),
        ("sort", &arguments.sort),
        ("columns", &arguments.columns),
    ];
    for (filter, value) in filters {
        if let Some(value) = value {
            path.push_str(&format!("&{filter}={}", encode(value)));
        }
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_are_escaped() {
        let arguments = Arguments {
            all: true,
            state: None,
            user: Some("a&b=c d".into()),
            queue: None,
            name: Some("é".into()),
            group: None,
            groups: false,
            project: None,
            condition: None,
            sort: None,
            columns: None,
            csv: false,
            limit: None,
        };
        assert_eq!(
            path(&arguments, 5),
            "/experiments?all=true&limit=5&user=a%26b%3Dc%20d&name=%C3%A9"
        );
    }
}
