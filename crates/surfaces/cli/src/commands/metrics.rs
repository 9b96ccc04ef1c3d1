//! `muster metrics`.

mod from_log;

use api::{GroupMemberView, GroupView, MetricsView, PointPage, PointView, PointsView, SeriesView};
use bytes::Bytes;

use super::{Session, sweep_members};
use crate::client::{encode, parse};
use crate::error::Error;
use crate::output;

/// Rows of a series that a person gets: as many as fit on a screen with the rest.
const ROWS: u32 = 20;
/// Points of a plot: about one for each column of dots.
const PLOT_POINTS: u32 = 160;

/// Options of `muster metrics`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// An experiment (id, start of an id, or name), or the id of a sweep
    experiment: String,
    /// Show this metric's curve
    name: Option<String>,
    /// Use time instead of steps as the axis
    #[arg(long, requires = "name")]
    by_time: bool,
    /// First step; with --by-time, milliseconds since 1970
    #[arg(
        long,
        value_name = "NUMBER",
        requires = "name",
        allow_negative_numbers = true
    )]
    from: Option<i64>,
    /// Last step or time, inclusive
    #[arg(
        long,
        value_name = "NUMBER",
        requires = "name",
        allow_negative_numbers = true
    )]
    to: Option<i64>,
    /// Maximum number of points, 2 to 2000. Longer curves are downsampled (default: 20, or every point with --csv or --json)
    #[arg(long, value_name = "NUMBER", requires = "name")]
    points: Option<u32>,
    /// Show only what this attempt recorded
    #[arg(long, value_name = "NUMBER")]
    attempt: Option<u32>,
    /// Rank of a multi-node experiment (default: the first that has metrics)
    #[arg(long, value_name = "NUMBER")]
    rank: Option<u32>,
    /// Read the metrics from the stored log with this pattern, as `run --metric-pattern` would have (repeatable)
    #[arg(long = "metric-pattern", value_name = "REGEX", value_parser = super::options::metric_pattern)]
    patterns: Vec<String>,
    /// Print CSV
    #[arg(long)]
    csv: bool,
    /// Draw the curve in the terminal
    #[arg(long, requires = "name", conflicts_with = "csv")]
    plot: bool,
}

impl Arguments {
    fn renderer(&self) -> fn(&SeriesView, &output::Look) -> String {
        if self.plot {
            output::plot
        } else {
            output::series
        }
    }
}

pub(super) async fn run(arguments: &Arguments, session: &Session) -> Result<(), Error> {
    if let Some(sweep) = sweep_members::sweep(&arguments.experiment, session).await? {
        return run_for_sweep(&sweep, arguments, session).await;
    }
    let bytes = read(&arguments.experiment, arguments, session).await?;
    match (&arguments.name, arguments.csv) {
        (None, true) => {
            let view: MetricsView = parse(&bytes, "metrics")?;
            session.terminal.print(&output::metrics_csv(&view))
        }
        (None, false) => session.print(&bytes, "metrics", output::metrics),
        (Some(_), true) => {
            let view: SeriesView = parse(&bytes, "a metric")?;
            session.terminal.print(&output::series_csv(&view))
        }
        (Some(_), false) => session.print(&bytes, "a metric", arguments.renderer()),
    }
}

/// The summaries or the curve of one experiment, as JSON. An export without `--points` has a row for every point.
async fn read(experiment: &str, arguments: &Arguments, session: &Session) -> Result<Bytes, Error> {
    #[derive(serde::Deserialize)]
    struct Warned {
        #[serde(default)]
        warnings: Vec<String>,
    }

    let is_for_people = !session.terminal.json && !arguments.csv;
    if !arguments.patterns.is_empty() {
        return from_log::read(experiment, arguments, is_for_people, session).await;
    }
    let path = path(experiment, arguments, is_for_people);
    let bytes = session.read(&path).await?;
    for warning in parse::<Warned>(&bytes, "metrics")?.warnings {
        session.terminal.warn(&output::amounts::plain(&warning));
    }
    if is_for_people || arguments.name.is_none() || arguments.points.is_some() {
        return Ok(bytes);
    }
    let mut view: SeriesView = parse(&bytes, "a metric")?;
    if view.points.iter().all(|points| points.count == 1) {
        return Ok(bytes);
    }

    let (_, query) = path.split_once('?').unwrap_or_default();
    let first = format!("/experiments/{}/metrics/points?{query}", view.experiment);
    let shown: u64 = std::mem::take(&mut view.points)
        .iter()
        .map(|points| points.count)
        .sum();
    let mut next = Some(first.clone());
    while let Some(path) = next {
        let page: PointPage = parse(&session.read(&path).await?, "points")?;
        view.points.extend(page.points.into_iter().map(single));
        next = page
            .cursor
            .map(|cursor| format!("{first}&cursor={}", encode(&cursor)));
    }
    view.total = view.total - shown + view.points.len() as u64;
    Ok(serde_json::to_vec(&view)
        .expect("it has text keys only")
        .into())
}

fn single(PointView { step, at, value }: PointView) -> PointsView {
    PointsView {
        count: 1,
        nans: u64::from(value.is_nan()),
        first_step: step,
        last_step: step,
        first_at: at,
        last_at: at,
        last: value,
        min: value,
        min_step: step,
        max: value,
        max_step: step,
        mean: value,
    }
}

async fn run_for_sweep(
    sweep: &GroupView,
    arguments: &Arguments,
    session: &Session,
) -> Result<(), Error> {
    let read = async |member: &GroupMemberView| read(&member.id, arguments, session).await;
    let answers = sweep_members::for_each(sweep, session, read).await?;
    let (mut parts, mut views, mut documents) = (Vec::new(), Vec::new(), Vec::new());
    for (member, bytes) in &answers {
        let table = match (&arguments.name, arguments.csv) {
            (None, true) => output::metrics_csv(&parse(bytes, "metrics")?),
            (Some(_), true) => output::series_csv(&parse(bytes, "a metric")?),
            _ => String::new(),
        };
        // One header for all.
        for (number, line) in table
            .lines()
            .enumerate()
            .skip(usize::from(!parts.is_empty()))
        {
            parts.push(format!(
                "{},{line}",
                if number == 0 {
                    "experiment"
                } else {
                    &member.id
                }
            ));
        }
        match &arguments.name {
            _ if arguments.csv => {}
            _ if session.terminal.json => {
                documents.push(parse::<serde_json::Value>(bytes, "metrics")?)
            }
            None => views.push((*member, parse(bytes, "metrics")?)),
            Some(_) => parts.push(arguments.renderer()(
                &parse(bytes, "a metric")?,
                &session.terminal.look(),
            )),
        }
    }
    session
        .terminal
        .print(&match (documents.is_empty(), views.is_empty()) {
            (false, _) => sweep_members::json(sweep, &documents),
            (_, false) => output::sweep_metrics(&views, &session.terminal.look()),
            _ => parts.join("\n"),
        })
}

fn path(experiment: &str, arguments: &Arguments, is_for_people: bool) -> String {
    let mut path = format!("/experiments/{}/metrics", encode(experiment));
    let mut query = Vec::new();
    if let Some(name) = &arguments.name {
        path.push_str("/series");
        query.push(format!("name={}", encode(name)));
        if arguments.by_time {
            query.push("by=time".to_owned());
        }
        let rows = is_for_people.then_some(if arguments.plot { PLOT_POINTS } else { ROWS });
        let points = arguments.points.or(rows);
        query.extend(points.map(|points| format!("points={points}")));
        query.extend(arguments.from.map(|from| format!("from={from}")));
        query.extend(arguments.to.map(|to| format!("to={to}")));
    }
    query.extend(arguments.attempt.map(|number| format!("attempt={number}")));
    query.extend(arguments.rank.map(|number| format!("rank={number}")));
    if !query.is_empty() {
        path.push('?');
        path.push_str(&query.join("&"));
    }
    path
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_asks_for_its_name_and_a_list_for_nothing() {
        let list = Arguments {
            experiment: "a b".into(),
            name: None,
            by_time: false,
            from: None,
            to: None,
            points: None,
            attempt: None,
            rank: None,
            csv: false,
            patterns: Vec::new(),
            plot: false,
        };
        assert_eq!(path("a b", &list, true), "/experiments/a%20b/metrics");
        let series = Arguments {
            name: Some("val/acc".into()),
            by_time: true,
            from: Some(-5),
            attempt: Some(2),
            ..list
        };
        assert_eq!(
            path("a b", &series, true),
            "/experiments/a%20b/metrics/series?name=val%2Facc&by=time&points=20&from=-5&attempt=2"
        );
        assert!(!path("a b", &series, false).contains("points"));
    }
}
