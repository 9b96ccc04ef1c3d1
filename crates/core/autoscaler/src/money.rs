//! What may still be spent.

use std::collections::BTreeMap;

use scheduler::{cost, cost_of};
use state_machine::{RESERVE, Spending};
use types::{Dollars, DurationMs, MachineOffer, QueueName, ScalePolicy, Spender, Timestamp};

use crate::situation::{MachinePhase, Situation, Spent, Waiting};

/// A machine that could not work for this long before a budget is spent is not started.
const WORTHWHILE: DurationMs = DurationMs::from_secs(10 * 60);
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// A budget of a period, and how far it is used.
#[derive(Clone, Copy, Debug)]
struct Budget {
    name: &'static str,
    limit: u64,
    spent: u64,
    /// What may have been spent besides: it is not spent again, and no machine ends for it.
    unsure: u64,
    /// When it begins anew.
    ends_at: Timestamp,
}

/// What the policy leaves.
#[derive(Clone, Debug)]
pub(crate) struct Purse<'a> {
    policy: &'a ScalePolicy,
    instances: u64,
    gpus: u64,
    microdollars_per_hour: u64,
    /// What of it is for machines of which nobody knows whether they exist.
    unsure_microdollars_per_hour: u64,
    budgets: Vec<Budget>,
    /// What machines that start will cost each user and queue at least.
    promised: BTreeMap<Spender, u64>,
}

impl<'a> Purse<'a> {
    /// Without any machine, and without the budgets of day and month.
    pub(crate) fn empty(policy: &'a ScalePolicy) -> Self {
        Self {
            policy,
            instances: 0,
            gpus: 0,
            microdollars_per_hour: 0,
            unsure_microdollars_per_hour: 0,
            budgets: Vec::new(),
            promised: BTreeMap::new(),
        }
    }

    pub(crate) fn new(situation: &Situation, policy: &'a ScalePolicy, now: Timestamp) -> Self {
        let day = Budget {
            name: "day",
            limit: policy.max_microdollars_per_day,
            spent: situation.spent.today_microdollars,
            unsure: situation.spent.unsure_microdollars,
            ends_at: Timestamp((now.0 / DAY_MS + 1) * DAY_MS),
        };
        let month = Budget {
            name: "month",
            limit: policy.max_microdollars_per_month,
            spent: situation.spent.month_microdollars,
            unsure: situation.spent.unsure_microdollars,
            ends_at: next_month(now),
        };
        let mut purse = Self {
            unsure_microdollars_per_hour: situation.spent.unsure_microdollars_per_hour,
            budgets: [day, month]
                .into_iter()
                .filter(|budget| budget.limit > 0)
                .collect(),
            ..Self::empty(policy)
        };
        for machine in &situation.machines {
            purse.add(&machine.offer);
        }
        if policy.has_parts() {
            let starting = situation.machines.iter();
            let starting = starting.filter(|one| matches!(one.phase, MachinePhase::Booting { .. }));
            for machine in starting {
                let waiting = situation.waiting.iter();
                let served = waiting.filter(|one| machine.serves.contains(&one.experiment));
                purse.promise(&machine.offer, &served.collect::<Vec<_>>());
            }
        }
        purse
    }

    /// A machine is started for these, who share what it costs at least.
    pub(crate) fn promise(&mut self, offer: &MachineOffer, served: &[&Waiting]) {
        if !self.policy.has_parts() {
            return;
        }
        let each = least_cost(offer) / (served.len() as u64).max(1);
        for waiting in served {
            for spender in spenders(&waiting.user, &waiting.queue) {
                *self.promised.entry(spender).or_default() += each;
            }
        }
    }

    /// One more machine runs.
    pub(crate) fn add(&mut self, offer: &MachineOffer) {
        self.instances += 1;
        self.gpus += offer.gpus.len() as u64;
        self.microdollars_per_hour += offer.price_microdollars_per_hour;
    }

    /// Whether so many more machines may be started.
    ///
    /// # Errors
    /// Why not, for people.
    pub(crate) fn allows(&self, offer: &MachineOffer, count: u32) -> Result<(), String> {
        let all = vec![offer; count as usize];
        self.allows_all(&all).map_err(|why| match count {
            1 => why,
            _ => format!("it needs {count} instances at once, and {why}"),
        })
    }

    /// Whether all these may be started besides what runs.
    ///
    /// # Errors
    /// Why not, for people.
    pub(crate) fn allows_all(&self, offers: &[&MachineOffer]) -> Result<(), String> {
        let mut with = self.clone();
        for offer in offers {
            with.allows_one(offer)?;
            with.add(offer);
        }
        Ok(())
    }

    fn allows_one(&self, offer: &MachineOffer) -> Result<(), String> {
        let policy = self.policy;
        let over = |limit: u64, sum: u64| limit > 0 && sum > limit;
        if self.instances >= u64::from(policy.max_instances) {
            return Err(match policy.max_instances {
                0 => "the policy allows no instances".to_owned(),
                most => format!("{} of at most {most} instances run", self.instances),
            });
        }
        let gpus = self.gpus + offer.gpus.len() as u64;
        if !offer.gpus.is_empty() && over(u64::from(policy.max_gpus), gpus) {
            return Err(format!(
                "{gpus} GPUs with {} are over the limit of {}",
                offer.name, policy.max_gpus
            ));
        }
        let rate = self.microdollars_per_hour + offer.price_microdollars_per_hour;
        if over(policy.max_microdollars_per_hour, rate) {
            return Err(format!(
                "{} an hour with {} are over the limit of {}",
                Dollars(rate),
                offer.name,
                Dollars(policy.max_microdollars_per_hour)
            ));
        }
        let refused = self
            .budgets
            .iter()
            .find_map(|budget| budget.refuses(rate, offer));
        refused.map_or(Ok(()), Err)
    }

    /// Why all machines must end now: what is left of a budget is what ending them costs. Else when that will be so.
    ///
    /// Machines that no provider has promised end nobody's work. If one exists after all, a provider that answers lists it
    /// before this matters: it was asked for only while ten minutes of all machines were left besides what ending them costs.
    pub(crate) fn is_spent(&self, now: Timestamp) -> Result<Option<Timestamp>, String> {
        if self.microdollars_per_hour == 0 {
            return Ok(None);
        }
        let unsure = self.unsure_microdollars_per_hour;
        let rate = self.microdollars_per_hour.saturating_sub(unsure);
        let to_end = cost(rate, RESERVE);
        let mut soonest: Option<Timestamp> = None;
        for budget in &self.budgets {
            let left = budget.limit.saturating_sub(budget.spent);
            let Some(free) = left.checked_sub(to_end).filter(|free| *free > 0) else {
                return Err(format!(
                    "{} of the {}'s {} are spent, and the rest is reserved for terminating all instances ({} at {} an hour for {RESERVE})",
                    Dollars(budget.spent),
                    budget.name,
                    Dollars(budget.limit),
                    Dollars(to_end),
                    Dollars(rate),
                ));
            };
            let Some(at) = time_for(free, rate).map(|time| now + time) else {
                continue;
            };
            if at < budget.ends_at {
                soonest = Some(soonest.map_or(at, |soonest| soonest.min(at)));
            }
        }
        Ok(soonest)
    }

    /// When a budget that has an end begins anew.
    pub(crate) fn renewed_at(&self) -> Option<Timestamp> {
        self.budgets.iter().map(|budget| budget.ends_at).min()
    }

    /// Whether its user and its queue may cause one more machine, after what they have caused today.
    ///
    /// # Errors
    /// Why not, for people.
    pub(crate) fn allows_parts(
        &self,
        (user, queue): (&str, &QueueName),
        spent: &Spent,
        offer: &MachineOffer,
    ) -> Result<(), String> {
        if !self.policy.has_parts() {
            return Ok(());
        }
        let mut refused = spenders(user, queue).into_iter();
        let refused = refused.find_map(|spender| {
            let spent = spent.by.get(&spender);
            let spent = spent.map_or(0, |spent| spent.today_microdollars);
            self.refuses_part(&spender, spent, offer)
        });
        refused.map_or(Ok(()), Err)
    }

    fn refuses_part(&self, spender: &Spender, spent: u64, offer: &MachineOffer) -> Option<String> {
        let part = self.policy.part_of(spender)?;
        let promised = self.promised.get(spender).copied().unwrap_or_default();
        let spent = spent.saturating_add(promised);
        let least = least_cost(offer);
        if spent.saturating_add(least) <= part {
            return None;
        }
        Some(format!(
            "{spender} has spent {} on instances today, of a budget of {}, and {} costs {} for its first 10 min of work",
            Dollars(spent),
            Dollars(part),
            offer.name,
            Dollars(least),
        ))
    }

    /// Why the machines of a user or queue must end now: its part of the day's money is spent. Else when that will be so.
    pub(crate) fn is_part_spent(
        &self,
        spender: &Spender,
        spent: &Spending,
        now: Timestamp,
    ) -> Result<Option<Timestamp>, String> {
        let Some(part) = self.policy.part_of(spender) else {
            return Ok(None);
        };
        let left = part.saturating_sub(spent.today_microdollars);
        if left == 0 {
            return Err(format!(
                "{spender} has spent {} on instances today, of a budget of {}",
                Dollars(spent.today_microdollars),
                Dollars(part),
            ));
        }
        Ok(time_for(left, spent.microdollars_per_hour).map(|time| now + time))
    }

    /// Whether an experiment that may cost so much more is worth a machine.
    ///
    /// # Errors
    /// Why not, for people.
    pub(crate) fn allows_experiment(left: Option<u64>, offer: &MachineOffer) -> Result<(), String> {
        let least = least_cost(offer);
        match left {
            Some(left) if left < least => Err(format!(
                "{} are left of its --max-cost, and {} costs {} for its first 10 min of work",
                Dollars(left),
                offer.name,
                Dollars(least)
            )),
            _ => Ok(()),
        }
    }
}

/// Who pays for an experiment: its user and its queue.
fn spenders(user: &str, queue: &QueueName) -> [Spender; 2] {
    [
        Spender::User(user.to_owned()),
        Spender::Queue(queue.clone()),
    ]
}

/// After which time so much money is gone; none: never.
fn time_for(microdollars: u64, per_hour: u64) -> Option<DurationMs> {
    let time = u128::from(microdollars) * u128::from(HOUR_MS);
    let time = time.checked_div(u128::from(per_hour))?;
    Some(DurationMs(u64::try_from(time).unwrap_or(u64::MAX).max(1)))
}

/// What a machine costs that starts, works for a little and ends.
fn least_cost(offer: &MachineOffer) -> u64 {
    cost_of(offer, offer.boot_ms + WORTHWHILE)
}

impl Budget {
    fn refuses(&self, rate: u64, offer: &MachineOffer) -> Option<String> {
        let first = offer.boot_ms + WORTHWHILE + RESERVE;
        let needed = cost(rate, first.max(offer.minimum_billed_ms));
        let left = self
            .limit
            .saturating_sub(self.spent)
            .saturating_sub(self.unsure);
        (needed > left).then(|| {
            format!(
                "{} of the {}'s {} are left, and {first} of all instances with {} cost {}",
                Dollars(left),
                self.name,
                Dollars(self.limit),
                offer.name,
                Dollars(needed)
            )
        })
    }
}

/// The first moment of the next month, UTC.
fn next_month(now: Timestamp) -> Timestamp {
    // Days since 0000-03-01, in eras of 400 years (Howard Hinnant, "chrono-compatible low-level date algorithms").
    let days = now.0 / DAY_MS + 719_468;
    let day_of_era = days % 146_097;
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month = (5 * day_of_year + 2) / 153;
    // The first day of the month after this one; February ends the year that begins in March.
    let next = if month == 11 {
        let year = year_of_era + 1;
        let leap =
            year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
        365 + u64::from(leap)
    } else {
        (153 * (month + 1) + 2) / 5
    };
    Timestamp((days - day_of_year + next - 719_468) * DAY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_end_when_the_calendar_says() {
        // `date -u -d DATE +%s`
        for (now, next) in [
            (1_706_745_600, 1_709_251_200), // 2024-02-01 → 2024-03-01
            (1_709_251_199, 1_709_251_200), // 2024-02-29 23:59:59
            (1_765_000_000, 1_767_225_600), // 2025-12-06 → 2026-01-01
            (1_767_225_600, 1_769_904_000), // 2026-01-01 → 2026-02-01
            (951_782_400, 951_868_800),     // 2000-02-29 → 2000-03-01
        ] {
            assert_eq!(
                next_month(Timestamp(now * 1_000)),
                Timestamp(next * 1_000),
                "{now}"
            );
        }
    }
}
