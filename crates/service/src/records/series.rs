//! Metrics of an attempt over steps and time, live or sealed, read piece by piece.

mod buckets;

use std::collections::{BTreeMap, BTreeSet};

use ::tracking::events::Event;
use ::tracking::{Entity, Part, Sample};
use api::{MetricSummary, MetricsView, PointsView, SeriesView};
use state_machine::{Attempt, Experiment};
use types::{Record, RecordBody, Timestamp};

use self::buckets::{Bucket, Buckets, Range};
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::records::attempt_records::RecordReader;
use crate::records::samples::find_attempt;
use crate::records::tracked::Seen;
use crate::replica::lookup::Subject;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;

pub use self::buckets::Axis;
pub(crate) use self::buckets::Point;

/// Points of an answer that asks for no number: about the width of a chart.
const DEFAULT_POINTS: u32 = 200;
/// Most points of an answer: more than a screen has columns, and under 1 MiB of JSON.
const MAX_POINTS: u32 = 2_000;
/// Reads of the open tail for one answer, of up to 1 MiB each: a tail is at most a segment.
const MAX_TAIL_ROUNDS: u32 = 32;
/// Names in one answer.
const MAX_NAMES: usize = 50_000;

impl Point {
    pub(super) const fn sample(self) -> Sample {
        Sample {
            step: self.step,
            at: Timestamp(self.at),
            bits: self.value.to_bits(),
        }
    }
}

/// Which points to show.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SeriesOptions {
    /// Of this attempt; default: the last one.
    pub attempt: Option<u32>,
    /// Of this rank of it; default: the first.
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
        let subject = self.subject_with(caller, id, options).await?;
        let mut all: BTreeMap<String, Bucket> = BTreeMap::new();
        let (attempt, rank) = self
            .each_of(&subject, options, |name, point| {
                let new = Bucket::of(point);
                if let Some(known) = all.get_mut(name) {
                    known.add(&new);
                } else if all.len() < MAX_NAMES {
                    all.insert(name.to_owned(), new);
                }
            })
            .await?;
        let metrics = all.into_iter().map(|(name, bucket)| MetricSummary {
            name,
            points: points_view(&bucket),
        });
        Ok(MetricsView {
            experiment: subject.id.to_string(),
            attempt,
            rank,
            metrics: metrics.collect(),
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
        let subject = self.subject_with(caller, id, options).await?;
        let range = Range {
            from: options.from.unwrap_or(i64::MIN),
            to: options.to.unwrap_or(i64::MAX),
        };
        let mut buckets = Buckets::new(options.by, range, wanted as usize);
        let (attempt, rank) = self
            .each_of(&subject, options, |found, point| {
                if found == name {
                    buckets.push(point);
                }
            })
            .await?;
        if buckets.seen == 0 {
            let id = subject.id;
            let message = format!("attempt {attempt} of {id} reported no metric {name:?}");
            let error = ServiceError::new(ErrorKind::NotFound, "no-metric", message);
            return Err(error.hint(format!("`muster metrics {id}` lists its metrics")));
        }
        let by = match options.by {
            Axis::Step => "step",
            Axis::Time => "time",
        };
        Ok(SeriesView {
            experiment: subject.id.to_string(),
            attempt,
            rank,
            name: name.to_owned(),
            by: by.to_owned(),
            total: buckets.seen,
            points: buckets.buckets().map(points_view).collect(),
        })
    }

    async fn subject_with(
        &self,
        caller: &Caller,
        id: &str,
        options: &SeriesOptions,
    ) -> Result<Subject, ServiceError> {
        let read = ReadOptions {
            stale: options.stale,
            min_index: 0,
        };
        self.subject(caller, id, vec![Part::Events], read).await
    }

    /// All points of a rank, and the attempt and rank that they are from. Unless an attempt or a later rank is asked for,
    /// these are the last attempt with those that it resumes, and what tracking clients reported.
    async fn each_of(
        &self,
        subject: &Subject,
        options: &SeriesOptions,
        mut take: impl FnMut(&str, Point),
    ) -> Result<(u32, u32), ServiceError> {
        let has_run =
            |experiment: &&Experiment| !experiment.attempts.is_empty() || subject.entity.is_none();
        let experiment = subject.experiment.as_ref().filter(has_run);
        let part = experiment
            .map(|experiment| part_of(experiment, options))
            .transpose()?;
        match (experiment, part) {
            (_, Some(part)) if options.attempt.is_some() => self.each_point(part, take).await?,
            (Some(experiment), Some((attempt, rank))) if rank > 0 || subject.entity.is_none() => {
                self.each_continued((experiment, attempt, rank), take)
                    .await?;
            }
            _ => {
                let point = |event| {
                    if let Event::Point(name, sample) = event {
                        take(
                            &name,
                            Point {
                                step: sample.step,
                                at: sample.at.0,
                                value: sample.value(),
                            },
                        );
                    }
                };
                self.each_merged_event(subject.entity.as_ref(), experiment, point)
                    .await?;
            }
        }
        Ok(part.map_or((1, 0), |(attempt, rank)| (attempt.token.attempt, rank)))
    }

    /// The events that clients reported, then the points in the experiment's output that have other names.
    pub(crate) async fn each_merged_event(
        &self,
        entity: Option<&Entity>,
        experiment: Option<&Experiment>,
        mut take: impl FnMut(Event),
    ) -> Result<(), ServiceError> {
        let mut names = BTreeSet::new();
        if let Some(entity) = entity {
            let note = |event: Event| {
                if let Event::Point(name, _) = &event
                    && !names.contains(name)
                {
                    names.insert(name.clone());
                }
                take(event);
            };
            self.each_event(entity, &mut Seen::default(), note).await?;
        }
        let Some((experiment, attempt)) =
            experiment.and_then(|one| Some((one, one.attempts.last()?)))
        else {
            return Ok(());
        };
        let printed = |name: &str, point: Point| {
            if !names.contains(name) {
                take(Event::Point(name.to_owned(), point.sample()));
            }
        };
        self.each_continued((experiment, attempt, 0), printed).await
    }

    /// Points of an attempt and those that it goes on from, as if they were of one: what was done again counts as it was
    /// done last.
    pub(crate) async fn each_continued(
        &self,
        (experiment, attempt, rank): (&Experiment, &Attempt, u32),
        mut take: impl FnMut(&str, Point),
    ) -> Result<(), ServiceError> {
        let numbers = experiment.continued(attempt);
        let attempts = experiment.attempts.iter();
        let chain: Vec<_> = attempts
            .filter(|one| numbers.contains(&one.token.attempt) && one.rank(rank).is_some())
            .collect();
        // Where each but the first begins, by metric; one metric more or less is not worth another reading.
        let mut begins: Vec<BTreeMap<String, i64>> = Vec::new();
        for later in chain.iter().skip(1) {
            let mut first: BTreeMap<String, i64> = BTreeMap::new();
            self.each_point((later, rank), |name, point| {
                if let Some(step) = first.get_mut(name) {
                    *step = (*step).min(point.step);
                } else if first.len() < MAX_NAMES {
                    first.insert(name.to_owned(), point.step);
                }
            })
            .await?;
            begins.push(first);
        }
        for (at, one) in chain.iter().enumerate() {
            let later = begins.get(at..).unwrap_or_default();
            self.each_point((one, rank), |name, point| {
                let is_redone = |first: &BTreeMap<String, i64>| {
                    first.get(name).is_some_and(|step| point.step >= *step)
                };
                if !later.iter().any(is_redone) {
                    take(name, point);
                }
            })
            .await?;
        }
        Ok(())
    }

    /// Reads all points of a rank in order; of its records no more than a segment is in memory.
    async fn each_point(
        &self,
        of: (&Attempt, u32),
        mut take: impl FnMut(&str, Point),
    ) -> Result<(), ServiceError> {
        let mut reader = RecordReader::new(self, of, 0);
        while let Some(piece) = reader.next_piece() {
            let records = reader.read(piece).await?;
            points_of(&records, &mut take);
            // A long run takes a while to read through: others want the processor too.
            tokio::task::yield_now().await;
        }
        if reader.is_over() {
            return Ok(());
        }
        // What comes meanwhile is for the next question.
        for _round in 0..MAX_TAIL_ROUNDS {
            let (records, ended) = reader.tail(0).await?;
            points_of(&records, &mut take);
            if records.is_empty() || ended {
                break;
            }
        }
        Ok(())
    }
}

fn points_of(records: &[Record], take: &mut impl FnMut(&str, Point)) {
    for record in records {
        if let RecordBody::Scalar {
            name,
            step,
            value_bits,
        } = &record.body
        {
            let point = Point {
                step: *step,
                at: record.at.0,
                value: f64::from_bits(*value_bits),
            };
            take(name, point);
        }
    }
}

/// The attempt that is meant and the rank of it.
fn part_of<'a>(
    experiment: &'a Experiment,
    options: &SeriesOptions,
) -> Result<(&'a Attempt, u32), ServiceError> {
    let attempt = find_attempt(experiment, options.attempt)?;
    let number = options.rank.unwrap_or(0);
    if attempt.rank(number).is_none() {
        let (id, last) = (experiment.id, attempt.ranks.len().saturating_sub(1));
        let message = format!("an attempt of {id} has no rank {number}");
        let error = ServiceError::new(ErrorKind::NotFound, "no-rank", message);
        return Err(error.hint(format!("its ranks are 0 to {last}")));
    }
    Ok((attempt, number))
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
