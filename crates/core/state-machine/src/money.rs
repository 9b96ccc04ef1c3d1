//! What machines cost, in millionths of a dollar; whole numbers, so that replicas agree.

use ledger::{Message, messages};
use serde::{Deserialize, Serialize};
use types::{Dollars, DurationMs, MachineOffer, NodeId, Resources, ScalePolicy, Timestamp};

use crate::state::ClusterState;

/// Milliseconds of an hour.
const HOUR_MS: u128 = 3_600_000;
/// Milliseconds of a day.
const DAY_MS: u64 = 86_400_000;
/// Days of which the costs are remembered: a year and a month, to compare.
pub(crate) const DAYS_KEPT: u32 = 400;
/// What runs on a machine that is given back has so long to save its work and to end, whatever grace it asked for.
pub const EMPTYING: DurationMs = DurationMs::from_secs(2 * 60);
/// What each machine needs to be ended in order: time to get empty, and five minutes in which the provider may not answer.
pub const RESERVE: DurationMs = DurationMs(EMPTYING.0 + 5 * 60_000);

/// What a price for an hour comes to over a time.
#[must_use]
pub fn price_of(microdollars_per_hour: u64, time: DurationMs) -> u64 {
    let sum = u128::from(microdollars_per_hour) * u128::from(time.0) / HOUR_MS;
    u64::try_from(sum).unwrap_or(u64::MAX)
}

/// A day of state time, UTC: days since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Day(pub u32);

impl Day {
    /// The day of a moment.
    #[must_use]
    pub fn of(at: Timestamp) -> Self {
        Self(u32::try_from(at.0 / DAY_MS).unwrap_or(u32::MAX))
    }

    /// Its start.
    #[must_use]
    pub fn start(self) -> Timestamp {
        Timestamp(u64::from(self.0) * DAY_MS)
    }

    /// The start of the next.
    pub(crate) fn end(self) -> Timestamp {
        self.start() + DurationMs(DAY_MS)
    }

    /// Year and month of the Gregorian calendar, UTC (after "Days from civil", H. Hinnant: eras of 400 years that begin in
    /// March).
    #[must_use]
    pub fn month(self) -> (u32, u32) {
        let days = self.0.saturating_add(719_468);
        let (era, day) = (days / 146_097, days % 146_097);
        let year = (day - day / 1_460 + day / 36_524 - day / 146_096) / 365;
        let of_year = day - (365 * year + year / 4 - year / 100);
        let from_march = (5 * of_year + 2) / 153;
        let month = if from_march < 10 {
            from_march + 3
        } else {
            from_march - 9
        };
        (era * 400 + year + u32::from(month <= 2), month)
    }
}

/// The part of a machine's price that one with these resources pays: that of the resource of which it has most.
#[must_use]
pub fn part_of_price(price: u64, held: &Resources, total: &Resources) -> u64 {
    let gpus = |resources: &Resources| -> u64 {
        let milli = resources.gpus.iter().map(|gpu| gpu.milli);
        milli.fold(0, u64::saturating_add)
    };
    let part = |held: u64, total: u64| {
        let whole = u128::from(total.max(1));
        u128::from(price) * u128::from(held).min(whole) / whole
    };
    let parts = [
        part(held.cpu_milli, total.cpu_milli),
        part(held.memory_bytes, total.memory_bytes),
        part(gpus(held), gpus(total)),
    ];
    let most = parts.into_iter().max().unwrap_or_default();
    u64::try_from(most).unwrap_or(u64::MAX)
}

impl ClusterState {
    /// What a machine costs an hour: as a rented one, or what its owner says.
    #[must_use]
    pub fn hourly_price(&self, node: &NodeId) -> u64 {
        let rented = self.instance_of(node);
        rented.map_or_else(
            || {
                let record = self.nodes.get(node);
                record.map_or(0, |record| record.facts.price_microdollars_per_hour)
            },
            |instance| instance.offer.price_microdollars_per_hour,
        )
    }

    /// Why one more machine of this kind would be too much, if it would: the limits that the owner has set.
    #[must_use]
    pub fn over_scale_limit(&self, offer: &MachineOffer, now: Timestamp) -> Option<String> {
        self.scale_limit_reason(offer, now).map(|why| why.text())
    }

    pub(crate) fn scale_limit_reason(
        &self,
        offer: &MachineOffer,
        now: Timestamp,
    ) -> Option<Message> {
        let policy = &self.scale_policy;
        let live: Vec<_> = self
            .instances
            .values()
            .filter(|one| one.is_live())
            .collect();
        if live.len() >= policy.max_instances as usize {
            return Some(messages::instance_limit(&policy.max_instances, &live.len()));
        }
        let gpus = live.iter().map(|one| one.offer.gpus.len()).sum::<usize>() + offer.gpus.len();
        if policy.max_gpus > 0 && gpus > policy.max_gpus as usize {
            return Some(messages::gpu_limit(&offer.name, &gpus, &policy.max_gpus));
        }
        let prices = live.iter().map(|one| one.offer.price_microdollars_per_hour);
        let hourly = prices.fold(offer.price_microdollars_per_hour, u64::saturating_add);
        self.over_budget(policy, hourly, live.len() as u64 + 1, now)
    }

    /// Why `machines` that cost `hourly` together pass a budget, if they do: each must still be ended in order.
    fn over_budget(
        &self,
        policy: &ScalePolicy,
        hourly: u64,
        machines: u64,
        now: Timestamp,
    ) -> Option<Message> {
        let (today, month) = self.spent(now);
        let reserve = price_of(hourly, RESERVE);
        let limits = [
            (
                policy.max_microdollars_per_hour,
                hourly,
                messages::per_hour(),
            ),
            (
                policy.max_microdollars_per_day,
                today.saturating_add(reserve),
                messages::today(),
            ),
            (
                policy.max_microdollars_per_month,
                month.saturating_add(reserve),
                messages::this_month(),
            ),
        ];
        let over = limits
            .into_iter()
            .find(|(limit, sum, _)| *limit > 0 && sum > limit)?;
        let (limit, sum, when) = over;
        Some(messages::over_budget(
            &machines,
            &Dollars(sum),
            &when,
            &Dollars(limit),
        ))
    }

    /// What may still be spent before the first budget is full, with all that runs ended in order by then; none: no budget.
    #[must_use]
    pub fn budget_left(&self, now: Timestamp) -> Option<u64> {
        let policy = &self.scale_policy;
        let live = self.instances.values().filter(|one| one.is_live());
        let prices = live.map(|one| one.offer.price_microdollars_per_hour);
        let reserve = price_of(prices.fold(0, u64::saturating_add), RESERVE);
        let (today, month) = self.spent(now);
        let left = |limit: u64, spent: u64| {
            (limit > 0).then(|| limit.saturating_sub(spent).saturating_sub(reserve))
        };
        let left = [
            left(policy.max_microdollars_per_day, today),
            left(policy.max_microdollars_per_month, month),
        ];
        left.into_iter().flatten().min()
    }
}

/// The days from one moment to another, not more than are kept, whatever the clocks said.
pub(crate) fn days(from: Timestamp, to: Timestamp) -> impl Iterator<Item = Day> {
    let last = Day::of(to).0;
    let first = Day::of(from).0.max(last.saturating_sub(DAYS_KEPT));
    (first..=last).map(Day)
}

/// How much of the time from one moment to another is of one day.
pub(crate) fn time_on(day: Day, from: Timestamp, to: Timestamp) -> DurationMs {
    to.min(day.end()).since(from.max(day.start()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn days_have_their_months() {
        for (day, month) in [
            (0, (1970, 1)),
            (30, (1970, 1)),
            (31, (1970, 2)),
            (59, (1970, 3)),
            (11_016, (2000, 2)), // 29 February
            (11_017, (2000, 3)),
            (20_440, (2025, 12)),
            (20_453, (2025, 12)),
            (20_454, (2026, 1)),
        ] {
            assert_eq!(Day(day).month(), month, "{day}");
        }
    }

    #[test]
    fn who_has_most_of_one_resource_pays_for_it() {
        let of = |cpu_milli, memory_bytes| Resources {
            cpu_milli,
            memory_bytes,
            ..Resources::default()
        };
        let total = of(8_000, 64 << 30);
        assert_eq!(part_of_price(800, &of(1_000, 32 << 30), &total), 400);
        assert_eq!(part_of_price(800, &of(8_000, 1), &total), 800);
        assert_eq!(
            part_of_price(800, &of(16_000, 1), &total),
            800,
            "never more than all"
        );
    }
}
