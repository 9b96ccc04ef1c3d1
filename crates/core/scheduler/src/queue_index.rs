//! A compact copy of what a round needs from each waiting experiment.
//!
//! A round visits the whole queue, and most of a long queue is skipped. Reading each experiment for that would miss the CPU cache
//! several times, so summaries are kept between rounds. They change no decision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use state_machine::{Band, ClusterState, Consumer, Experiment};
use types::{DurationMs, ExperimentId, ResourceRequest, Timestamp};

use crate::line::queued_since;

/// Numbers of departed experiments that are kept before all are assigned again.
const MAX_UNUSED_NUMBERS: usize = 256;

/// Experiments with equal numbers have equal values. The numbers are small, and index vectors.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) id: ExperimentId,
    /// Numbers the queue, the user and the rank.
    pub(crate) lane: usize,
    /// Numbers the resource request and the user.
    pub(crate) request: usize,
    /// Numbers the lane and the request.
    pub(crate) kind: usize,
    pub(crate) rank: i64,
    pub(crate) duration: Option<DurationMs>,
    pub(crate) queued_since: Option<Timestamp>,
    pub(crate) rests_until: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiting<'a> {
    pub(crate) experiment: &'a Arc<Experiment>,
    pub(crate) summary: Summary,
}

#[derive(Debug, Default)]
pub(crate) struct QueueIndex {
    /// In queue order. The state copies a shared experiment to change it, so the same pointer means the same content.
    entries: Vec<(Arc<Experiment>, Summary)>,
    lanes: BTreeMap<(Consumer, i64), usize>,
    requests: BTreeMap<(ResourceRequest, String), usize>,
    kinds: BTreeMap<(usize, usize), usize>,
}

impl QueueIndex {
    /// Visits the waiting experiments in queue order, and summarizes those that are new or changed.
    pub(crate) fn refresh<'a>(
        &mut self,
        state: &'a ClusterState,
        mut visit: impl FnMut(Band, Waiting<'a>),
    ) {
        if self.kinds.len() > 2 * state.waiting_count() + MAX_UNUSED_NUMBERS {
            *self = Self::default();
        }
        let entries = Vec::with_capacity(state.waiting_count());
        let mut before = std::mem::replace(&mut self.entries, entries)
            .into_iter()
            .peekable();
        let is_current = |old: &Arc<Experiment>| {
            state
                .experiment(old.id)
                .is_some_and(|now| Arc::ptr_eq(now, old))
        };
        for (band, experiment) in state.waiting_by_band() {
            while before
                .next_if(|(old, _)| !Arc::ptr_eq(old, experiment) && !is_current(old))
                .is_some()
            {}
            let known = before.next_if(|(old, _)| Arc::ptr_eq(old, experiment));
            let entry =
                known.unwrap_or_else(|| (Arc::clone(experiment), self.summarize(experiment)));
            visit(
                band,
                Waiting {
                    experiment,
                    summary: entry.1,
                },
            );
            self.entries.push(entry);
        }
    }

    fn summarize(&mut self, experiment: &Experiment) -> Summary {
        let lane = number(&mut self.lanes, (Consumer::of(experiment), experiment.rank));
        let request = (
            experiment.spec.resources.clone(),
            experiment.author.user.clone(),
        );
        let request = number(&mut self.requests, request);
        Summary {
            id: experiment.id,
            lane,
            request,
            kind: number(&mut self.kinds, (lane, request)),
            rank: experiment.rank,
            duration: experiment.spec.policy.duration(),
            queued_since: queued_since(experiment),
            rests_until: experiment.rests_until(),
        }
    }

    /// The consumers that had an experiment that is not held, as of the last refresh.
    pub(crate) fn consumers(&self, state: &ClusterState) -> BTreeSet<Consumer> {
        let mut found = BTreeMap::new();
        for (experiment, summary) in &self.entries {
            if !found.contains_key(&summary.lane) && state.held(experiment).is_none() {
                found.insert(summary.lane, Consumer::of(experiment));
            }
        }
        found.into_values().collect()
    }
}

fn number<K: Ord>(numbers: &mut BTreeMap<K, usize>, key: K) -> usize {
    let next = numbers.len();
    *numbers.entry(key).or_insert(next)
}

/// The value for a number of a [`Summary`]; the vector grows as needed.
pub(crate) fn slot<T: Clone + Default>(values: &mut Vec<T>, number: usize) -> &mut T {
    if values.len() <= number {
        values.resize(number + 1, T::default());
    }
    &mut values[number]
}
