//! Machines for what is likely to come: which idle ones are kept, which spare ones are started.
//!
//! A spare machine saves whoever comes next the time that another takes to start. What that is worth beyond the best place
//! that is there anyway, times how often such came lately, must pay for it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use scheduler::{Life, MachineRoom, Newcomer, cost, urgency, worth_of_waiting};
use types::{Dollars, DurationMs, MachineOffer, ResourceRequest, Timestamp};

use crate::decision::{Action, Decision};
use crate::launch::priced;
use crate::money::Purse;
use crate::plan::Plan;
use crate::situation::Machine;

/// What came within these times says what will come: the longer one three quarters of it.
pub(crate) const LATELY: DurationMs = DurationMs::from_secs(2 * 3_600);
const JUST_NOW: DurationMs = DurationMs::from_secs(20 * 60);
/// Those of a kind that come within this time count once: of a sweep a spare machine serves the first alone.
const TOGETHER: DurationMs = DurationMs::from_secs(60);
/// A spare machine is started only if it pays so many times for itself: it costs its start as well, and what was so lately
/// may be over.
const SURE: u64 = 2;
/// Nothing is expected of fewer than this many of late.
const FEWEST: usize = 3;
/// Spare machines that one decision starts at most.
const MOST_AT_ONCE: usize = 2;
/// So often what is idle is looked at again.
const LOOK: DurationMs = DurationMs::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

/// A kind of experiment that came lately.
struct Comer<'a> {
    needs: &'a ResourceRequest,
    count: usize,
    /// Thousandths of one per hour.
    milli_per_hour: u64,
    own: &'a MachineOffer,
    newcomer: Newcomer,
    /// Millionths of a dollar that the start of its own machine costs, with the wait.
    start: u64,
    /// What it saves on machines that it would go to, by their places; those that this decision starts come after them.
    saves: BTreeMap<usize, u64>,
}

impl Comer<'_> {
    /// Millionths of a dollar that one of them saves on a machine: the start of its own, less what it costs more there.
    /// Nothing where the scheduler would not put it.
    fn saves_on(&self, offer: &MachineOffer, room: &MachineRoom, life: &Life) -> u64 {
        if !room.fits(offer, self.needs) {
            return 0;
        }
        let price = offer.price_microdollars_per_hour;
        let own = self.newcomer.own_microdollars.unwrap_or_default();
        let saves = own.saturating_sub(self.newcomer.cost_on(price, life));
        saves.min(self.start)
    }

    fn saves_on_empty(&self, offer: &MachineOffer) -> u64 {
        self.saves_on(offer, &MachineRoom::of(offer), &Life::default())
    }
}

/// Millionths of a dollar per hour that an empty machine saves beyond all others, and how many came lately for whom it does.
/// `place` is its own, if it is there already.
fn value(offer: &MachineOffer, place: Option<usize>, comers: &[Comer<'_>]) -> (u64, usize) {
    let (mut saved, mut count) = (0_u64, 0);
    for comer in comers {
        let others = comer.saves.iter().filter(|(at, _)| Some(**at) != place);
        let anyway = others.map(|(_, saves)| *saves).max().unwrap_or(0);
        let more = comer.saves_on_empty(offer).saturating_sub(anyway);
        saved = saved.saturating_add(more.saturating_mul(comer.milli_per_hour) / 1_000);
        count += if more > 0 { comer.count } else { 0 };
    }
    (saved, count)
}

impl<'a> Plan<'a> {
    /// Ends machines that nobody needs, and starts spare ones where that pays.
    pub(crate) fn keep_stock(&mut self, purse: &mut Purse<'_>, decision: &mut Decision) {
        let mut comers = self.comers();
        self.retire_idle(&mut comers, decision);
        if self.quiet_until().is_none() {
            self.start_kept(&mut comers, purse, decision);
            if !self.is_at_limit {
                self.start_spare(&mut comers, purse, decision);
            }
        }
    }

    /// What came lately, by kind.
    fn comers(&mut self) -> Vec<Comer<'a>> {
        let situation = self.situation;
        let mut lately: Vec<_> = situation.lately.iter().collect();
        lately.retain(|(at, _)| self.now.since(*at) < LATELY);
        lately.sort_by_key(|(at, needs)| (needs, *at));
        lately.dedup_by(|next, first| next.1 == first.1 && next.0.since(first.0) < TOGETHER);
        let kinds = lately.chunk_by(|(_, a), (_, b)| a == b);
        let comers = kinds.filter_map(|kind| {
            let needs = &kind[0].1;
            let (newcomer, own) = self.newcomer(needs, None, false);
            let own = own?;
            let new = kind.iter().filter(|(at, _)| self.now.since(*at) < JUST_NOW);
            let per_hour = |count: usize, time: DurationMs| count as u64 * 1_000 * HOUR_MS / time.0;
            let rates = 3 * per_hour(kind.len(), LATELY) + per_hour(new.count(), JUST_NOW);
            let worth = worth_of_waiting(self.policy, own.boot_ms);
            let mut comer = Comer {
                needs,
                count: kind.len(),
                milli_per_hour: rates / 4,
                own,
                newcomer,
                start: cost(own.price_microdollars_per_hour + worth, own.boot_ms),
                saves: BTreeMap::new(),
            };
            let places = self.places.iter();
            let saves = places.map(|at| comer.saves_on(&at.machine.offer, &at.room, &at.life));
            comer.saves = saves.enumerate().filter(|(_, saves)| *saves > 0).collect();
            Some(comer)
        });
        comers.collect()
    }

    fn retire_idle(&mut self, comers: &mut [Comer<'a>], decision: &mut Decision) {
        let mut kept = self.places.len();
        let mut idle: Vec<_> = (0..kept).filter(|at| self.places[*at].is_spare()).collect();
        // The dearest are questioned first: what is left serves for them.
        idle.sort_by_key(|at| {
            let machine = self.places[*at].machine;
            (
                Reverse(machine.offer.price_microdollars_per_hour),
                machine.instance,
            )
        });
        for at in idle {
            let place = &self.places[at];
            let (machine, offer) = (place.machine, &place.machine.offer);
            let paid_until = machine.requested_at + offer.minimum_billed_ms;
            if kept <= self.policy.keep_instances as usize {
                return;
            }
            if self.now < paid_until {
                decision.look_again(Some(paid_until));
                continue;
            }
            let (saved, _) = value(offer, Some(at), comers);
            let price = offer.price_microdollars_per_hour;
            if saved >= price && !self.is_at_limit {
                decision.look_again(Some(self.now + LOOK));
                continue;
            }
            if let Some(until) = self.warm_until(machine).filter(|until| self.now < *until) {
                decision.look_again(Some(until));
                continue;
            }
            kept -= 1;
            for comer in comers.iter_mut() {
                comer.saves.remove(&at);
            }
            let idle = machine.idle_since.map_or_else(
                || "it is no longer needed".to_owned(),
                |since| format!("it has been idle for {}", self.now.since(since)),
            );
            let besides = if self.is_at_limit {
                "; others wait because of a limit"
            } else {
                ""
            };
            decision.actions.push(Action::Retire {
                instance: machine.instance,
                reason: format!(
                    "{idle}: it costs {} an hour, and would save {} on the expected jobs{besides}",
                    Dollars(price),
                    Dollars(saved)
                ),
            });
        }
    }

    /// A short wait target keeps an idle instance until that has cost what one more boot would be worth, whatever came lately.
    /// This serves the next sweep, of which recent arrivals say nothing.
    fn warm_until(&self, machine: &Machine) -> Option<Timestamp> {
        let offer = &machine.offer;
        let worth = urgency(self.policy, offer.boot_ms).saturating_mul(offer.boot_ms.0);
        let time = worth.checked_div(offer.price_microdollars_per_hour)?;
        let since = machine.idle_since.filter(|_| !self.is_at_limit)?;
        Some(since + DurationMs(time))
    }

    /// Starts what is missing of the machines that the policy keeps always.
    fn start_kept(&self, comers: &mut [Comer<'a>], purse: &mut Purse<'_>, decision: &mut Decision) {
        let keep = self.policy.keep_instances as usize;
        let actions = decision.actions.iter();
        let started = actions.filter(|action| matches!(action, Action::Launch { .. }));
        for _ in self.places.len() + started.count()..keep {
            let Some(offer) = self.kept_kind(comers, purse) else {
                return;
            };
            self.add_free(comers, offer, decision);
            purse.add(offer);
            decision.actions.push(Action::Launch {
                offer: offer.clone(),
                serves: Vec::new(),
                reason: format!("{}: the policy keeps {keep} instances", priced(offer)),
            });
        }
    }

    /// The cheapest machine that may be started and is of use for what came lately, if there is one, else the cheapest. One
    /// without a price sleeps by itself, and one that the provider takes back is not kept.
    fn kept_kind(&self, comers: &[Comer<'a>], purse: &Purse<'_>) -> Option<&'a MachineOffer> {
        let lasting = |offer: &&&MachineOffer| {
            !offer.spot && offer.price_microdollars_per_hour > 0 && purse.allows(offer, 1).is_ok()
        };
        let mut lasting = self.catalogue.offers.iter().filter(lasting);
        let cheapest = lasting.clone().next().copied();
        let missing: Vec<_> = comers
            .iter()
            .filter(|comer| comer.saves.is_empty())
            .collect();
        let serves = |offer: &&&MachineOffer| {
            let room = MachineRoom::of(offer);
            missing.iter().any(|comer| room.fits(offer, comer.needs))
        };
        lasting.find(serves).copied().or(cheapest)
    }

    /// One more machine of this kind is free, by the next action of the decision.
    fn add_free(&self, comers: &mut [Comer<'a>], offer: &MachineOffer, decision: &Decision) {
        let place = self.places.len() + decision.actions.len();
        for comer in comers.iter_mut() {
            let saves = Some(comer.saves_on_empty(offer)).filter(|saves| *saves > 0);
            comer.saves.extend(saves.map(|saves| (place, saves)));
        }
    }

    fn start_spare(
        &self,
        comers: &mut [Comer<'a>],
        purse: &mut Purse<'_>,
        decision: &mut Decision,
    ) {
        let mut kinds: Vec<_> = comers.iter().map(|comer| comer.own).collect();
        kinds.sort();
        kinds.dedup();
        for _ in 0..MOST_AT_ONCE {
            let paying = kinds.iter().filter_map(|offer| {
                let (saved, count) = value(offer, None, comers);
                let price = offer.price_microdollars_per_hour.max(1);
                let gain = saved.checked_sub(price.saturating_mul(SURE))?;
                let may = count >= FEWEST && purse.allows(offer, 1).is_ok();
                may.then_some((gain, saved, count, *offer))
            });
            let Some((_, saved, count, offer)) = paying.max() else {
                return;
            };
            self.add_free(comers, offer, decision);
            purse.add(offer);
            decision.look_again(Some(self.now + LOOK));
            decision.actions.push(Action::Launch {
                offer: offer.clone(),
                serves: Vec::new(),
                reason: format!(
                    "{} as warm capacity: it would have served {count} submissions of the last {LATELY} at once, which saves {} an hour",
                    priced(offer),
                    Dollars(saved)
                ),
            });
        }
    }
}
