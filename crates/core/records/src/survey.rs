//! Which attempts and sources have points of each metric.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use types::Source;

use crate::point::Key;
use crate::{Axis, Bucket, Plan, Point};

/// Beyond this many points out of order, only repeats of whole requests are found.
const MAX_LATE_POINTS: usize = 100_000;

/// Who recorded a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stream {
    /// The number of the attempt; 0 if it came from outside the run's attempts.
    pub attempt: u32,
    /// How it was reported.
    pub source: Source,
}

/// The points of one metric in one stream.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Extent {
    pub(crate) all: Bucket,
    /// The lowest step after the first.
    pub(crate) second_step: Option<i64>,
    /// The first step has several points.
    pub(crate) repeats_start: bool,
    /// The point that was recorded first.
    pub(crate) opening: Point,
}

impl Extent {
    fn of(point: Point) -> Self {
        Self {
            all: Bucket::of(point),
            second_step: None,
            repeats_start: false,
            opening: point,
        }
    }

    fn add(&mut self, point: Point) {
        let first = self.all.first.step;
        self.repeats_start = point.step == first || self.repeats_start && point.step > first;
        let other = (point.step != first).then(|| point.step.max(first));
        self.second_step = self.second_step.into_iter().chain(other).min();
        self.opening = std::cmp::min_by_key(self.opening, point, |one| {
            (one.order(), one.key(Axis::Step))
        });
        self.all.add(&Bucket::of(point), Axis::Step);
    }

    /// Whether it went back to a step before its opening after its highest step, as an evaluation of the best epoch does.
    pub(crate) fn ends_by_going_back(&self) -> bool {
        let Bucket {
            first, last, count, ..
        } = self.all;
        let is_descending = self.opening.step == last.step && count > 2;
        first.step < self.opening.step && first.order() > last.order() && !is_descending
    }

    pub(crate) const fn has_one_repeated_step(&self) -> bool {
        self.repeats_start && self.second_step.is_none()
    }
}

/// A summary of each metric in each stream. Order and repeats change nothing but the counts and means.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Survey {
    pub(crate) metrics: BTreeMap<String, Vec<(Stream, Extent)>>,
    /// For each metric, the attempts that kept earlier rows in its table, each with the highest step of those.
    kept_rows: BTreeMap<String, Vec<(Stream, i64)>>,
    /// Points of clients that came out of order, and so may repeat an earlier one.
    late: BTreeMap<String, BTreeSet<Key>>,
    late_count: usize,
}

/// Drops the repeats among a client's points. MLflow sends a run's points again when it logs a model.
#[derive(Debug)]
pub struct Repeats<'a> {
    survey: &'a Survey,
    seen: BTreeSet<(&'a str, Key)>,
}

impl Repeats<'_> {
    /// Whether an equal point was passed before.
    pub fn is_repeat(&mut self, name: &str, point: &Point) -> bool {
        let key = point.key(Axis::Step);
        let late = self
            .survey
            .late
            .get_key_value(name)
            .filter(|(_, keys)| keys.contains(&key));
        late.is_some_and(|(name, _)| !self.seen.insert((name, key)))
    }
}

impl Survey {
    /// Adds a point.
    pub fn add(&mut self, name: &str, stream: Stream, point: Point) {
        let new = Extent::of(point);
        let Some(streams) = self.metrics.get_mut(name) else {
            self.metrics.insert(name.to_owned(), vec![(stream, new)]);
            return;
        };
        let key = point.key(Axis::Step);
        let is_late = |(known, extent): &(Stream, Extent)| {
            known.source == Source::Client && key <= extent.all.last.key(Axis::Step)
        };
        if stream.source == Source::Client
            && self.late_count < MAX_LATE_POINTS
            && streams.iter().any(is_late)
        {
            self.late_count +=
                usize::from(self.late.entry(name.to_owned()).or_default().insert(key));
        }
        match streams.iter_mut().find(|(known, _)| *known == stream) {
            Some((_, extent)) => extent.add(point),
            None => streams.push((stream, new)),
        }
    }

    /// Notes that an attempt wrote to a table which still has the earlier attempts' points up to `last_step`.
    pub fn add_kept_rows(&mut self, name: &str, stream: Stream, last_step: i64) {
        let kept = self.kept_rows.entry(name.to_owned()).or_default();
        kept.push((stream, last_step));
    }

    /// The highest step of a stream that the latest of the attempts that count has kept in its table.
    pub(crate) fn kept_up_to(
        &self,
        name: &str,
        stream: Stream,
        counts: impl Fn(Stream) -> bool,
    ) -> Option<i64> {
        let keepers = self.kept_rows.get(name)?.iter().filter(|(keeper, _)| {
            keeper.source == stream.source && keeper.attempt > stream.attempt && counts(*keeper)
        });
        let (_, last_step) = keepers.max_by_key(|(keeper, _)| keeper.attempt)?;
        Some(*last_step)
    }

    /// Its size, in units of one metric.
    #[must_use]
    pub fn weight(&self) -> usize {
        self.metrics.len() + self.late_count / 5
    }

    /// A filter for one pass over the surveyed points.
    #[must_use]
    pub const fn repeats(&self) -> Repeats<'_> {
        Repeats {
            survey: self,
            seen: BTreeSet::new(),
        }
    }

    /// The metrics of which `plan` leaves out points of the attempts before `attempt`.
    pub fn replaced<'a>(&'a self, plan: &'a Plan, attempt: u32) -> impl Iterator<Item = &'a str> {
        let all = self.metrics.iter().filter(move |(name, streams)| {
            let mut earlier = streams
                .iter()
                .filter(|(stream, _)| (1..attempt).contains(&stream.attempt));
            earlier.any(|(stream, _)| plan.replaces(name, *stream))
        });
        all.map(|(name, _)| name.as_str())
    }

    /// The metrics of which `plan` has a single point, whose source takes precedence over a whole curve.
    pub fn hidden_curves<'a>(&'a self, plan: &'a Plan) -> impl Iterator<Item = &'a str> {
        let all = self.metrics.iter().filter(|(name, streams)| {
            let shown = plan.source(name).map(Source::precedence);
            let count = |order: Ordering| {
                let has_order =
                    |stream: &Stream| Some(stream.source.precedence()).cmp(&shown) == order;
                let found = streams.iter().filter(|(stream, _)| has_order(stream));
                found.map(|(_, extent)| extent.all.count).max()
            };
            count(Ordering::Equal) == Some(1) && count(Ordering::Less) > Some(2)
        });
        all.map(|(name, _)| name.as_str())
    }

    /// Each metric over the streams that `plan` keeps. If the plan [cuts](Plan::has_cuts) streams, the survey must be one of the
    /// points that it keeps.
    #[must_use]
    pub fn summaries(&self, plan: &Plan) -> BTreeMap<String, Bucket> {
        let summaries = self.metrics.iter().filter_map(|(name, streams)| {
            let kept = (streams.iter())
                .filter(|(stream, extent)| plan.keeps(name, *stream, extent.all.first.step))
                .map(|(_, extent)| extent.all);
            let all = kept.reduce(|mut all, bucket| {
                all.add(&bucket, Axis::Step);
                all
            });
            Some((name.clone(), all?))
        });
        summaries.collect()
    }
}
