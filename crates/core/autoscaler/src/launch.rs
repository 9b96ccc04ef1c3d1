//! Machines for those whom nothing serves, each for as many of them as pay for it.

use std::collections::{BTreeSet, VecDeque};
use std::iter;

use scheduler::{Life, MachineRoom, cost, cost_of};
use types::{Dollars, DurationMs, MachineOffer, ResourceRequest, Timestamp};

use crate::decision::{Action, Decision};
use crate::money::Purse;
use crate::plan::{Plan, Wish};

/// Experiments that are looked at for one machine: more do not fit the largest, or hardly ever.
const LOOK_AHEAD: usize = 16;
/// Machines of up to so many times the price of the first one's own are looked at.
const MOST_DEAR: u64 = 16;
/// Most experiments that a reason names.
const MAX_NAMED: usize = 3;
const HOUR_MS: u64 = 3_600_000;

/// A machine that could be started.
#[derive(Clone)]
pub(crate) struct Launch<'a> {
    offer: &'a MachineOffer,
    /// By their places in the list of those who are not served.
    served: Vec<usize>,
    /// What it is expected to cost until the last of them ends.
    costs: u64,
    /// What machines of their own would, for the same work.
    apart: u64,
}

impl Launch<'_> {
    /// Whether it saves more than another against machines of their own, or loses less.
    fn beats(&self, other: &Self) -> bool {
        self.apart.saturating_add(other.costs) > other.apart.saturating_add(self.costs)
    }

    fn action(&self, unserved: &VecDeque<Wish<'_>>, next: Option<&Self>) -> Action {
        let served = self
            .served
            .iter()
            .map(|at| unserved[*at].waiting.experiment);
        let serves: Vec<_> = served.collect();
        let mut names: Vec<_> = serves
            .iter()
            .take(MAX_NAMED)
            .map(ToString::to_string)
            .collect();
        if serves.len() > MAX_NAMED {
            names.push(format!("{} more", serves.len() - MAX_NAMED));
        }
        let mut reason = format!("{} for {}", priced(self.offer), names.join(", "));
        if serves.len() > 1 {
            reason.push_str(&format!(
                ": {} until the last ends, against {} on separate instances",
                Dollars(self.costs),
                Dollars(self.apart)
            ));
        } else {
            reason.push_str(": the cheapest that fits");
        }
        if let Some(next) = next {
            reason.push_str(&format!("; next best {}", priced(next.offer)));
        }
        Action::Launch {
            offer: self.offer.clone(),
            serves,
            reason,
        }
    }
}

/// A kind of machine with its price: `g5.xlarge at $1.01/h`.
pub(crate) fn priced(offer: &MachineOffer) -> String {
    let price = Dollars(offer.price_microdollars_per_hour);
    let spot = if offer.spot { " (spot)" } else { "" };
    format!("{}{spot} at {price}/h", offer.name)
}

/// What a machine costs that is started for some who need it for so long. Where nobody knows that, they are not expected to
/// end before the least time that is billed: what is cheapest by the hour stays the cheapest.
pub(crate) fn expected_cost(offer: &MachineOffer, run: DurationMs, is_known: bool) -> u64 {
    let time = offer.boot_ms + run;
    match is_known {
        true => cost_of(offer, time),
        false => cost(offer.price_microdollars_per_hour, time),
    }
}

impl<'a> Plan<'a> {
    /// Starts what is needed, as far as the policy allows, and says why not for the others.
    pub(crate) fn start_machines(
        &mut self,
        unserved: Vec<Wish<'a>>,
        purse: &mut Purse<'_>,
        decision: &mut Decision,
    ) {
        let mut unserved = VecDeque::from(unserved);
        // Kinds for which sharing a machine has not paid: others of them need no look at large ones.
        let mut apart: BTreeSet<(&ResourceRequest, bool, Option<DurationMs>)> = BTreeSet::new();
        while let Some(first) = unserved.front() {
            let waiting = first.waiting;
            let machines = first.machines();
            let kind = (&waiting.needs, waiting.resumes, waiting.expected);
            let is_gang = waiting.needs.nodes > 1;
            let may_share = unserved.len() > 1 && !is_gang && !apart.contains(&kind);
            match self.choose(&unserved, purse, may_share) {
                Ok((launch, next)) => {
                    let action = launch.action(&unserved, next.as_ref());
                    for _ in 0..machines {
                        purse.add(launch.offer);
                        decision.actions.push(action.clone());
                    }
                    if launch.served.len() == 1 {
                        apart.insert(kind);
                    }
                    let served: Vec<_> = launch
                        .served
                        .iter()
                        .map(|at| unserved[*at].waiting)
                        .collect();
                    purse.promise(launch.offer, &served);
                    for at in launch.served.into_iter().rev() {
                        unserved.remove(at);
                    }
                }
                Err(why) => {
                    // Only where other machines are what stands in its way.
                    self.is_at_limit |= first.own.is_some_and(|own| {
                        purse.allows(own, machines).err().as_ref() == Some(&why)
                            && Purse::empty(self.policy).allows(own, machines).is_ok()
                    });
                    // Whoever asks for the same gets the same answer, and needs no look.
                    let same = |wish: &Wish<'_>| {
                        let other = wish.waiting;
                        other.needs == waiting.needs
                            && other.user == waiting.user
                            && other.queue == waiting.queue
                            && other.cost_left_microdollars == waiting.cost_left_microdollars
                            && other.resumes == waiting.resumes
                    };
                    let alike = unserved.iter().filter(|wish| same(wish));
                    let told = alike.map(|wish| (wish.waiting.experiment, why.clone()));
                    decision.unserved.extend(told);
                    for wish in unserved.iter().filter(|wish| same(wish)) {
                        self.give_back(wish);
                    }
                    unserved.retain(|wish| !same(wish));
                }
            }
        }
        if !decision.unserved.is_empty() {
            decision.look_again(purse.renewed_at());
            decision.look_again(self.quiet_until());
            let tried_again = self.situation.resting.iter().map(|one| one.until);
            decision.look_again(tried_again.filter(|at| *at > self.now).min());
        }
    }

    /// The machine that serves the first of them, and others if that saves money; and the next best.
    fn choose(
        &self,
        unserved: &VecDeque<Wish<'a>>,
        purse: &Purse<'_>,
        may_share: bool,
    ) -> Result<(Launch<'a>, Option<Launch<'a>>), String> {
        let first = &unserved[0];
        if let Some(until) = self.quiet_until() {
            let left = until.since(self.now);
            return Err(format!(
                "no instance is launched during quiet hours, for another {left}"
            ));
        }
        let own = first.own.ok_or_else(|| self.too_large(first))?;
        let waiting = first.waiting;
        let whose = (waiting.user.as_str(), &waiting.queue);
        purse.allows_parts(whose, &self.situation.spent, own)?;
        Purse::allows_experiment(waiting.cost_left_microdollars, own)?;
        self.pays_to_start(first, own)?;
        let most = own.price_microdollars_per_hour.saturating_mul(MOST_DEAR);
        let others = self.catalogue.offers.iter().copied();
        // Its own first, which need not be the cheapest by the hour.
        let offers = iter::once(own).chain(others.filter(|offer| *offer != own));
        let in_reach = offers.filter(|offer| offer.price_microdollars_per_hour <= most);
        let mut refused = None;
        let mut best: [Option<Launch<'a>>; 2] = [None, None];
        for offer in in_reach {
            // Alone, only what costs least is of interest, and what comes next.
            if !may_share && best[1].is_some() {
                break;
            }
            if !self.catalogue.takes(offer, &waiting.needs) {
                continue;
            }
            if let Err(why) = purse.allows(offer, first.machines()) {
                refused.get_or_insert(why);
                continue;
            }
            let Some(launch) = self.fill(offer, unserved, purse, may_share) else {
                continue;
            };
            let better = |known: &Option<Launch<'a>>| {
                let known = known.as_ref();
                known.is_none_or(|known| launch.beats(known))
            };
            if better(&best[0]) {
                best = [Some(launch), best[0].take()];
            } else if better(&best[1]) {
                best[1] = Some(launch);
            }
        }
        let [first_best, next] = best;
        let chosen = first_best.ok_or_else(|| refused.unwrap_or_else(|| self.too_large(first)))?;
        Ok((chosen, next))
    }

    /// What the machine could do of this at once, as far as each costs less there than on one of its own; none: not the
    /// first.
    fn fill(
        &self,
        offer: &'a MachineOffer,
        unserved: &VecDeque<Wish<'a>>,
        purse: &Purse<'_>,
        may_share: bool,
    ) -> Option<Launch<'a>> {
        let mut room = MachineRoom::of(offer);
        let (mut life, mut is_known) = (Life::default(), true);
        let (mut costs, mut apart) = (0_u64, 0_u64);
        let mut served = Vec::new();
        let most = if may_share { LOOK_AHEAD } else { 1 };
        for (at, wish) in unserved.iter().take(most).enumerate() {
            let waiting = wish.waiting;
            let spot = !offer.spot || self.catalogue.may_use_spot(waiting.resumes);
            let is_first = at == 0;
            let alike = is_first || waiting.needs.nodes <= 1;
            let outlook = &wish.newcomer.outlook;
            let mut longer = life.clone();
            longer.add(outlook, DurationMs(0));
            let known = is_known && outlook.run().is_some();
            let costs_with = expected_cost(offer, longer.expected(), known);
            let pays = is_first || costs_with.saturating_sub(costs) < wish.own_costs;
            let may = || {
                let own = wish.own.unwrap_or(offer);
                let whose = (waiting.user.as_str(), &waiting.queue);
                is_first
                    || purse
                        .allows_parts(whose, &self.situation.spent, own)
                        .is_ok()
            };
            let takes = || self.catalogue.takes(offer, &waiting.needs);
            if spot
                && alike
                && pays
                && may()
                && takes()
                && room.take(offer, &waiting.needs).is_some()
            {
                (life, is_known, costs) = (longer, known, costs_with);
                apart += wish.own_costs;
                served.push(at);
            } else if is_first {
                return None;
            }
        }
        Some(Launch {
            offer,
            served,
            costs,
            apart,
        })
    }

    /// When the quiet hours end; none: it is none of them.
    pub(crate) fn quiet_until(&self) -> Option<Timestamp> {
        let (from, to) = self.policy.quiet_hours;
        let (from, to) = (u64::from(from) % 24, u64::from(to) % 24);
        let hour = self.now.0 / HOUR_MS;
        let length = (to + 24 - from) % 24;
        let into = (hour % 24 + 24 - from) % 24;
        (into < length).then(|| Timestamp((hour + length - into) * HOUR_MS))
    }
}
