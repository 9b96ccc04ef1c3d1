//! Which attempts and sources have points of each metric.

use std::collections::BTreeMap;

use types::Source;

use crate::{Axis, Bucket, Plan, Point};

/// Who recorded a point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stream {
    /// The number of the attempt; 0 if it came from outside the run's attempts.
    pub attempt: u32,
    /// How it was reported.
    pub source: Source,
}

/// A summary of each metric in each stream. Order and repeats change nothing but the counts and means.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Survey(pub(crate) BTreeMap<String, Vec<(Stream, Bucket)>>);

impl Survey {
    /// Adds a point.
    pub fn add(&mut self, name: &str, stream: Stream, point: Point) {
        let new = Bucket::of(point);
        let Some(streams) = self.0.get_mut(name) else {
            self.0.insert(name.to_owned(), vec![(stream, new)]);
            return;
        };
        match streams.iter_mut().find(|(known, _)| *known == stream) {
            Some((_, bucket)) => bucket.add(&new, Axis::Step),
            None => streams.push((stream, new)),
        }
    }

    /// The number of metrics.
    #[must_use]
    pub fn names(&self) -> usize {
        self.0.len()
    }

    /// Each metric over the streams that `plan` keeps. If the plan [cuts](Plan::has_cuts) streams, the survey must be one of the
    /// points that it keeps.
    #[must_use]
    pub fn summaries(&self, plan: &Plan) -> BTreeMap<String, Bucket> {
        let summaries = self.0.iter().filter_map(|(name, streams)| {
            let kept = (streams.iter())
                .filter(|(stream, bucket)| plan.keeps(name, *stream, bucket.first.step))
                .map(|(_, bucket)| *bucket);
            let all = kept.reduce(|mut all, bucket| {
                all.add(&bucket, Axis::Step);
                all
            });
            Some((name.clone(), all?))
        });
        summaries.collect()
    }
}
