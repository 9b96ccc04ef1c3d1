//! Machines on demand, looked after by the leader: what to rent is decided by `autoscaler`, written down, and only then
//! asked of a provider; what a provider lists is compared with what is written down.

mod advance;
pub(crate) mod alerts;
mod decide;
mod launch;
mod listing;
mod views;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use autoscaler::{Clocks, Listing, Patience, Reconciler};
use membership::Health;
use state_machine::{
    Budget, ClusterState, Command, EMPTYING, EndOverCost, Instance, InstancePhase, NoteBudget,
};
use tokio::time::Instant;
use types::{DurationMs, InstanceId, NodeId};

use crate::handle::{Handle, lock, view_now};

pub(crate) use views::policy_view;
pub(crate) use waits::is_rentable;

/// How long the leader waits for what.
#[derive(Clone, Copy, Debug)]
pub struct RentTimes {
    /// Time between two lists of a provider while something changes there.
    pub list_every: Duration,
    /// Time between two questions for offers.
    pub offers_every: Duration,
    /// A machine has so long to become a member, or four times as long as its kind took before.
    pub boot_patience: DurationMs,
    /// What runs on a machine that is given back has so long to end; budgets reckon with [`EMPTYING`].
    pub empty_within: DurationMs,
    /// A machine that nobody asked for is ended so long after it was first listed.
    pub orphan_after: DurationMs,
    /// A machine ends itself so long after it last heard of the cluster.
    pub end_after: DurationMs,
}

impl Default for RentTimes {
    fn default() -> Self {
        Self {
            list_every: Duration::from_secs(10),
            offers_every: Duration::from_secs(600),
            boot_patience: DurationMs::from_secs(600),
            empty_within: EMPTYING,
            orphan_after: DurationMs::from_secs(600),
            end_after: DurationMs::from_secs(1_800),
        }
    }
}

/// What a leader remembers of its providers while it leads; all that must outlive it is in the state.
#[derive(Debug, Default)]
pub struct Renting {
    /// The term that this belongs to.
    term: u64,
    /// What each provider listed last.
    lists: Arc<Mutex<BTreeMap<String, Listing>>>,
    /// Questions without an answer yet.
    busy: Busy,
    /// When the offers of a provider were last asked for.
    offers_at: BTreeMap<String, Instant>,
    /// Members that take nothing and were silent then: perhaps they sleep, and are offered.
    silent: BTreeSet<NodeId>,
    /// When a provider was last asked for its list.
    listed_at: BTreeMap<String, Instant>,
    /// What it has seen of machines.
    reconciler: Reconciler,
    /// Strays whose end is in the ledger, by provider and name.
    reaped: BTreeSet<(String, String)>,
    /// When machines that start were last called, since they may not reach this one.
    dialled: BTreeMap<InstanceId, Instant>,
    /// Alerts that were sent and still hold.
    told: BTreeSet<String>,
}

/// Names of what is being asked, so that nothing is asked twice at once.
#[derive(Clone, Debug, Default)]
struct Busy(Arc<Mutex<BTreeSet<String>>>);

impl Busy {
    /// Takes the name until the answer is dropped; none: it is being asked already.
    fn begin(&self, what: String) -> Option<Asking> {
        let is_new = lock(&self.0).insert(what.clone());
        is_new.then(|| Asking {
            busy: self.clone(),
            what,
        })
    }
}

#[derive(Debug)]
struct Asking {
    busy: Busy,
    what: String,
}

impl Drop for Asking {
    fn drop(&mut self) {
        lock(&self.busy.0).remove(&self.what);
    }
}

/// Percent of a budget at which people are told. More than all of it is spent only when a provider is out of reach.
const BUDGET_STEPS: [u32; 10] = [1_000, 500, 300, 200, 150, 120, 105, 100, 80, 50];
/// The longest time between two looks when nothing happens.
const REST: Duration = Duration::from_secs(60);

impl Handle {
    /// Resolves when a provider has answered.
    pub async fn provider_answered(&self) {
        self.inner.cloud.provider_answered.notified().await;
    }

    /// One look at everything that is rented or should be; on the leader only. Says when to look again at the latest.
    pub async fn look_after_machines(&self, renting: &mut Renting) -> Duration {
        let leadership = self.consensus().leader().borrow().clone();
        if !leadership.is_self {
            return REST;
        }
        if renting.term != leadership.term {
            *renting = Renting {
                term: leadership.term,
                ..Renting::default()
            };
        }
        let hosts = self.provider_hosts();
        let state = self.consensus().state();
        let rest = self.end_over_cost(&state).await;
        self.forget_providers(renting, &hosts).await;
        self.send_alerts(renting, &state);
        if hosts.is_empty() && !state.instances().any(|one| one.is_live()) {
            return rest;
        }
        self.ask_for_offers(renting, hosts.keys());
        self.note_budgets(&state).await;
        self.learn_of_machines(renting, &state).await;
        let next = self.decide_machines(renting).await;
        let (state, now) = (self.consensus().state(), self.cluster_time());
        self.ask_for_lists(renting, &state, hosts.keys());
        self.advance_machines(renting, &state).await;
        self.end_strays(renting, &state).await;
        let knows = |provider| state.provider_offers().contains_key(provider);
        let moves = hosts
            .keys()
            .any(|provider| !knows(provider) || self.moves(renting, &state, provider));
        let pace = if moves {
            self.inner.config.rent.list_every
        } else if state.instances().any(|one| one.is_live()) {
            listing::WATCH
        } else {
            REST
        };
        let retries = state.instances().filter(|one| one.retry_at > now);
        let retries = retries.map(|one| Duration::from(one.retry_at.since(now)));
        retries.chain(next).fold(pace.min(rest), Duration::min)
    }

    /// Ends experiments that have cost what they may; says when the next one has.
    async fn end_over_cost(&self, state: &ClusterState) -> Duration {
        let now = self.cluster_time();
        let mut next = REST;
        for (experiment, attempt) in state.active() {
            let limit = experiment.spec.policy.max_cost_microdollars;
            if limit == 0 || experiment.stop_requested.is_some() {
                continue;
            }
            let left = limit.saturating_sub(experiment.cost(now));
            if left == 0 {
                let experiment = experiment.id;
                let end = Command::EndOverCost(EndOverCost { experiment });
                if let Err(error) = self.propose_as_node(end).await {
                    tracing::debug!(%experiment, %error, "not ended at its limit of cost yet");
                }
                continue;
            }
            let ranks = attempt.ranks.iter();
            let price: u64 = ranks.map(|rank| rank.prices.microdollars_per_hour()).sum();
            if price > 0 {
                let left_ms = u128::from(left) * 3_600_000 / u128::from(price) + 1;
                let left_ms = u64::try_from(left_ms).unwrap_or(u64::MAX);
                next = next.min(Duration::from_millis(left_ms));
            }
        }
        next
    }

    /// Writes down when a part of a budget is spent, once for each part.
    async fn note_budgets(&self, state: &ClusterState) {
        let now = self.cluster_time();
        for budget in [Budget::Day, Budget::Month] {
            let (spent, limit) = state.use_of_budget(budget, now);
            let of_limit = |percent: &u32| {
                limit > 0 && u128::from(spent) * 100 >= u128::from(limit) * u128::from(*percent)
            };
            let Some(mut percent) = BUDGET_STEPS.into_iter().find(of_limit) else {
                continue;
            };
            if spent > limit && !state.instances().any(|one| one.is_live()) {
                percent = NoteBudget::IN_THE_END;
            }
            if state.is_budget_noted(budget, percent, now) {
                continue;
            }
            let note = NoteBudget { budget, percent };
            let text = note.text(state, now);
            match self.propose_as_node(Command::NoteBudget(note)).await {
                Ok(_) => {
                    tracing::warn!(text, "budget for machines");
                    self.alert("budget", &text);
                }
                Err(error) if error.code == "stale" => {}
                Err(error) => tracing::debug!(%error, "budget not noted"),
            }
        }
    }
}

impl Handle {
    fn clocks(&self) -> Clocks {
        Clocks {
            cluster: self.cluster_time(),
            steady: view_now(),
        }
    }

    fn patience(&self) -> Patience {
        let times = self.inner.config.rent;
        Patience {
            boot: times.boot_patience,
            emptying: times.empty_within,
            strays: times.orphan_after,
        }
    }

    /// Something is going on at a provider that its next list may settle.
    fn moves(&self, renting: &Renting, state: &ClusterState, provider: &str) -> bool {
        let (view, now) = (self.view(), view_now());
        let is_silent = |node: &NodeId| view.health(node, now) != Health::Live;
        let mut own = state
            .instances()
            .filter(|one| one.offer.provider == provider);
        let moves = |one: &Instance| match one.phase {
            InstancePhase::Requested
            | InstancePhase::Launching
            | InstancePhase::Booted
            | InstancePhase::Draining
            | InstancePhase::Terminating => true,
            // Perhaps it was switched off: if its provider says so, its work need not wait for its lease.
            InstancePhase::Joined => one.node.as_ref().is_some_and(is_silent),
            InstancePhase::Gone => false,
        };
        own.any(moves) || renting.reconciler.has_strays(provider)
    }
}
