//! Waiting experiments that no node has room for.

use membership::View;
use scheduler::{SchedulerConfig, Waits, could_ever_run, offers, unplaced};
use state_machine::{ClusterState, PlaceAttempt};
use types::{ExperimentId, ResourceRequest, Timestamp};

/// A waiting experiment that cannot be placed now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unmet {
    /// Which.
    pub experiment: ExperimentId,
    /// What it needs.
    pub resources: ResourceRequest,
    /// Since when it waits.
    pub since: Timestamp,
    /// The cluster could run it, empty: more of the same machines would help, or time.
    pub possible_here: bool,
    /// What it waits for.
    pub waits: Waits,
}

/// Everything that waits and would still wait after the scheduler placed all that fits, first in line first.
#[must_use]
pub fn demand(
    state: &ClusterState,
    view: &View,
    now: Timestamp,
    config: &SchedulerConfig,
) -> Vec<Unmet> {
    demand_and_placements(state, view, now, config).0
}

/// The same, and what the scheduler will place.
pub(crate) fn demand_and_placements(
    state: &ClusterState,
    view: &View,
    now: Timestamp,
    config: &SchedulerConfig,
) -> (Vec<Unmet>, Vec<PlaceAttempt>) {
    if state.waiting_count() == 0 {
        return (Vec::new(), Vec::new());
    }
    let (mut waits, placed) = unplaced(state, view, now, config);
    let offers = offers(state, view, now);
    let unmet = state.demand().filter_map(|demand| {
        Some(Unmet {
            waits: waits.remove(&demand.experiment)?,
            possible_here: could_ever_run(&offers, &demand.resources),
            experiment: demand.experiment,
            resources: demand.resources,
            since: demand.since,
        })
    });
    (unmet.collect(), placed)
}

/// One sentence for people about all of it.
#[must_use]
pub fn summary(unmet: &[Unmet], now: Timestamp) -> String {
    let Some(oldest) = unmet.iter().map(|unmet| unmet.since).min() else {
        return "no experiment waits for resources".to_owned();
    };
    let total = |of: fn(&ResourceRequest) -> u64| {
        let amounts = unmet.iter().map(|unmet| {
            let ranks = u64::from(unmet.resources.nodes);
            of(&unmet.resources).saturating_mul(ranks)
        });
        amounts.fold(0, u64::saturating_add)
    };
    let sum = ResourceRequest {
        cpu_milli: total(|request| request.cpu_milli),
        memory_bytes: total(|request| request.memory_bytes),
        gpu_milli: total(|request| request.gpu_milli),
        ..ResourceRequest::default()
    };
    let never = unmet.iter().filter(|unmet| !unmet.possible_here).count();
    let mut text = format!(
        "{} wait for {sum} in all, the oldest for {}",
        unmet.len(),
        now.since(oldest)
    );
    if never > 0 {
        text.push_str(&format!(
            "; {never} of them fit no node of this cluster, even an empty one"
        ));
    }
    text
}
