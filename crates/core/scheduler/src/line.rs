//! Who is served next.
//!
//! Bands (priority of the queue, class of the experiment) strictly one after the other. Within a band the queue with the
//! least share for its weight, in it those that a person put in front, among these the user with the least share for
//! their weight, and of each user the highest priority, then the oldest. Shares alone could keep somebody waiting for ever,
//! while people come who have used less: so in each band those that have waited for
//! [`serve_after`](crate::SchedulerConfig::serve_after) go before all shares, the oldest first. Only one that a person put
//! behind stays there.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use state_machine::{
    Band, ClusterState, Consumer, Experiment, ExperimentPhase, Holding, PlaceAttempt,
};
use types::{DurationMs, QueueName, Timestamp};

use crate::queue_index::{QueueIndex, Waiting, slot};
use crate::shares::Shares;

/// All that waits, in the order in which it is served as long as nothing is placed.
pub(crate) struct Line<'a> {
    state: &'a ClusterState,
    pub(crate) shares: Shares,
    /// First band in front.
    bands: VecDeque<BandLine<'a>>,
}

/// One band's part of the line.
struct BandLine<'a> {
    /// Who has waited for so long that shares do not count, the oldest in front.
    aged: VecDeque<Waiting<'a>>,
    queues: BTreeMap<&'a QueueName, QueueLine<'a>>,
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
struct QueueLine<'a> {
    name: &'a QueueName,
    /// Its share for its weight.
    share: u64,
    /// By the place that people gave, then by user.
    places: BTreeMap<i64, BTreeMap<&'a str, UserLine<'a>>>,
}

/// One user's part of it.
struct UserLine<'a> {
    user: &'a str,
    /// Their share for their weight.
    share: u64,
    waiting: VecDeque<Waiting<'a>>,
}

impl<'a> Line<'a> {
    pub(crate) fn of(
        state: &'a ClusterState,
        index: &mut QueueIndex,
        shares: Shares,
        aging: Aging,
    ) -> Self {
        // For each band: the aged experiments, and the others by lane.
        let mut sorted: Vec<(Band, Vec<Waiting<'a>>, Vec<VecDeque<Waiting<'a>>>)> = Vec::new();
        index.refresh(state, |band, waiting| {
            let summary = &waiting.summary;
            if summary.rests_until.is_some_and(|until| until > aging.now) {
                return;
            }
            if sorted.last().is_none_or(|(last, ..)| *last != band) {
                sorted.push((band, Vec::new(), Vec::new()));
            }
            match sorted.last_mut() {
                Some((_, aged, _)) if aging.applies(summary.rank, summary.queued_since) => {
                    aged.push(waiting)
                }
                Some((_, _, lanes)) => slot(lanes, summary.lane).push_back(waiting),
                None => {}
            }
        });
        let bands = sorted
            .into_iter()
            .map(|(_, aged, lanes)| BandLine::of(state, &shares, aged, lanes));
        Self {
            state,
            bands: bands.collect(),
            shares,
        }
    }

    /// The next in line, which is taken out of it.
    pub(crate) fn next(&mut self) -> Option<&'a Arc<Experiment>> {
        self.next_unless(|_, _| false)
    }

    /// The same, after dropping those for which `skips` is true.
    pub(crate) fn next_unless(
        &mut self,
        mut skips: impl FnMut(&Waiting<'a>, &Shares) -> bool,
    ) -> Option<&'a Arc<Experiment>> {
        let shares = &self.shares;
        let mut take = |lane: &mut VecDeque<Waiting<'a>>| {
            let found =
                std::iter::from_fn(|| lane.pop_front()).find(|waiting| !skips(waiting, shares));
            found.map(|waiting| waiting.experiment)
        };
        loop {
            let BandLine { aged, queues } = self.bands.front_mut()?;
            if let Some(oldest) = take(aged) {
                return Some(oldest);
            }
            let Some(queue) = queues.values_mut().min_by_key(|queue| queue.share) else {
                self.bands.pop_front();
                continue;
            };
            let found = queue.next(&mut take);
            if found.is_some() {
                return found;
            }
            let name = queue.name;
            queues.remove(name);
        }
    }

    /// One of theirs was placed: they are served later.
    pub(crate) fn placed(&mut self, experiment: &Experiment, placement: &PlaceAttempt) {
        let consumer = Consumer::of(experiment);
        self.shares.add(self.state, &consumer, held(placement));
        let of_queue = self.shares.queue(&consumer.queue);
        let of_user = self.shares.user(self.state, &consumer);
        let lines = self.bands.iter_mut();
        for queue in lines.filter_map(|band| band.queues.get_mut(&consumer.queue)) {
            queue.share = of_queue;
            for users in queue.places.values_mut() {
                if let Some(line) = users.get_mut(consumer.user.as_str()) {
                    line.share = of_user;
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

impl<'a> BandLine<'a> {
    fn of(
        state: &ClusterState,
        shares: &Shares,
        mut aged: Vec<Waiting<'a>>,
        lanes: Vec<VecDeque<Waiting<'a>>>,
    ) -> Self {
        aged.sort_by_key(|one| (one.summary.queued_since, one.experiment.submitted_index));
        let mut queues = BTreeMap::new();
        for waiting in lanes {
            let Some(first) = waiting.front().map(|one| one.experiment) else {
                continue;
            };
            let (name, user) = (&first.queue, first.author.user.as_str());
            let queue = queues.entry(name).or_insert_with(|| QueueLine {
                name,
                share: shares.queue(name),
                places: BTreeMap::new(),
            });
            let share = shares.user(state, &Consumer::of(first));
            let users = queue.places.entry(first.rank).or_default();
            users.insert(
                user,
                UserLine {
                    user,
                    share,
                    waiting,
                },
            );
        }
        Self {
            aged: aged.into(),
            queues,
        }
    }
}

impl<'a> QueueLine<'a> {
    fn next(
        &mut self,
        mut take: impl FnMut(&mut VecDeque<Waiting<'a>>) -> Option<&'a Arc<Experiment>>,
    ) -> Option<&'a Arc<Experiment>> {
        loop {
            let mut first = self.places.first_entry()?;
            let users = first.get_mut();
            let Some(line) = users.values_mut().min_by_key(|line| line.share) else {
                first.remove();
                continue;
            };
            let found = take(&mut line.waiting);
            if found.is_some() {
                return found;
            }
            let user = line.user;
            users.remove(user);
        }
    }
}
