//! `muster metrics --metric-pattern`: metrics from the stored log. The record itself stays as it is.

use std::collections::{BTreeMap, BTreeSet};

use api::{
    ExperimentDetail, LogItem, MetricSummary, MetricsView, PointView, PointsView, SeriesView,
};
use bytes::Bytes;
use formats::curves::lines::{Counting, Line, LineBuffer, LineMetrics};
use formats::metric_pattern::MetricPattern;

use super::{Arguments, PLOT_POINTS, ROWS, single};
use crate::client::{encode, parse};
use crate::commands::Session;
use crate::error::Error;
use crate::logs::{LogQuery, LogReader};

type Curves = BTreeMap<String, Vec<PointView>>;

/// The same JSON as the node gives for recorded metrics. By default it covers the last attempt and those that it resumes.
pub(super) async fn read(
    experiment: &str,
    arguments: &Arguments,
    is_for_people: bool,
    session: &Session,
) -> Result<Bytes, Error> {
    let path = format!("/experiments/{}", encode(experiment));
    let detail: ExperimentDetail = parse(&session.read(&path).await?, "an experiment")?;
    let last = u32::try_from(detail.attempts.len())
        .ok()
        .filter(|count| *count > 0); // A tracked run has none.
    let (experiment, attempt, rank) = (
        detail.summary.id,
        arguments.attempt.or(last),
        arguments.rank.unwrap_or(0),
    );
    let query = LogQuery {
        attempt: arguments.attempt,
        rank: last.map(|_| rank),
        ..LogQuery::all_of(&experiment)
    };
    let chosen = (detail.attempts.iter()).find(|one| Some(one.number) == attempt);
    let is_complete =
        chosen.is_none_or(|one| (one.cause.as_ref()).is_some_and(|cause| cause.kind == "finished"));
    let mut curves = curves_of(&query, &arguments.patterns, is_complete, session).await?;
    for points in curves.values_mut() {
        points.sort_by_key(|point| axis(arguments, point));
    }

    let (attempt, warnings) = (attempt.unwrap_or(1), Vec::new());
    let Some(name) = &arguments.name else {
        let metrics = curves
            .into_iter()
            .map(|(name, points)| MetricSummary {
                name,
                points: summary(&points),
            })
            .collect();
        return Ok(serde_json::json!(MetricsView {
            experiment,
            attempt,
            rank,
            metrics,
            warnings
        })
        .to_string()
        .into());
    };
    let mut points = curves.remove(name).ok_or_else(|| Error::Environment {
        problem: format!("the pattern finds no {name} in the log of {experiment}"),
        hint: format!("it needs a group (?<{name}>…) that matches a number; `muster logs {experiment}` shows the lines"),
    })?;
    let range = arguments.from.unwrap_or(i64::MIN)..=arguments.to.unwrap_or(i64::MAX);
    points.retain(|point| range.contains(&axis(arguments, point)));
    let by = if arguments.by_time { "time" } else { "step" }.to_owned();
    let (name, total) = (name.clone(), points.len() as u64);
    let points = rows(&points, arguments, is_for_people);
    Ok(serde_json::json!(SeriesView {
        experiment,
        attempt,
        rank,
        name,
        by,
        total,
        points,
        warnings
    })
    .to_string()
    .into())
}

fn axis(arguments: &Arguments, point: &PointView) -> i64 {
    match arguments.by_time {
        true => point.at.cast_signed(),
        false => point.step,
    }
}

fn rows(points: &[PointView], arguments: &Arguments, is_for_people: bool) -> Vec<PointsView> {
    let rows = arguments
        .points
        .or(is_for_people.then_some(if arguments.plot { PLOT_POINTS } else { ROWS }));
    let per_row = rows.map_or(1, |rows| points.len().div_ceil(rows.max(1) as usize).max(1));
    points.chunks(per_row).map(summary).collect()
}

/// `is_complete`: the last attempt finished, so a last line without a line break is not cut off.
async fn curves_of(
    query: &LogQuery,
    patterns: &[String],
    is_complete: bool,
    session: &Session,
) -> Result<Curves, Error> {
    let patterns: Vec<MetricPattern> = patterns.iter().flat_map(|text| text.parse()).collect(); // The option checked them.
    let (mut curves, mut warnings) = (Curves::new(), BTreeSet::new());
    let (mut number, mut current) = (None, AttemptReader::new(&patterns, &curves));

    let mut reader = LogReader::open(&session.client, query).await?;
    while let Some(read) = reader.next().await? {
        match read.item {
            LogItem::Console {
                attempt,
                stream,
                text,
                at,
                ..
            } if ["stdout", "stderr"].contains(&stream.as_str()) => {
                if number.replace(attempt).is_some_and(|last| last != attempt) {
                    warnings.extend(current.finish(&patterns, &mut curves));
                    current = AttemptReader::new(&patterns, &curves);
                }
                current.add(stream == "stdout", &text, at);
            }
            LogItem::Gap { .. } => {
                warnings.insert("the log has a gap, so points may be missing".to_owned());
            }
            _ => {}
        }
    }
    if is_complete {
        current.add(true, "\n", current.last_at);
        current.add(false, "\n", current.last_at);
    }
    warnings.extend(current.finish(&patterns, &mut curves));

    for warning in &warnings {
        session.terminal.warn(warning);
    }
    Ok(curves)
}

/// Finds the points in the output of one attempt.
struct AttemptReader {
    metrics: LineMetrics,
    buffers: [LineBuffer; 2],
    curves: Curves,
    last_at: u64,
}

impl AttemptReader {
    /// Points without a step follow those of the `earlier` attempts.
    fn new(patterns: &[MetricPattern], earlier: &Curves) -> Self {
        let mut counting = Counting::default();
        for (name, points) in earlier {
            if let Some(last) = points.last() {
                counting.follow(name.clone(), last.step);
            }
        }
        Self {
            metrics: LineMetrics::only_patterns(patterns.to_vec()).counting(counting),
            buffers: Default::default(),
            curves: Curves::new(),
            last_at: 0,
        }
    }

    fn add(&mut self, is_stdout: bool, text: &str, at: u64) {
        self.last_at = at;
        self.buffers[usize::from(is_stdout)].add(text.as_bytes(), |line, is_redrawn| {
            self.metrics.read(Line {
                text: &String::from_utf8_lossy(line),
                is_stdout,
                is_redrawn,
                at_ms: at,
            });
        });
        for (scalar, _) in self.metrics.take(at) {
            self.curves.entry(scalar.tag).or_default().push(PointView {
                step: scalar.step,
                at,
                value: scalar.value,
            });
        }
    }

    /// Replaces each of the `earlier` curves from this attempt's first step on, as the node does. Returns warnings.
    fn finish(self, patterns: &[MetricPattern], earlier: &mut Curves) -> Vec<String> {
        for (name, points) in self.curves {
            let all = earlier.entry(name).or_default();
            all.retain(|point| point.step < points[0].step);
            all.extend(points);
        }

        let mut rests = (self.buffers.iter()).map(|buffer| String::from_utf8_lossy(buffer.rest()));
        let is_cut = rests.any(|rest| patterns.iter().any(|one| !one.fields(&rest).is_empty()));
        let cut = "the last line has no line break and may be cut off, so it gives no metrics";
        let others = [is_cut.then_some(cut), self.metrics.unparsed()];
        let mut warnings = self.metrics.disorder();
        warnings.extend(others.into_iter().flatten().map(str::to_owned));
        warnings
    }
}

/// Of at least one point.
fn summary(points: &[PointView]) -> PointsView {
    let numbers = || points.iter().filter(|point| !point.value.is_nan());
    let (first, last) = (&points[0], &points[points.len() - 1]);
    let min = numbers()
        .min_by(|one, other| one.value.total_cmp(&other.value))
        .unwrap_or(last);
    let max = numbers()
        .max_by(|one, other| one.value.total_cmp(&other.value))
        .unwrap_or(last);
    PointsView {
        count: points.len() as u64,
        nans: (points.len() - numbers().count()) as u64,
        first_step: first.step,
        first_at: first.at,
        min: min.value,
        min_step: min.step,
        max: max.value,
        max_step: max.step,
        mean: numbers().map(|point| point.value).sum::<f64>() / numbers().count() as f64,
        ..single(PointView {
            step: last.step,
            at: last.at,
            value: last.value,
        })
    }
}
