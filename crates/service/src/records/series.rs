//! The metrics of a run for the native API: their summaries, downsampled curves and pages of points.

use std::collections::BTreeMap;

use ::records::{Bucket, Buckets, Page, Range};
use ::tracking::{Entity, Part};
use api::{MetricSummary, MetricsView, PointPage, PointView, PointsView, SeriesView};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::records::run::{Run, Selection};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;

pub use ::records::Axis;

/// Points of an answer that asks for no number: about the width of a chart.
const DEFAULT_POINTS: u32 = 200;
/// Most points of an answer: more than a screen has columns, and under 1 MiB of JSON.
const MAX_POINTS: u32 = 2_000;
/// Different points of a page: about 3 MiB of JSON.
const PAGE_POINTS: usize = 50_000;

/// Which points to show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeriesOptions {
    /// Of this attempt; default: the result of all.
    pub attempt: Option<u32>,
    /// Of this rank of it; default: the first that has metrics.
    pub rank: Option<u32>,
    /// Along what.
    pub by: Axis,
    /// From there on, by that.
    pub from: Option<i64>,
    /// Up to there, by that.
    pub to: Option<i64>,
    /// At most so many points, from 2 to 2,000; default 200.
    pub points: Option<u32>,
    /// What this replica knows will do: reads without a majority.
    pub stale: bool,
}

impl Handle {
    /// All metrics of an attempt, each in a line.
    ///
    /// # Errors
    /// Nothing or several fit the text, there is no such attempt, or nobody who has its records answers.
    pub async fn metrics(
        &self,
        caller: &Caller,
        id: &str,
        options: &SeriesOptions,
    ) -> Result<MetricsView, ServiceError> {
        let run = self.open_named_run(caller, id, options).await?;
        let mut all: BTreeMap<String, Bucket> = BTreeMap::new();
        run.scan(|name, point| match all.get_mut(name) {
            Some(known) => known.add(&Bucket::of(point), Axis::Step),
            None => drop(all.insert(name.to_owned(), Bucket::of(point))),
        })
        .await?;
        let stacked = all
            .iter()
            .filter(|(_, bucket)| is_at_one_step(&points_view(bucket)));
        let stacked = one_step_warning(&Vec::from_iter(stacked.map(|(name, _)| name.as_str())));
        let metrics = all.into_iter().map(|(name, bucket)| MetricSummary {
            name,
            points: points_view(&bucket),
        });
        Ok(MetricsView {
            experiment: run.id.to_string(),
            attempt: run.attempt,
            rank: run.rank,
            metrics: metrics.collect(),
            warnings: Vec::from_iter(warnings(&run, None).into_iter().chain(stacked)),
        })
    }

    /// One metric over steps or time.
    ///
    /// # Errors
    /// As for [`Self::metrics`]; the attempt reported no such metric, or the number of points is out of bounds.
    pub async fn series(
        &self,
        caller: &Caller,
        id: &str,
        name: &str,
        options: &SeriesOptions,
    ) -> Result<SeriesView, ServiceError> {
        let wanted = options.points.unwrap_or(DEFAULT_POINTS);
        if !(2..=MAX_POINTS).contains(&wanted) {
            let message = format!("invalid number of points: {wanted}");
            return Err(ServiceError::new(ErrorKind::Invalid, "bad-points", message)
                .hint(format!("ask for 2 to {MAX_POINTS}")));
        }
        let run = self.open_named_run(caller, id, options).await?;
        require_metric(&run, name)?;
        let mut buckets = Buckets::new(options.by, options.range(), wanted as usize);
        run.scan(|found, point| {
            if found == name {
                buckets.push(point);
            }
        })
        .await?;
        let by = match options.by {
            Axis::Step => "step",
            Axis::Time => "time",
        };
        let points = Vec::from_iter(buckets.buckets().map(points_view));
        let is_stacked = options.by == Axis::Step
            && matches!(&points[..], [only] if only.count == buckets.seen && is_at_one_step(only));
        let stacked = one_step_warning(&[name]).filter(|_| is_stacked);
        Ok(SeriesView {
            experiment: run.id.to_string(),
            attempt: run.attempt,
            rank: run.rank,
            name: name.to_owned(),
            by: by.to_owned(),
            total: buckets.seen,
            points,
            warnings: Vec::from_iter(warnings(&run, Some(name)).into_iter().chain(stacked)),
        })
    }

    /// The points of one metric after `cursor`, exactly as they were recorded.
    ///
    /// # Errors
    /// As for [`Self::metrics`]; there is no such metric, or the cursor is malformed.
    pub async fn metric_points(
        &self,
        caller: &Caller,
        id: &str,
        name: &str,
        options: &SeriesOptions,
        cursor: Option<&str>,
    ) -> Result<PointPage, ServiceError> {
        let page = Page::new(options.by, options.range(), cursor, PAGE_POINTS);
        let mut page = page.ok_or_else(|| invalid("this is not the cursor of a page of points"))?;
        let run = self.open_named_run(caller, id, options).await?;
        require_metric(&run, name)?;
        run.fill(name, &mut page).await?;
        let (points, cursor) = page.finish();
        let points = points.into_iter().flat_map(|(point, count)| {
            std::iter::repeat_n(
                PointView {
                    step: point.step,
                    at: point.at,
                    value: point.value,
                },
                count,
            )
        });
        Ok(PointPage {
            points: points.collect(),
            cursor,
            warnings: warnings(&run, Some(name)),
        })
    }

    async fn open_named_run(
        &self,
        caller: &Caller,
        id: &str,
        options: &SeriesOptions,
    ) -> Result<Run<'_>, ServiceError> {
        let read = ReadOptions {
            stale: options.stale,
            min_index: 0,
        };
        let parts = vec![
            Part::Events,
            Part::Tags,
            Part::Attributes(Entity::EDITED.to_owned()),
            Part::Attributes(Entity::DROPPED.to_owned()),
        ];
        let subject = self.subject(caller, id, parts, read).await?;
        if let (Some(experiment), None) = (&subject.experiment, &subject.entity) {
            super::samples::find_attempt(experiment, options.attempt)?;
        }
        let selection = Selection {
            attempt: options.attempt,
            rank: options.rank,
        };
        self.open_subject(&subject, selection).await
    }
}

impl SeriesOptions {
    fn range(&self) -> Range {
        Range {
            from: self.from.unwrap_or(i64::MIN),
            to: self.to.unwrap_or(i64::MAX),
        }
    }
}

fn warnings(run: &Run<'_>, metric: Option<&str>) -> Vec<String> {
    let id = run.id;
    let edited = (run.is_edited)
        .then(|| format!("{id} was edited after its end; `muster audit -e {id}` shows how"));
    let discarded = (run.discarded_attempt.as_ref())
        .map(|number| format!("{id} is of attempt {number} of its job, which then started over"));
    let notes = run.replacement_notes(metric).into_iter().chain(discarded);
    let dropped = run.dropped.as_ref().map(|what| {
        format!("{id} lacks results that its client sent, starting with the {what}: they are invalid or too large")
    });
    notes
        .chain(run.warnings())
        .chain(dropped)
        .chain(edited)
        .chain(run.log_notice.clone())
        .collect()
}

/// `TensorBoard` and `MLflow` give step 0 to a value without one. Two values may be a result and its correction.
fn is_at_one_step(points: &PointsView) -> bool {
    points.count > 2 && points.first_step == points.last_step && points.min < points.max
}

fn one_step_warning(names: &[&str]) -> Option<String> {
    names.first()?;
    Some(format!(
        "all values of {} have one step, so they form a curve only by time; log a step with each, or read printed lines with --metric-pattern",
        api::abridged(names)
    ))
}

fn require_metric(run: &Run<'_>, name: &str) -> Result<(), ServiceError> {
    if run.has(name) {
        return Ok(());
    }
    let (id, attempt) = (run.id, run.attempt);
    let message = format!("attempt {attempt} of {id} reported no metric {name:?}");
    let hint = run
        .gaps
        .first()
        .cloned()
        .unwrap_or_else(|| format!("`muster metrics {id}` lists its metrics"));
    Err(ServiceError::new(ErrorKind::NotFound, "no-metric", message).hint(hint))
}

fn points_view(bucket: &Bucket) -> PointsView {
    PointsView {
        count: bucket.count,
        nans: bucket.nans,
        first_step: bucket.first.step,
        last_step: bucket.last.step,
        first_at: bucket.first.at,
        last_at: bucket.last.at,
        last: bucket.last.value,
        min: bucket.min.value,
        min_step: bucket.min.step,
        max: bucket.max.value,
        max_step: bucket.max.step,
        mean: bucket.mean(),
    }
}
