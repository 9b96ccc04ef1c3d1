//! The queued experiments by lane, with a summary of what a round needs from each.
//!
//! A round visits the whole queue, and most of a long queue is skipped. Reading each experiment for that would miss the CPU cache
//! several times, so the index is kept between rounds and updated by the queue's changes. It changes no decision.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use state_machine::{Band, ClusterState, Consumer, Experiment, WaitingKey, WaitingList};
use types::{DurationMs, ExperimentId, QueueName, ResourceRequest, Timestamp};

use crate::line::queued_since;

/// Numbers of departed experiments that are kept before all are assigned again.
const MAX_UNUSED_NUMBERS: usize = 256;

/// Debug builds compare an index of up to this many experiments with the state.
const MAX_CHECKED: usize = 256;

/// A queued experiment. Experiments with equal numbers have equal values. The numbers are small, and index vectors.
#[derive(Clone, Debug)]
pub(crate) struct Waiting {
    pub(crate) key: WaitingKey,
    pub(crate) id: ExperimentId,
    pub(crate) experiment: Arc<Experiment>,
    /// Numbers the resource request and the user.
    pub(crate) request: usize,
    /// Numbers the queue and the request.
    pub(crate) kind: usize,
    pub(crate) duration: Option<DurationMs>,
    pub(crate) queued_since: Option<Timestamp>,
    pub(crate) rests_until: Option<Timestamp>,
}

/// One user's experiments of one band, queue and rank, in queue order. It is never empty.
#[derive(Clone, Debug)]
pub(crate) struct Lane {
    pub(crate) band: Band,
    pub(crate) consumer: Consumer,
    pub(crate) rank: i64,
    pub(crate) waiting: VecDeque<Waiting>,
}

impl Lane {
    fn order(&self) -> (Band, &QueueName, i64, &str) {
        (
            self.band,
            &self.consumer.queue,
            self.rank,
            &self.consumer.user,
        )
    }
}

#[derive(Debug, Default)]
pub(crate) struct QueueIndex {
    /// The queue as of the last refresh.
    seen: WaitingList,
    /// Sorted by [`Lane::order`].
    lanes: Vec<Arc<Lane>>,
    requests: BTreeMap<(ResourceRequest, String), usize>,
    kinds: BTreeMap<(QueueName, usize), usize>,
}

impl QueueIndex {
    /// Applies the queue's changes. Returns the lanes by band, queue, rank and user.
    pub(crate) fn refresh(&mut self, state: &ClusterState) -> &[Arc<Lane>] {
        if self.kinds.len() > 2 * state.waiting_count() + MAX_UNUSED_NUMBERS {
            *self = Self::default();
        }
        let before = std::mem::replace(&mut self.seen, state.waiting_list().clone());
        for (key, old, new) in state.waiting_list().changes_since(&before) {
            if let Some(old) = old {
                self.remove(key, old);
            }
            if let Some(new) = new {
                self.insert(key, new);
            }
        }
        debug_assert!(state.waiting_count() > MAX_CHECKED || self.matches(state));
        &self.lanes
    }

    fn matches(&self, state: &ClusterState) -> bool {
        let mut all: Vec<_> = self.lanes.iter().flat_map(|lane| &lane.waiting).collect();
        all.sort_by_key(|one| one.key);
        all.iter().map(|one| &one.experiment).eq(state.waiting())
    }

    fn find_lane(&self, band: Band, experiment: &Experiment) -> Result<usize, usize> {
        let order = (
            band,
            &experiment.queue,
            experiment.rank,
            experiment.author.user.as_str(),
        );
        self.lanes.binary_search_by(|lane| lane.order().cmp(&order))
    }

    fn remove(&mut self, key: WaitingKey, experiment: &Experiment) {
        let Ok(at) = self.find_lane(key.band, experiment) else {
            return;
        };
        let waiting = &mut Arc::make_mut(&mut self.lanes[at]).waiting;
        waiting.remove(waiting.partition_point(|one| one.key < key));
        if waiting.is_empty() {
            self.lanes.remove(at);
        }
    }

    fn insert(&mut self, key: WaitingKey, experiment: &Arc<Experiment>) {
        let at = self.find_lane(key.band, experiment).unwrap_or_else(|at| {
            let lane = Lane {
                band: key.band,
                consumer: Consumer::of(experiment),
                rank: experiment.rank,
                waiting: VecDeque::new(),
            };
            self.lanes.insert(at, Arc::new(lane));
            at
        });
        let request = (
            experiment.spec.resources.clone(),
            experiment.author.user.clone(),
        );
        let request = number(&mut self.requests, request);
        let entry = Waiting {
            key,
            id: experiment.id,
            experiment: Arc::clone(experiment),
            request,
            kind: number(&mut self.kinds, (experiment.queue.clone(), request)),
            duration: experiment.spec.policy.duration(),
            queued_since: queued_since(experiment),
            rests_until: experiment.rests_until(),
        };
        let waiting = &mut Arc::make_mut(&mut self.lanes[at]).waiting;
        waiting.insert(waiting.partition_point(|one| one.key < key), entry);
    }

    /// The consumers that had an experiment that is not held, as of the last refresh.
    pub(crate) fn consumers(&self, state: &ClusterState) -> BTreeSet<Consumer> {
        let is_free = |one: &Waiting| state.held(&one.experiment).is_none();
        let lanes = self
            .lanes
            .iter()
            .filter(|lane| lane.waiting.iter().any(is_free));
        lanes.map(|lane| lane.consumer.clone()).collect()
    }
}

fn number<K: Ord>(numbers: &mut BTreeMap<K, usize>, key: K) -> usize {
    let next = numbers.len();
    *numbers.entry(key).or_insert(next)
}

/// The value for a number of a [`Waiting`]; the vector grows as needed.
pub(crate) fn slot<T: Clone + Default>(values: &mut Vec<T>, number: usize) -> &mut T {
    if values.len() <= number {
        values.resize(number + 1, T::default());
    }
    &mut values[number]
}
