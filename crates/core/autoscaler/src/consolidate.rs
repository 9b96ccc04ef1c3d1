//! Moving work away from a machine: into room that is paid for anyway, or to machines that are large enough for it.

use std::collections::BTreeMap;

use scheduler::{Life, MachineRoom, Newcomer, Tenancy, cost, cost_of, worth_of_waiting};
use types::{Dollars, DurationMs, MachineOffer, ResourceRequest};

use crate::decision::{Action, Decision};
use crate::launch::priced;
use crate::money::Purse;
use crate::plan::{Place, Plan};
use crate::situation::{Machine, MachinePhase, Running};

/// What a move costs besides the work since the last checkpoint: laying out files and starting anew.
const RESTART: DurationMs = DurationMs::from_secs(5 * 60);
/// Nothing is moved before it has run for so long on its machine: so nobody is moved all the time.
const SETTLED: DurationMs = DurationMs::from_secs(30 * 60);
/// A move must save so many times what it costs.
const SURE: u64 = 2;

/// Where one would go on that runs on a rented machine.
#[derive(Clone, Copy)]
enum Goal<'a> {
    /// On a node that is not rented, of this name.
    Own(&'a str),
    /// On a rented machine that stays, by its place.
    Room(usize),
    /// On a machine that is started for it.
    New(&'a MachineOffer),
}

/// A machine with those whom it would take.
struct Host<'a> {
    place: Place<'a>,
    /// What machines of their own would cost until all there have ended; none: somebody there cannot be moved to one.
    apart: Option<u64>,
}

impl<'a> Host<'a> {
    /// Another of the same kind.
    fn empty(machine: &'a Machine) -> Self {
        let place = Place {
            machine,
            room: MachineRoom::of(&machine.offer),
            life: Life::default(),
            planned: 0,
        };
        let apart = Some(0);
        Self { place, apart }
    }

    /// Takes one, who counts as new there: how long he ran before is forgotten with the move.
    fn take(&mut self, needs: &ResourceRequest, newcomer: &Newcomer, own: Option<&MachineOffer>) {
        let outlook = &newcomer.outlook;
        self.place.room.take(&self.place.machine.offer, needs);
        self.place.life.add(outlook, DurationMs(0));
        let run = outlook.left_after(DurationMs(0));
        let apart = own.map(|own| cost(own.price_microdollars_per_hour, run));
        self.apart = self.apart.zip(apart).map(|(all, one)| all + one);
    }

    /// Whether it is worth its price then: else it would be emptied next, and those whom it took would move again.
    fn stays(&self) -> bool {
        let price = self.place.machine.offer.price_microdollars_per_hour;
        let costs = cost(price, self.place.life.expected());
        self.apart.is_none_or(|apart| costs <= apart)
    }
}

impl<'a> Plan<'a> {
    /// Empties the machine on which that saves most, if all there goes on from checkpoints; one at a time, and only if there is
    /// room for it, or what it would go on to may be started now.
    pub(crate) fn consolidate(&mut self, purse: &Purse<'_>, decision: &mut Decision) {
        if self.situation.is_paused || self.quiet_until().is_some() || self.is_emptying() {
            return;
        }
        let all = 0..self.places.len();
        let movable: Vec<_> = all.filter(|at| self.is_movable(*at)).collect();
        if movable.is_empty() {
            return;
        }
        let open = self.open_places();
        let moves = movable.into_iter().filter_map(|at| {
            let goals = self.goals(at, &open).or_else(|| self.goals(at, &[]))?;
            let (saved, costs) = self.sums(at, &goals);
            let pays =
                saved > SURE * costs && !self.is_kept(&goals) && self.may_go(purse, at, &goals);
            pays.then(|| (saved - costs, at, saved, costs, goals))
        });
        let best = moves.max_by_key(|(gain, at, ..)| (*gain, *at));
        let Some((_, at, saved, costs, goals)) = best else {
            return;
        };
        let machine = self.places[at].machine;
        decision.actions.push(Action::Evacuate {
            instance: machine.instance,
            reason: format!(
                "the jobs on {} fit on {}: migrating saves {} and costs {}",
                priced(&machine.offer),
                self.names(&goals),
                Dollars(saved),
                Dollars(costs)
            ),
        });
    }

    /// Another would be started in its place: so many run always.
    fn is_kept(&self, goals: &[Goal<'a>]) -> bool {
        let starts = goals.iter().any(|goal| matches!(goal, Goal::New(_)));
        !starts && self.places.len() <= self.policy.keep_instances as usize
    }

    /// What runs on a machine that ends has not left it yet: it needs the room that it was promised.
    fn is_emptying(&self) -> bool {
        let mut machines = self.situation.machines.iter();
        machines.any(|one| one.phase == MachinePhase::Leaving && !one.running.is_empty())
    }

    /// Whether all that runs on a machine may be moved.
    fn is_movable(&self, at: usize) -> bool {
        let place = &self.places[at];
        let machine = place.machine;
        let settled = machine.running.iter().all(|running| {
            let is_old = self.now.since(running.since) >= SETTLED;
            may_move(running) && running.saved_at.is_some() && is_old
        });
        let is_used = place.planned == 0 && !machine.running.is_empty();
        machine.phase == MachinePhase::Ready && is_used && settled
    }

    /// Machines that stay for what runs there, and for whose free room nobody waits.
    fn open_places(&self) -> Vec<usize> {
        // Whoever waits for room that is known to come may wait for some of this.
        let mut patient = self.situation.patient.iter();
        if patient.any(|one| one.until.is_some()) {
            return Vec::new();
        }
        let waiting = self.situation.waiting.iter();
        let mut wanted: Vec<_> = waiting.map(|one| &one.needs).collect();
        wanted.sort_unstable();
        wanted.dedup();
        let places = self.places.iter().enumerate().filter(|(_, place)| {
            let machine = place.machine;
            let takes = |needs: &&ResourceRequest| self.catalogue.takes(&machine.offer, needs);
            let is_used = machine.phase == MachinePhase::Ready && !machine.running.is_empty();
            is_used && machine.is_open && !wanted.iter().any(takes)
        });
        places.map(|(at, _)| at).collect()
    }

    /// Where each that runs on a machine would go on, as the scheduler will decide: on a node that is not rented, else where
    /// that costs least of these places, else on a machine of its own. None: somebody finds nothing, or would move again.
    fn goals(&mut self, at: usize, open: &[usize]) -> Option<Vec<Goal<'a>>> {
        let machine = self.places[at].machine;
        let mut hosts: BTreeMap<usize, Host<'a>> = BTreeMap::new();
        let mut anew = Host::empty(machine);
        let mut goals = Vec::new();
        for running in &machine.running {
            if let Some(node) = &running.own_node {
                goals.push(Goal::Own(node));
                continue;
            }
            let (newcomer, own) = self.newcomer(&running.needs, running.expected, running.resumes);
            let others = open.iter().filter(|other| **other != at);
            let costs = others.filter_map(|other| {
                let host = hosts.get(other).map(|host| &host.place);
                let place = host.unwrap_or(&self.places[*other]);
                Some((self.cost_in(place, running, &newcomer)?, *other))
            });
            let Some((_, other)) = costs.min() else {
                anew.take(&running.needs, &newcomer, own);
                goals.push(Goal::New(own?));
                continue;
            };
            let host = hosts.remove(&other);
            let mut host = host.unwrap_or_else(|| self.host(other));
            host.take(&running.needs, &newcomer, own);
            hosts.insert(other, host);
            goals.push(Goal::Room(other));
        }
        // Those for whom something must be started would get the same machine again, if it is worth its price for them.
        let is_new = |goal: &Goal<'_>| matches!(goal, Goal::New(_));
        let is_in_vain = goals.iter().any(is_new) && anew.stays();
        (!is_in_vain && hosts.values().all(Host::stays)).then_some(goals)
    }

    /// What one costs in the free room of a machine, if the scheduler lets it go there.
    fn cost_in(&self, place: &Place<'_>, one: &Running, newcomer: &Newcomer) -> Option<u64> {
        let (machine, offer) = (place.machine, &place.machine.offer);
        let spot = !offer.spot || self.catalogue.may_use_spot(one.resumes);
        if !spot || !place.room.fits(offer, &one.needs) {
            return None;
        }
        let tenancy = Tenancy {
            microdollars_per_hour: offer.price_microdollars_per_hour,
            life: place.life.clone(),
            is_its_own: machine.serves.contains(&one.experiment),
        };
        tenancy.accepts(newcomer).ok() // Too dear for it.
    }

    fn host(&mut self, at: usize) -> Host<'a> {
        let place = self.places[at].clone();
        let apart = self.apart(place.machine);
        Host { place, apart }
    }

    /// What machines of their own would cost until all have ended that run on one; none: somebody cannot be moved to one.
    fn apart(&mut self, machine: &'a Machine) -> Option<u64> {
        let costs = machine.running.iter().map(|one| {
            let (newcomer, own) = self.newcomer(&one.needs, one.expected, one.resumes);
            let own = own.filter(|_| may_move(one))?;
            let left = newcomer.outlook.left_after(self.now.since(one.since));
            Some(cost(own.price_microdollars_per_hour, left))
        });
        costs.sum()
    }

    /// Whether those who run there may cause what they go on to, and what is to be started for them is allowed besides it.
    fn may_go(&self, purse: &Purse<'_>, at: usize, goals: &[Goal<'a>]) -> bool {
        let running = self.places[at].machine.running.iter();
        let allowed = |(one, goal): (&Running, &Goal<'a>)| {
            let offer = match *goal {
                Goal::Own(_) => return true,
                Goal::Room(host) => &self.places[host].machine.offer,
                Goal::New(offer) => offer,
            };
            let whose = (one.user.as_str(), &one.queue);
            purse
                .allows_parts(whose, &self.situation.spent, offer)
                .is_ok()
                && Purse::allows_experiment(one.cost_left_microdollars, offer).is_ok()
        };
        let new = goals.iter().filter_map(|goal| match *goal {
            Goal::New(offer) => Some(offer),
            Goal::Own(_) | Goal::Room(_) => None,
        });
        purse.allows_all(&new.collect::<Vec<_>>()).is_ok() && running.zip(goals).all(allowed)
    }

    /// What moving saves, and what it costs.
    fn sums(&self, at: usize, goals: &[Goal<'a>]) -> (u64, u64) {
        let machine = self.places[at].machine;
        let price = machine.offer.price_microdollars_per_hour;
        let paid = machine.requested_at + machine.offer.minimum_billed_ms;
        let used = self.now + self.places[at].life.expected();
        let stays = cost(price, used.since(paid.max(self.now)));
        let (mut moved, mut costs) = (0_u64, 0_u64);
        let mut lives: BTreeMap<usize, Life> = BTreeMap::new();
        for (running, goal) in machine.running.iter().zip(goals) {
            let outlook = self.situation.outlooks.of(&running.needs, running.expected);
            let age = self.now.since(running.since);
            let saved_at = running.saved_at.unwrap_or(running.since);
            costs += cost(price, self.now.since(saved_at) + RESTART);
            match *goal {
                Goal::Own(_) => {}
                Goal::Room(host) => {
                    let place = &self.places[host];
                    let price = place.machine.offer.price_microdollars_per_hour;
                    let life = lives.entry(host).or_insert_with(|| place.life.clone());
                    let before = cost(price, life.expected());
                    life.add(&outlook, age);
                    moved += cost(price, life.expected()) - before;
                }
                Goal::New(offer) => {
                    let left = outlook.left_after(age);
                    let works = cost(offer.price_microdollars_per_hour, left);
                    let waits = worth_of_waiting(self.policy, offer.boot_ms);
                    moved += works;
                    costs += cost_of(offer, offer.boot_ms + left) - works;
                    costs += cost(waits, offer.boot_ms);
                }
            }
        }
        (stays.saturating_sub(moved), costs)
    }

    /// Where they go on, for people.
    fn names(&self, goals: &[Goal<'a>]) -> String {
        let mut names: Vec<String> = Vec::new();
        for goal in goals {
            let name = match *goal {
                Goal::Own(node) => format!("{node}, which is on-premises"),
                Goal::Room(at) => {
                    let machine = self.places[at].machine;
                    let (instance, kind) = (machine.instance, &machine.offer.name);
                    format!("{instance} ({kind}), which runs anyway")
                }
                Goal::New(offer) => priced(offer),
            };
            // Each new one is another; what is there takes several.
            if matches!(goal, Goal::New(_)) || !names.contains(&name) {
                names.push(name);
            }
        }
        names.join(", and ")
    }
}

/// It goes on elsewhere from its checkpoints.
fn may_move(running: &Running) -> bool {
    running.resumes && running.needs.nodes <= 1
}
