//! The nodes that are rented, and who may go there by [`crate::rented`]. A cluster without any pays nothing for it.

use std::cell::{LazyCell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use state_machine::{ClusterState, Experiment, Instance};
use types::{DurationMs, MachineOffer, Spender, SpotUse, Timestamp};

use crate::fit::{Who, fits};
use crate::lengths::{Life, Outlook, Outlooks};
use crate::machine_room::MachineRoom;
use crate::offer::NodeOffer;
use crate::rented::{Newcomer, Tenancy, TooDear, cheapest_for};
use crate::shortfall::Shortfall;

/// A rented node.
struct Lot<'a> {
    instance: &'a Instance,
    life: Life,
}

/// All of them, by their places among the offers.
pub(crate) struct Lots<'a> {
    state: &'a ClusterState,
    outlooks: Arc<Outlooks>,
    lots: BTreeMap<usize, Lot<'a>>,
    /// What could be rented instead, the cheapest first.
    instead: OnceCell<Vec<MachineOffer>>,
    now: Timestamp,
    /// Users and queues that have caused today what they may.
    spent: BTreeSet<Spender>,
}

impl<'a> Lots<'a> {
    pub(crate) fn of(
        state: &'a ClusterState,
        offers: &[NodeOffer],
        outlooks: &Arc<Outlooks>,
        now: Timestamp,
    ) -> Self {
        let live = state.instances().filter(|one| one.is_live());
        let joined = live.filter_map(|instance| {
            let node = instance.node.as_ref()?;
            let at = offers.iter().position(|offer| offer.node == *node)?;
            Some((at, instance))
        });
        let lots = joined.map(|(at, instance)| {
            let mut life = Life::default();
            for token in state.booking(&offers[at].node).attempts {
                let experiment = state.experiment(token.experiment);
                let attempt = experiment.and_then(|one| one.current_attempt());
                if let Some((experiment, attempt)) = experiment.zip(attempt) {
                    let age = now.since(attempt.placed_at);
                    life.add(&outlook(state, outlooks, experiment), age);
                }
            }
            (at, Lot { instance, life })
        });
        let lots: BTreeMap<_, _> = lots.collect();
        let policy = state.scale_policy();
        let all = match policy.has_parts() && !lots.is_empty() {
            true => state.spendings(now),
            false => BTreeMap::new(),
        };
        let spent = all.into_iter().filter(|(spender, spent)| {
            let part = policy.part_of(spender);
            part.is_some_and(|part| spent.today_microdollars >= part)
        });
        Self {
            state,
            outlooks: Arc::clone(outlooks),
            lots,
            instead: OnceCell::new(),
            now,
            spent: spent.map(|(spender, _)| spender).collect(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lots.is_empty()
    }

    /// The node is rented.
    pub(crate) fn has(&self, at: usize) -> bool {
        self.lots.contains_key(&at)
    }

    /// One more runs there.
    pub(crate) fn add(&mut self, at: usize, experiment: &Experiment) {
        if let Some(lot) = self.lots.get_mut(&at) {
            let outlook = outlook(self.state, &self.outlooks, experiment);
            lot.life.add(&outlook, DurationMs(0));
        }
    }

    /// Where it may go and has room, with what that costs.
    pub(crate) fn costs(
        &self,
        experiment: &Experiment,
        offers: &[NodeOffer],
        who: Who<'_>,
    ) -> BTreeMap<usize, u64> {
        if self.lots.is_empty() || self.is_spent(experiment) {
            return BTreeMap::new();
        }
        let newcomer = LazyCell::new(|| self.newcomer(experiment));
        let open = self.lots.iter().filter(|(at, lot)| {
            self.allows_spot(lot, experiment) && !fits(&offers[**at], who).is_empty()
        });
        let costs = open.filter_map(|(at, lot)| {
            let cost = accepts(lot, experiment, &newcomer).ok()?; // Too dear for it.
            Some((*at, cost))
        });
        costs.collect()
    }

    /// Why it may not go there.
    pub(crate) fn refuses(&self, at: usize, experiment: &Experiment) -> Option<Shortfall> {
        let lot = self.lots.get(&at)?;
        if self.is_spent(experiment) {
            return Some(Shortfall::PartSpent);
        }
        if !self.allows_spot(lot, experiment) {
            return Some(Shortfall::Spot);
        }
        let refused = accepts(lot, experiment, &self.newcomer(experiment));
        refused.err().map(Shortfall::TooDear)
    }

    /// Its user or its queue may cause nothing more today.
    fn is_spent(&self, experiment: &Experiment) -> bool {
        let who = || Spender::User(experiment.author.user.clone());
        !self.spent.is_empty()
            && (self.spent.contains(&who())
                || self
                    .spent
                    .contains(&Spender::Queue(experiment.queue.clone())))
    }

    fn allows_spot(&self, lot: &Lot<'_>, experiment: &Experiment) -> bool {
        !lot.instance.offer.spot || may_use_spot(self.state, experiment)
    }

    fn newcomer(&self, experiment: &Experiment) -> Newcomer {
        let needs = &experiment.spec.resources;
        let spot = may_use_spot(self.state, experiment);
        let instead = self.instead.get_or_init(|| {
            let mut offers = self.state.open_offers(self.now);
            offers.sort_by_key(|offer| offer.price_microdollars_per_hour);
            offers
        });
        let large = instead
            .iter()
            .filter(|offer| (spot || !offer.spot) && MachineRoom::of(offer).fits(offer, needs));
        let outlook = outlook(self.state, &self.outlooks, experiment);
        let own = cheapest_for(large, outlook.run());
        Newcomer::new(outlook, own, self.state.scale_policy())
    }
}

fn accepts(lot: &Lot<'_>, experiment: &Experiment, newcomer: &Newcomer) -> Result<u64, TooDear> {
    let tenancy = Tenancy {
        microdollars_per_hour: lot.instance.offer.price_microdollars_per_hour,
        life: lot.life.clone(),
        is_its_own: lot.instance.serves.contains(&experiment.id),
    };
    tenancy.accepts(newcomer)
}

/// Whether the policy lets it run where the provider may take the machine back.
fn may_use_spot(state: &ClusterState, experiment: &Experiment) -> bool {
    match state.scale_policy().spot {
        SpotUse::Never => false,
        SpotUse::Resumable => !experiment.spec.policy.checkpoint_directory.is_empty(),
        SpotUse::Always => true,
    }
}

/// How long it may run: as it says, as earlier runs of it have taught, or as others of its kind have.
fn outlook(state: &ClusterState, outlooks: &Outlooks, experiment: &Experiment) -> Outlook {
    let learned = state.lesson(&experiment.spec.fingerprint());
    let learned = learned.map(|lesson| lesson.duration_ms);
    let expected = experiment.spec.policy.duration().or(learned);
    outlooks.of(&experiment.spec.resources, expected)
}
