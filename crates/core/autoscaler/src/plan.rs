//! Who is served by machines that are starting, and who needs one more.

use std::collections::{BTreeMap, BTreeSet};

use scheduler::{Life, MachineRoom, Newcomer, cost, worth_of_waiting};
use types::{DurationMs, ExperimentId, MachineOffer, ResourceRequest, ScalePolicy, Timestamp};

use crate::catalogue::Catalogue;
use crate::launch::expected_cost;
use crate::situation::{Machine, MachinePhase, Situation, Waiting};

/// A machine that has just joined takes those for whom it was started within this time.
const SETTLING: DurationMs = DurationMs::from_secs(60);

/// A machine that is there or will be, with what is planned on it.
#[derive(Clone)]
pub(crate) struct Place<'a> {
    pub(crate) machine: &'a Machine,
    pub(crate) room: MachineRoom,
    pub(crate) life: Life,
    pub(crate) planned: usize,
}

impl Place<'_> {
    /// Neither does anything run there nor will it.
    pub(crate) fn is_spare(&self) -> bool {
        self.planned == 0 && self.machine.running.is_empty()
    }
}

/// One that waits, with what a machine of its own would cost.
#[derive(Clone)]
pub(crate) struct Wish<'a> {
    pub(crate) waiting: &'a Waiting,
    pub(crate) newcomer: Newcomer,
    /// The cheapest machine for it alone; none: no offer is large enough.
    pub(crate) own: Option<&'a MachineOffer>,
    /// What that is expected to cost until it has ended.
    pub(crate) own_costs: u64,
    /// Where ranks of it are planned already.
    pub(crate) places: Vec<usize>,
}

impl Wish<'_> {
    /// Machines that are to be started for it: one for each rank that has no place.
    pub(crate) fn machines(&self) -> u32 {
        let planned = u32::try_from(self.places.len()).unwrap_or(u32::MAX);
        ranks_to_serve(self.waiting).saturating_sub(planned)
    }
}

/// Ranks for which machines are needed that are not there, or are rented.
fn ranks_to_serve(waiting: &Waiting) -> u32 {
    let ranks = waiting.needs.nodes.max(1);
    ranks.saturating_sub(waiting.own_nodes).max(1)
}

/// All machines, and what can be started.
pub(crate) struct Plan<'a> {
    pub(crate) situation: &'a Situation,
    pub(crate) policy: &'a ScalePolicy,
    pub(crate) now: Timestamp,
    pub(crate) catalogue: Catalogue<'a>,
    pub(crate) places: Vec<Place<'a>>,
    /// Somebody gets no machine because of a limit: none is kept or started for who may come.
    pub(crate) is_at_limit: bool,
}

impl<'a> Plan<'a> {
    pub(crate) fn new(situation: &'a Situation, policy: &'a ScalePolicy, now: Timestamp) -> Self {
        let machines = situation.machines.iter();
        let open = machines.filter(|machine| machine.phase.takes_work());
        let places = open.map(|machine| {
            let mut room = MachineRoom::of(&machine.offer);
            let mut life = Life::default();
            for running in &machine.running {
                // What does not add up by the offer runs all the same: the node knows better.
                room.take(&machine.offer, &running.needs);
                let outlook = situation.outlooks.of(&running.needs, running.expected);
                life.add(&outlook, now.since(running.since));
            }
            Place {
                machine,
                room,
                life,
                planned: 0,
            }
        });
        Self {
            situation,
            policy,
            now,
            catalogue: Catalogue::new(&situation.offers, &situation.unfit, policy.spot),
            places: places.collect(),
            is_at_limit: false,
        }
    }

    pub(crate) fn wish(&mut self, waiting: &'a Waiting) -> Wish<'a> {
        let (newcomer, own) = self.newcomer(&waiting.needs, waiting.expected, waiting.resumes);
        let outlook = &newcomer.outlook;
        let run = outlook.left_after(DurationMs(0));
        let is_known = outlook.run().is_some();
        Wish {
            waiting,
            own_costs: own.map_or(0, |own| expected_cost(own, run, is_known)),
            newcomer,
            own,
            places: Vec::new(),
        }
    }

    /// One that looks for a place, and the cheapest machine for it alone.
    pub(crate) fn newcomer(
        &mut self,
        needs: &'a ResourceRequest,
        expected: Option<DurationMs>,
        resumes: bool,
    ) -> (Newcomer, Option<&'a MachineOffer>) {
        let outlook = self.situation.outlooks.of(needs, expected);
        let own = self.catalogue.cheapest(needs, resumes, &outlook);
        (Newcomer::new(outlook, own, self.policy), own)
    }

    /// Plans on starting machines all for whom that is cheaper than one more; tells the others, first in line first.
    ///
    /// What is there already has no room for them, or is too dear: the scheduler has looked. Only a gang may have room for
    /// some of its ranks there.
    pub(crate) fn serve(&mut self) -> Vec<Wish<'a>> {
        let mut planned = self.plan_own();
        let mut unserved = Vec::new();
        // Kinds for which nothing was found: rooms only shrink.
        let mut hopeless: BTreeSet<(&ResourceRequest, bool)> = BTreeSet::new();
        for waiting in &self.situation.waiting {
            let places = planned.remove(&waiting.experiment).unwrap_or_default();
            if places.len() >= ranks_to_serve(waiting) as usize {
                continue;
            }
            let mut wish = self.wish(waiting);
            wish.places = places;
            let kind = (&waiting.needs, waiting.resumes);
            if !hopeless.contains(&kind) {
                self.find_places(&mut wish);
            }
            if wish.machines() > 0 {
                hopeless.insert(kind);
                unserved.push(wish);
            }
        }
        unserved
    }

    /// Plans on machines those for whom they were started, as far as they have not had the time to take them.
    fn plan_own(&mut self) -> BTreeMap<ExperimentId, Vec<usize>> {
        let mut started_for: BTreeMap<ExperimentId, Vec<usize>> = BTreeMap::new();
        for (at, place) in self.places.iter().enumerate() {
            let is_new = match place.machine.phase {
                MachinePhase::Booting { .. } => true,
                MachinePhase::Ready => {
                    let since = place.machine.idle_since;
                    since.is_some_and(|since| self.now.since(since) < SETTLING)
                }
                MachinePhase::Closed | MachinePhase::Leaving => false,
            };
            let serves = place.machine.serves.iter().filter(|_| is_new);
            for experiment in serves {
                started_for.entry(*experiment).or_default().push(at);
            }
        }
        let mut planned = BTreeMap::new();
        for waiting in &self.situation.waiting {
            let mut own = started_for.remove(&waiting.experiment).unwrap_or_default();
            own.truncate(ranks_to_serve(waiting) as usize);
            own.retain(|at| self.put(*at, waiting));
            planned.insert(waiting.experiment, own);
        }
        planned
    }

    /// Plans what is left of it on machines where it costs least, each rank on another, if that is less than on its own.
    fn find_places(&mut self, wish: &mut Wish<'a>) {
        let all = 0..self.places.len();
        let costs = all.filter_map(|at| Some((self.cost_on(at, wish)?, at)));
        let mut costs: Vec<_> = costs.collect();
        costs.sort_unstable();
        for (_, at) in costs {
            if wish.machines() == 0 {
                return;
            }
            if !wish.places.contains(&at) && self.put(at, wish.waiting) {
                wish.places.push(at);
            }
        }
    }

    /// What a rank of it costs on a machine, if it may go there and that is less than one of its own.
    fn cost_on(&self, at: usize, wish: &Wish<'a>) -> Option<u64> {
        let place = &self.places[at];
        let waits = match place.machine.phase {
            MachinePhase::Booting { ready_at } => ready_at.since(self.now),
            MachinePhase::Ready if wish.waiting.needs.nodes > 1 && place.machine.is_open => {
                DurationMs(0)
            }
            MachinePhase::Ready | MachinePhase::Closed | MachinePhase::Leaving => return None,
        };
        let offer = &place.machine.offer;
        let spot = !offer.spot || self.catalogue.may_use_spot(wish.waiting.resumes);
        if !spot || !place.room.fits(offer, &wish.waiting.needs) {
            return None;
        }
        let price = offer.price_microdollars_per_hour;
        let worth = worth_of_waiting(self.policy, offer.boot_ms);
        let here = wish.newcomer.cost_on(price, &place.life) + cost(worth, waits);
        let is_cheaper = wish.newcomer.own_microdollars.is_none_or(|own| here <= own);
        is_cheaper.then_some(here)
    }

    /// The rest of a gang gets no machines: those that would wait for it are not kept for that.
    pub(crate) fn give_back(&mut self, wish: &Wish<'_>) {
        for at in &wish.places {
            self.places[*at].planned -= 1;
        }
    }

    fn put(&mut self, at: usize, waiting: &Waiting) -> bool {
        let place = &mut self.places[at];
        let has_room = place
            .room
            .take(&place.machine.offer, &waiting.needs)
            .is_some();
        if has_room {
            let outlooks = &self.situation.outlooks;
            let outlook = outlooks.of(&waiting.needs, waiting.expected);
            place.life.add(&outlook, DurationMs(0));
            place.planned += 1;
        }
        has_room
    }
}
