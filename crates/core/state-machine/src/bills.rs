//! What attempts cost: their parts of their machines' prices, by day.

use std::collections::BTreeMap;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use types::{DurationMs, NodeId, QueueName, Spender, Timestamp};

use crate::instances::Instance;
use crate::money::{DAYS_KEPT, Day, days, time_on};
use crate::records::{Attempt, Experiment, RankRecord};
use crate::state::ClusterState;

/// Sums that are remembered, about 5 MiB; the oldest go first.
const SUMS_KEPT: usize = 32_768;

/// Whose work, where, on which day.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CostKey {
    /// Day on which the money was spent.
    pub day: Day,
    /// The user, without a node.
    pub user: String,
    /// The queue.
    pub queue: QueueName,
    /// Name of the machine.
    pub node: String,
}

/// What attempts cost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostSum {
    /// Their parts of their machines' prices, millionths of a dollar.
    pub microdollars: u64,
    /// What of it was on rented machines.
    pub rented_microdollars: u64,
    /// What of it came to nothing: attempts that failed or were lost, since their last checkpoint.
    pub wasted_microdollars: u64,
    /// What of it was paid for GPUs that did nothing while attempts held them, as far as attempts are over.
    pub gpu_idle_microdollars: u64,
    /// Attempts, counted on the day on which they ended.
    pub attempts: u32,
    /// Time that they held their places.
    pub held_ms: DurationMs,
}

impl CostSum {
    /// Both together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        self.with(other, u64::saturating_add, u32::saturating_add)
    }

    /// What is left without the other.
    #[must_use]
    pub fn less(self, other: Self) -> Self {
        self.with(other, u64::saturating_sub, u32::saturating_sub)
    }

    fn with(self, other: Self, long: fn(u64, u64) -> u64, short: fn(u32, u32) -> u32) -> Self {
        Self {
            microdollars: long(self.microdollars, other.microdollars),
            rented_microdollars: long(self.rented_microdollars, other.rented_microdollars),
            wasted_microdollars: long(self.wasted_microdollars, other.wasted_microdollars),
            gpu_idle_microdollars: long(self.gpu_idle_microdollars, other.gpu_idle_microdollars),
            attempts: short(self.attempts, other.attempts),
            held_ms: DurationMs(long(self.held_ms.0, other.held_ms.0)),
        }
    }
}

/// What experiments of a user or a queue cost on rented machines, in millionths of a dollar.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Spending {
    /// Since midnight, UTC.
    pub today_microdollars: u64,
    /// What those that run add in an hour.
    pub microdollars_per_hour: u64,
}

impl Attempt {
    /// What it has cost up to `now`, or in all when it is over.
    #[must_use]
    pub fn cost(&self, now: Timestamp) -> u64 {
        let ranks = self.ranks.iter();
        let costs = ranks.map(|rank| rank.prices.cost(self.placed_at, self.paid_until(rank, now)));
        costs.fold(0, u64::saturating_add)
    }

    fn paid_until(&self, rank: &RankRecord, now: Timestamp) -> Timestamp {
        let end = rank.end.as_ref().or(self.end.as_ref()).map(|end| end.at);
        end.into_iter()
            .chain(rank.machine_ends_by)
            .fold(now, Ord::min)
    }
}

impl Experiment {
    /// What all its attempts have cost up to `now`.
    #[must_use]
    pub fn cost(&self, now: Timestamp) -> u64 {
        let attempts = self.attempts.iter().map(|attempt| attempt.cost(now));
        attempts.fold(0, u64::saturating_add)
    }

    /// From when on the work of an attempt came to nothing; none: it did not.
    fn wasted_since(&self, attempt: &Attempt) -> Option<Timestamp> {
        let cause = &attempt.end.as_ref()?.cause;
        if cause.is_success() || cause.is_stop() {
            return None;
        }
        let mut newest = self.checkpoints.iter().rev();
        let saved = newest.find(|one| one.attempt == attempt.token.attempt);
        Some(saved.map_or(attempt.placed_at, |one| one.at))
    }
}

impl ClusterState {
    /// What attempts cost that are over, by day, user, queue and machine.
    #[must_use]
    pub fn costs(&self) -> &OrdMap<CostKey, CostSum> {
        &self.costs
    }

    /// What an attempt has cost up to `now` on each day and each of its nodes, or in all when it is over. That it was one
    /// attempt, and for how long, is said with its first rank.
    pub fn costs_of<'a>(
        &'a self,
        experiment: &'a Experiment,
        attempt: &'a Attempt,
        now: Timestamp,
    ) -> impl Iterator<Item = (Day, &'a NodeId, CostSum)> + 'a {
        let end = attempt.end.as_ref().map_or(now, |end| end.at.min(now));
        let last = Day::of(end.max(attempt.placed_at));
        let days = days(attempt.placed_at, end.max(attempt.placed_at));
        days.flat_map(move |day| {
            let ranks = attempt.ranks.iter().enumerate();
            ranks.map(move |(number, rank)| {
                let mut sum = self.cost_of_rank(day, experiment, (attempt, rank), now);
                if number == 0 {
                    sum.attempts = u32::from(day == last);
                    sum.held_ms = time_on(day, attempt.placed_at, end);
                }
                (day, &rank.placement.node, sum)
            })
        })
    }

    /// What one rank of an attempt has cost up to `now` on one day.
    fn cost_of_rank(
        &self,
        day: Day,
        experiment: &Experiment,
        (attempt, rank): (&Attempt, &RankRecord),
        now: Timestamp,
    ) -> CostSum {
        let idle_percent = attempt.end.as_ref().map_or(0, |end| end.gpu_idle_percent);
        let until = attempt.paid_until(rank, now);
        let cost = rank.prices.cost_on(day, attempt.placed_at, until);
        let wasted_since = experiment.wasted_since(attempt);
        let wasted = wasted_since.map_or(0, |since| rank.prices.cost_on(day, since, until));
        let is_rented = self.was_rented(&rank.placement.node);
        CostSum {
            microdollars: cost,
            rented_microdollars: if is_rented { cost } else { 0 },
            wasted_microdollars: wasted.min(cost),
            gpu_idle_microdollars: cost / 100 * u64::from(idle_percent.min(100)),
            ..CostSum::default()
        }
    }

    /// What the experiments of each user and each queue cost on rented machines today.
    #[must_use]
    pub fn spendings(&self, now: Timestamp) -> BTreeMap<Spender, Spending> {
        let today = Day::of(now);
        let mut all: BTreeMap<Spender, Spending> = BTreeMap::new();
        let mut add = |user: &str, queue: &QueueName, more: Spending| {
            for spender in [
                Spender::User(user.to_owned()),
                Spender::Queue(queue.clone()),
            ] {
                let spent = all.entry(spender).or_default();
                spent.today_microdollars = spent
                    .today_microdollars
                    .saturating_add(more.today_microdollars);
                spent.microdollars_per_hour = spent
                    .microdollars_per_hour
                    .saturating_add(more.microdollars_per_hour);
            }
        };
        let over = self.costs.iter().rev();
        for (key, sum) in over.take_while(|(key, _)| key.day >= today) {
            let more = Spending {
                today_microdollars: sum.rented_microdollars,
                microdollars_per_hour: 0,
            };
            add(&key.user, &key.queue, more);
        }
        for (experiment, attempt) in self.active() {
            let ranks = attempt.ranks.iter();
            let costs =
                ranks.map(|rank| self.cost_of_rank(today, experiment, (attempt, rank), now));
            let more = costs.fold(CostSum::default(), CostSum::plus);
            let runs = attempt.ranks.iter().filter(|rank| !rank.ended);
            let rented = runs.filter(|rank| self.was_rented(&rank.placement.node));
            let prices = rented.map(|rank| rank.prices.microdollars_per_hour());
            let hourly = prices.fold(0, u64::saturating_add);
            let more = Spending {
                today_microdollars: more.rented_microdollars,
                microdollars_per_hour: hourly,
            };
            add(&experiment.author.user, &experiment.queue, more);
        }
        all
    }

    /// It is or was a machine that the cluster rented.
    #[must_use]
    pub fn was_rented(&self, node: &NodeId) -> bool {
        let mut all = self.instances.values();
        all.any(|one| one.node.as_ref() == Some(node))
    }

    /// Changes what all ranks pay that run on a rented machine.
    pub(crate) fn change_ranks_on(
        &mut self,
        instance: &Instance,
        change: impl Fn(&mut RankRecord),
    ) {
        let Some(node) = &instance.node else { return };
        for token in self.booking(node).attempts {
            let Some(experiment) = self.experiments.get(&token.experiment) else {
                continue;
            };
            let mut experiment = experiment.as_ref().clone();
            let attempt = experiment.attempts.last_mut().into_iter();
            let ranks = attempt.flat_map(|attempt| &mut attempt.ranks);
            ranks
                .filter(|rank| rank.placement.node == *node)
                .for_each(&change);
            self.put(experiment);
        }
    }

    /// Adds what an attempt that is over has cost, to the days on which it ran.
    pub(crate) fn bill(&mut self, experiment: &Experiment, attempt: &Attempt, now: Timestamp) {
        let costs = self.costs_of(experiment, attempt, now);
        let costs = costs.map(|(day, node, more)| {
            let member = self.nodes.get(node).map(|node| &node.facts.name);
            let name = member.or_else(|| self.departures.get(node).map(|was| &was.name));
            (day, name.cloned().unwrap_or_default(), more)
        });
        for (day, node, more) in costs.collect::<Vec<_>>() {
            let key = CostKey {
                day,
                user: experiment.author.user.clone(),
                queue: experiment.queue.clone(),
                node,
            };
            let sum = self.costs.get(&key).copied().unwrap_or_default();
            self.costs.insert(key, sum.plus(more));
        }
        let oldest = Day::of(now).0.saturating_sub(DAYS_KEPT);
        while let Some((key, _)) = self.costs.get_min()
            && (self.costs.len() > SUMS_KEPT || key.day.0 < oldest)
        {
            let key = key.clone();
            self.costs.remove(&key);
        }
    }
}
