//! Who is served next.
//!
//! Bands (priority of the queue, class of the experiment) strictly one after the other. Within a band the queue with the
//! least share for its weight, in it those that a person put in front, among these the user with the least share for
//! their weight, and of each user the highest priority, then the oldest. Shares alone could keep somebody waiting for ever,
//! while people come who have used less: so in each band those that have waited for
//! [`serve_after`](crate::SchedulerConfig::serve_after) go before all shares, the oldest first. Only one that a person put
//! behind stays there.

use std::collections::VecDeque;
use std::sync::Arc;

use state_machine::{ClusterState, Consumer, Experiment, ExperimentPhase, Holding, PlaceAttempt};
use types::{DurationMs, ExperimentId, QueueName, Timestamp};

use crate::queue_index::{Lane, QueueIndex, Waiting};
use crate::shares::Shares;

/// All that waits, in the order in which it is served as long as nothing is placed.
pub(crate) struct Line<'a> {
    state: &'a ClusterState,
    pub(crate) shares: Shares,
    aging: Aging,
    /// First band in front.
    bands: VecDeque<BandLine>,
}

/// One band's part of the line.
struct BandLine {
    /// Who has waited for so long that shares do not count, the oldest in front: a lane, and a position in it.
    aged: VecDeque<(Arc<Lane>, usize)>,
    /// By name.
    queues: Vec<QueueLine>,
}

/// From when on age counts more than shares.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Aging {
    /// State time.
    pub(crate) now: Timestamp,
    pub(crate) serve_after: DurationMs,
}

impl Aging {
    pub(crate) fn is_aged(self, experiment: &Experiment) -> bool {
        self.applies(experiment.rank, queued_since(experiment))
    }

    fn applies(self, rank: i64, queued_since: Option<Timestamp>) -> bool {
        rank <= 0 && queued_since.is_some_and(|since| self.now.since(since) >= self.serve_after)
    }
}

/// Since when it waits; none: it does not.
pub(crate) fn queued_since(experiment: &Experiment) -> Option<Timestamp> {
    match experiment.phase {
        ExperimentPhase::Queued { since } => Some(since),
        ExperimentPhase::Active | ExperimentPhase::Ended { .. } => None,
    }
}

/// One queue's part of a band.
struct QueueLine {
    name: QueueName,
    /// Its share for its weight.
    share: u64,
    /// By the place that people gave, then by user.
    places: VecDeque<Vec<UserLine>>,
}

/// One user's part of it.
struct UserLine {
    /// Their share for their weight.
    share: u64,
    lane: Arc<Lane>,
    /// The first position in the lane that was not visited.
    next: usize,
}

impl<'a> Line<'a> {
    pub(crate) fn of(
        state: &'a ClusterState,
        index: &mut QueueIndex,
        shares: Shares,
        aging: Aging,
    ) -> Self {
        let bands = index.refresh(state).chunk_by(|a, b| a.band == b.band);
        Self {
            state,
            bands: bands
                .map(|lanes| BandLine::of(state, &shares, aging, lanes))
                .collect(),
            shares,
            aging,
        }
    }

    /// The next in line, which is taken out of it.
    pub(crate) fn next(&mut self) -> Option<&'a Arc<Experiment>> {
        self.next_unless(|_, _| false)
    }

    /// The same, after dropping those for which `skips` is true.
    pub(crate) fn next_unless(
        &mut self,
        mut skips: impl FnMut(&Waiting, &Shares) -> bool,
    ) -> Option<&'a Arc<Experiment>> {
        let (state, shares, aging) = (self.state, &self.shares, self.aging);
        let mut is_next = |one: &Waiting| {
            one.rests_until.is_none_or(|until| until <= aging.now) && !skips(one, shares)
        };
        loop {
            let BandLine { aged, queues } = self.bands.front_mut()?;
            while let Some((lane, at)) = aged.pop_front() {
                if is_next(&lane.waiting[at]) {
                    return state.experiment(lane.waiting[at].id);
                }
            }
            let Some(at) = (0..queues.len()).min_by_key(|at| queues[*at].share) else {
                self.bands.pop_front();
                continue;
            };
            let found =
                queues[at].next(|rank, one| !aging.applies(rank, one.queued_since) && is_next(one));
            match found {
                Some(id) => return state.experiment(id),
                None => drop(queues.remove(at)),
            }
        }
    }

    /// One of theirs was placed: they are served later.
    pub(crate) fn placed(&mut self, experiment: &Experiment, placement: &PlaceAttempt) {
        let consumer = Consumer::of(experiment);
        self.shares.add(self.state, &consumer, held(placement));
        let of_queue = self.shares.queue(&consumer.queue);
        let of_user = self.shares.user(self.state, &consumer);
        let queues = self.bands.iter_mut().flat_map(|band| &mut band.queues);
        for queue in queues.filter(|queue| queue.name == consumer.queue) {
            queue.share = of_queue;
            for users in &mut queue.places {
                if let Ok(at) =
                    users.binary_search_by(|line| line.lane.consumer.user.cmp(&consumer.user))
                {
                    users[at].share = of_user;
                }
            }
        }
    }
}

/// What it holds where it is placed.
pub(crate) fn held(placement: &PlaceAttempt) -> Holding {
    let ranks = placement.ranks.iter();
    Holding::of_ranks(ranks.map(|(rank, _)| &rank.resources))
}

impl BandLine {
    fn of(state: &ClusterState, shares: &Shares, aging: Aging, lanes: &[Arc<Lane>]) -> Self {
        let mut aged = Vec::new();
        for lane in lanes {
            let waiting = lane.waiting.iter().enumerate();
            let old = waiting.filter(|(_, one)| aging.applies(lane.rank, one.queued_since));
            aged.extend(old.map(|(at, _)| (Arc::clone(lane), at)));
        }
        aged.sort_by_cached_key(|(lane, at)| {
            let one = &lane.waiting[*at];
            (one.queued_since, one.experiment.submitted_index, one.key)
        });
        let user = |lane: &Arc<Lane>| UserLine {
            share: shares.user(state, &lane.consumer),
            lane: Arc::clone(lane),
            next: 0,
        };
        let queue = |lanes: &[Arc<Lane>]| {
            let name = lanes[0].consumer.queue.clone();
            let places = lanes.chunk_by(|a, b| a.rank == b.rank);
            QueueLine {
                share: shares.queue(&name),
                name,
                places: places
                    .map(|lanes| lanes.iter().map(user).collect())
                    .collect(),
            }
        };
        let queues = lanes.chunk_by(|a, b| a.consumer.queue == b.consumer.queue);
        Self {
            aged: aged.into(),
            queues: queues.map(queue).collect(),
        }
    }
}

impl QueueLine {
    /// Advances to the first experiment for which `is_next`, given its rank, is true.
    fn next(&mut self, mut is_next: impl FnMut(i64, &Waiting) -> bool) -> Option<ExperimentId> {
        loop {
            let users = self.places.front_mut()?;
            let Some(at) = (0..users.len()).min_by_key(|at| users[*at].share) else {
                self.places.pop_front();
                continue;
            };
            let UserLine { lane, next, .. } = &mut users[at];
            for one in lane.waiting.range(*next..) {
                *next += 1;
                if is_next(lane.rank, one) {
                    return Some(one.id);
                }
            }
            users.remove(at);
        }
    }
}
