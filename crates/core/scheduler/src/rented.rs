//! Whether an experiment may go onto a machine that costs money by the hour.
//!
//! A small experiment that runs for days must not keep a large machine alive, and one that ends before its neighbours
//! costs nothing there. So the rule compares two sums: what it costs that the machine is in use for longer, and what a
//! machine of its own would cost, with the wait for it. Both come from how long experiments of these kinds run.

use std::fmt;

use types::{Dollars, DurationMs, MachineOffer, ScalePolicy};

use crate::lengths::{Life, Outlook};

/// The worth of an hour of waiting, before [`urgency`] is added: found on traces of two clusters; half and twice of it cost or
/// wait a few percent more (decision 020).
const HOUR_OF_WAITING: u64 = 15_000_000;
const HOUR_MS: u64 = 3_600_000;

/// Millionths of a dollar for an hour of somebody's waiting: the longer the policy lets them wait, the less. Nothing, if
/// they may wait for as long as a machine takes to start.
#[must_use]
pub fn worth_of_waiting(policy: &ScalePolicy, boot: DurationMs) -> u64 {
    let early = boot.0.saturating_sub(policy.wait_target_ms.0);
    HOUR_OF_WAITING * early / boot.0.max(1) + urgency(policy, boot)
}

/// The part of [`worth_of_waiting`] that a target below the default adds. It grows as the target nears 0, because each further
/// second must be bought with instances for rarer arrivals. Instances that boot within the default target need none.
#[must_use]
pub fn urgency(policy: &ScalePolicy, boot: DurationMs) -> u64 {
    const FLOOR_MS: u64 = 5_000;
    let (default, target) = (
        ScalePolicy::default().wait_target_ms.0,
        policy.wait_target_ms.0,
    );
    let usual = HOUR_OF_WAITING * boot.0.saturating_sub(default) / boot.0.max(1);
    usual * default.saturating_sub(target) / target.saturating_add(FLOOR_MS)
}

/// What a price per hour comes to in a time.
#[must_use]
pub fn cost(microdollars_per_hour: u64, time: DurationMs) -> u64 {
    let exact = u128::from(microdollars_per_hour) * u128::from(time.0);
    u64::try_from(exact.div_ceil(u128::from(HOUR_MS))).unwrap_or(u64::MAX)
}

/// What a machine of this kind costs that is rented for so long: its provider bills a least time.
#[must_use]
pub fn cost_of(offer: &MachineOffer, time: DurationMs) -> u64 {
    let billed = time.max(offer.minimum_billed_ms);
    cost(offer.price_microdollars_per_hour, billed)
}

/// Which of these machines costs least for one that runs for so long; they come by their price per hour. Where nobody knows
/// how long it runs, that is the first.
#[must_use]
pub fn cheapest_for<'a>(
    offers: impl IntoIterator<Item = &'a MachineOffer>,
    run: Option<DurationMs>,
) -> Option<&'a MachineOffer> {
    let mut offers = offers.into_iter();
    let first = offers.next()?;
    // Only a least time that is not used up can make one that is dearer by the hour the cheaper one.
    let Some(run) = run.filter(|run| first.boot_ms + *run < first.minimum_billed_ms) else {
        return Some(first);
    };
    let all = std::iter::once(first).chain(offers);
    all.min_by_key(|offer| cost_of(offer, offer.boot_ms + run))
}

/// Someone who looks for a place on a rented machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Newcomer {
    /// How long it may run.
    pub outlook: Outlook,
    /// What a machine for it alone costs, with the wait until it has started; none: there is none, so that any will do.
    pub own_microdollars: Option<u64>,
}

impl Newcomer {
    /// One for whom such a machine would do.
    #[must_use]
    pub fn new(outlook: Outlook, own: Option<&MachineOffer>, policy: &ScalePolicy) -> Self {
        let own_microdollars = own.map(|own| {
            let (boot, run) = (own.boot_ms, outlook.left_after(DurationMs(0)));
            cost_of(own, boot + run) + cost(worth_of_waiting(policy, boot), boot)
        });
        Self {
            outlook,
            own_microdollars,
        }
    }

    /// What it costs to put it onto a machine: the time for which that is in use because of it.
    #[must_use]
    pub fn cost_on(&self, microdollars_per_hour: u64, life: &Life) -> u64 {
        let mut longer = life.clone();
        longer.add(&self.outlook, DurationMs(0));
        let more = longer.expected().0.saturating_sub(life.expected().0);
        cost(microdollars_per_hour, DurationMs(more))
    }
}

/// A rented machine as it is used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tenancy {
    /// Its price, in millionths of a dollar.
    pub microdollars_per_hour: u64,
    /// How long it stays in use by what runs there.
    pub life: Life,
    /// It was started for the newcomer, alone or with others.
    pub is_its_own: bool,
}

impl Tenancy {
    /// Whether somebody may go there, and what that costs in millionths of a dollar.
    ///
    /// # Errors
    /// A machine of its own is cheaper.
    pub fn accepts(&self, newcomer: &Newcomer) -> Result<u64, TooDear> {
        let here = newcomer.cost_on(self.microdollars_per_hour, &self.life);
        match newcomer.own_microdollars {
            Some(own) if here > own && !self.is_its_own => Err(TooDear {
                microdollars_per_hour: self.microdollars_per_hour,
                here,
                own,
            }),
            _ => Ok(here),
        }
    }
}

/// A rented machine costs too much for an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooDear {
    /// Its price.
    pub microdollars_per_hour: u64,
    /// What the experiment would cost there, in millionths of a dollar.
    pub here: u64,
    /// What a machine of its own would, with the wait for it.
    pub own: u64,
}

impl fmt::Display for TooDear {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "is a cloud instance at {} an hour; keeping it longer would cost {}, and a new instance {} including the wait",
            Dollars(self.microdollars_per_hour),
            Dollars(self.here),
            Dollars(self.own)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hours(hours: u64) -> Outlook {
        Outlook::about(DurationMs(hours * HOUR_MS))
    }

    fn offer(price_microdollars_per_hour: u64, minimum_billed_ms: DurationMs) -> MachineOffer {
        MachineOffer {
            provider: "cloud".to_owned(),
            name: "m".to_owned(),
            zone: String::new(),
            spot: false,
            cpu_milli: 4_000,
            memory_bytes: 16 << 30,
            disk_bytes: 0,
            gpus: Vec::new(),
            price_microdollars_per_hour,
            boot_ms: DurationMs::from_secs(180),
            minimum_billed_ms,
        }
    }

    fn newcomer(length: u64, price: u64) -> Newcomer {
        let own = offer(price, DurationMs::from_secs(60));
        Newcomer::new(hours(length), Some(&own), &ScalePolicy::default())
    }

    #[test]
    fn a_small_long_one_keeps_no_large_machine_alive() {
        let small = newcomer(48, 526_000);
        let mut life = Life::default();
        life.add(&hours(2), DurationMs(0));
        let large = |life: &Life| Tenancy {
            microdollars_per_hour: 3_912_000,
            life: life.clone(),
            is_its_own: false,
        };
        let refused = large(&life).accepts(&small).unwrap_err();
        assert!(refused.here > 3 * refused.own, "{refused}");
        // Beside one that runs for longer it costs hardly anything.
        life.add(&hours(150), DurationMs(0));
        let cost = large(&life).accepts(&small).unwrap();
        assert!(cost < refused.here / 20, "{cost}");
    }

    #[test]
    fn an_hour_that_is_billed_in_any_case_is_dear_for_whoever_is_known_to_be_short() {
        let hourly = offer(500_000, DurationMs(HOUR_MS));
        let offers = [hourly.clone(), offer(526_000, DurationMs::from_secs(60))];
        let price = |run| cheapest_for(&offers, run).map(|one| one.price_microdollars_per_hour);
        let minutes = |minutes: u64| Some(DurationMs::from_secs(60 * minutes));
        assert_eq!(price(minutes(10)), Some(526_000));
        assert_eq!(price(minutes(58)), Some(500_000));
        assert_eq!(price(None), Some(500_000));
        assert_eq!(cost_of(&hourly, DurationMs(1)), 500_000);
        assert_eq!(cost_of(&hourly, DurationMs(2 * HOUR_MS)), 1_000_000);
    }

    #[test]
    fn who_may_wait_does_not_pay_for_haste() {
        let boot = DurationMs::from_secs(180);
        let patient = ScalePolicy {
            wait_target_ms: DurationMs::from_secs(600),
            ..ScalePolicy::default()
        };
        assert_eq!(worth_of_waiting(&patient, boot), 0);
        assert_eq!(worth_of_waiting(&ScalePolicy::default(), boot), 10_000_000);
    }
}
