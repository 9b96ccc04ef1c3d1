//! Bills: what attempts cost, what machines cost, and what was paid for nothing.

use std::collections::BTreeMap;

use api::{CostLine, CostView};
use state_machine::{ClusterState, CostSum, Day, MachineBill, price_of};
use types::{Dollars, Timestamp};

use crate::error::{ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::arguments::CostRequest;
use crate::views::experiment::node_ref;

/// The line of experiments that are in archives: their sums are known, and no more.
const ARCHIVED: &str = "older ones, in archives";

impl Handle {
    pub(crate) fn cost(
        &self,
        state: &ClusterState,
        request: &CostRequest,
    ) -> Result<CostView, ServiceError> {
        let now = self.cluster_time();
        let first = Day::of(Timestamp(now.0.saturating_sub(request.since_ms)));
        let lines = lines(state, &request.by, first, now)?;
        let sum = |of: fn(&CostLine) -> u64| lines.iter().map(of).fold(0, u64::saturating_add);
        let used = sum(|line| line.microdollars);
        let wasted = sum(|line| line.wasted_microdollars);
        let gpu_idle = sum(|line| line.gpu_idle_microdollars);
        let machines = state.machine_bill(first, now);
        let (rented, owned) = (machines.rented_microdollars, machines.owned_microdollars);
        let paid = rented.saturating_add(owned);
        let (always_on, reckoning) = always_on(&machines, now);
        Ok(CostView {
            by: request.by.clone(),
            since: first.start().0,
            lines,
            used_microdollars: used,
            wasted_microdollars: wasted,
            gpu_idle_microdollars: gpu_idle,
            rented_microdollars: rented,
            owned_microdollars: owned,
            idle_microdollars: paid.saturating_sub(used),
            always_on_microdollars: always_on,
            always_on_reckoning: reckoning,
        })
    }
}

fn lines(
    state: &ClusterState,
    by: &str,
    first: Day,
    now: Timestamp,
) -> Result<Vec<CostLine>, ServiceError> {
    let mut sums: BTreeMap<String, CostSum> = BTreeMap::new();
    let mut add = |key: String, more: CostSum| {
        let sum = sums.entry(key).or_default();
        *sum = sum.plus(more);
    };
    if !["user", "queue", "node", "day", "experiment"].contains(&by) {
        return Err(invalid(&format!(
            "costs are grouped by user, queue, node, day or experiment, not by {by:?}"
        )));
    }
    if by != "experiment" {
        for (key, sum) in state.costs().iter().filter(|(key, _)| key.day >= first) {
            let name = match by {
                "user" => key.user.clone(),
                "queue" => key.queue.to_string(),
                "node" => key.node.clone(),
                _ => date(key.day),
            };
            add(name, *sum);
        }
    }
    let mut told = CostSum::default();
    for experiment in state.experiments() {
        for attempt in &experiment.attempts {
            let is_over = attempt.end.is_some();
            // Attempts that are over are in the sums, but for single experiments.
            if is_over && by != "experiment" {
                continue;
            }
            let days = state.costs_of(experiment, attempt, now);
            for (day, node, more) in days.filter(|(day, ..)| *day >= first) {
                let name = match by {
                    "user" => experiment.author.user.clone(),
                    "queue" => experiment.queue.to_string(),
                    "node" => node_ref(state, node).name,
                    "day" => date(day),
                    _ => format!("{} {}", experiment.id, experiment.spec.name),
                };
                add(name, more);
                if is_over {
                    told = told.plus(more);
                }
            }
        }
    }
    if by == "experiment" {
        let over = state.costs().iter().filter(|(key, _)| key.day >= first);
        let over = over.fold(CostSum::default(), |sum, (_, more)| sum.plus(*more));
        let archived = over.less(told);
        if archived.attempts > 0 {
            add(ARCHIVED.to_owned(), archived);
        }
    }
    let mut lines: Vec<_> = sums
        .into_iter()
        .map(|(key, sum)| CostLine {
            key,
            microdollars: sum.microdollars,
            wasted_microdollars: sum.wasted_microdollars,
            gpu_idle_microdollars: sum.gpu_idle_microdollars,
            attempts: u64::from(sum.attempts),
            held_ms: sum.held_ms.0,
        })
        .collect();
    if by != "day" {
        lines.sort_by(|a, b| (b.microdollars, &a.key).cmp(&(a.microdollars, &b.key)));
    }
    Ok(lines)
}

/// `2026-12-18`.
fn date(day: Day) -> String {
    let (year, month) = day.month();
    let mut first = day;
    while first.0 > 0 && Day(first.0 - 1).month() == (year, month) {
        first = Day(first.0 - 1);
    }
    format!("{year}-{month:02}-{:02}", day.0 - first.0 + 1)
}

/// What the rented machines of the dearest moment would have cost all the time, and how that is reckoned.
fn always_on(bill: &MachineBill, now: Timestamp) -> (u64, String) {
    let Some(first) = bill.rented_from else {
        return (0, "nothing was rented".to_owned());
    };
    let (price, machines) = (bill.peak.microdollars_per_hour, bill.peak.machines);
    let time = now.since(first);
    let cost = price_of(price, time);
    let reckoning = format!(
        "{machines} instances at the most expensive moment, {} an hour together, for the {time} since the first",
        Dollars(price)
    );
    (cost, reckoning)
}
