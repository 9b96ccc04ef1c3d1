//! The order of queued experiments.

use std::cmp::Reverse;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use types::{ExperimentId, LogIndex};

use crate::records::Experiment;
use crate::state::ClusterState;

/// Priorities of one class: those within a hundred. A higher class may take places of a lower one.
const CLASS: i32 = 100;

/// The order of what waits: queue priority and class, place given by a person, own priority, age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WaitingKey {
    /// Its band.
    pub band: Band,
    rank: i64,
    priority: Reverse<i32>,
    submitted: LogIndex,
    /// Its number in its sweep, from data level 8.
    number: Option<u32>,
    id: ExperimentId,
}

/// Who is served before whom whatever their shares: by the priority of the queue, then by the class of the experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Band {
    queue: Reverse<i32>,
    class: Reverse<i32>,
}

/// The class of an experiment: a higher one may take places of lower ones.
#[must_use]
pub fn class(experiment: &Experiment) -> i32 {
    experiment.priority.div_euclid(CLASS)
}

/// The queued experiments of one state. A clone shares its memory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WaitingList(pub(crate) OrdMap<WaitingKey, Arc<Experiment>>);

/// An entry in which two lists differ: its key, and its experiment before and after.
pub type WaitingChange<'a> = (
    WaitingKey,
    Option<&'a Arc<Experiment>>,
    Option<&'a Arc<Experiment>>,
);

impl WaitingList {
    /// The differences, in queue order. Shared parts are skipped, so the cost follows the number of changes.
    pub fn changes_since<'a>(&'a self, old: &'a Self) -> impl Iterator<Item = WaitingChange<'a>> {
        old.0.diff(&self.0).map(|item| match item {
            DiffItem::Add(key, new) => (*key, None, Some(new)),
            DiffItem::Update { old, new } => (*old.0, Some(old.1), Some(new.1)),
            DiffItem::Remove(key, old) => (*key, Some(old), None),
        })
    }
}

impl ClusterState {
    /// The queued experiments, to compare with those of a later state.
    #[must_use]
    pub fn waiting_list(&self) -> &WaitingList {
        &self.waiting
    }

    pub(crate) fn waiting_key(&self, experiment: &Experiment) -> WaitingKey {
        WaitingKey {
            band: self.band(experiment),
            rank: experiment.rank,
            priority: Reverse(experiment.priority),
            submitted: experiment.submitted_index,
            number: experiment
                .group
                .as_ref()
                .filter(|_| self.data_level() >= 8)
                .map(|place| place.number),
            id: experiment.id,
        }
    }

    /// Who is served before and after it whatever the shares.
    #[must_use]
    pub fn band(&self, experiment: &Experiment) -> Band {
        let queue = self.queues.get(&experiment.queue);
        Band {
            queue: Reverse(queue.map_or(0, |queue| queue.priority)),
            class: Reverse(class(experiment)),
        }
    }

    /// Rebuilds the waiting order after a queue's priority changed.
    pub(crate) fn reorder_waiting(&mut self) {
        let keyed = |one: &Arc<Experiment>| (self.waiting_key(one), Arc::clone(one));
        self.waiting.0 = self.waiting().map(keyed).collect();
    }
}
