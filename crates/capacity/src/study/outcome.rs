//! The figures of one run, and their means over seeds.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::{PlanActual, PlanOption, PlanWaits};
use types::{DurationMs, QueueName, ResourceRequest};

use super::{Alternative, Evaluated, text};
use crate::engine::Run;
use crate::numbers::{HOUR_MS, HOURS_PER_YEAR, dollars, ratio, seconds, whole};
use crate::workload::{Job, Workload};

const MOST_UNFIT_REQUESTS: usize = 5;
const MOST_UNFIT_NAMES: usize = 3;

/// Waits, shortest first.
struct Waits(Vec<DurationMs>);

impl Waits {
    fn new(mut waits: Vec<DurationMs>) -> Self {
        waits.sort_unstable();
        Self(waits)
    }

    fn mean(&self) -> f64 {
        ratio(
            self.0.iter().copied().map(seconds).sum(),
            self.0.len() as f64,
        )
    }

    /// By nearest rank.
    fn percentile(&self, percent: usize) -> f64 {
        let rank = (self.0.len() * percent).div_ceil(100);
        self.0
            .get(rank.saturating_sub(1))
            .copied()
            .map_or(0.0, seconds)
    }
}

fn per_year(amount: f64, period: DurationMs) -> f64 {
    amount * HOURS_PER_YEAR * HOUR_MS as f64 / period.0 as f64
}

pub(super) fn of_run(
    alternative: &Alternative,
    workload: &Workload,
    jobs: &[Job],
    run: &Run,
) -> PlanOption {
    let fleet = &alternative.fleet;
    let waits = Waits::new(run.fates.iter().filter_map(|fate| fate.wait).collect());
    let sum = |of: fn(&crate::Machines) -> u64| -> f64 {
        let groups = fleet.machines.iter();
        groups
            .map(|group| f64::from(group.count) * dollars(of(group)))
            .fold(0.0, |sum, cost| sum + cost) // An empty `sum` is -0.
    };
    let autoscaled = dollars(run.autoscaled_microdollars);
    let cost = dollars(run.fixed_microdollars) + autoscaled;
    let yearly = |hourly: f64| hourly * HOURS_PER_YEAR + per_year(autoscaled, workload.period);
    let cost_per_year = yearly(sum(crate::Machines::microdollars_per_hour));
    let first = jobs.first().map_or(workload.start, |job| job.arrival);
    PlanOption {
        name: match alternative.name.as_str() {
            "" => fleet.describe(),
            name => name.to_owned(),
        },
        fleet: fleet.describe(),
        growth: alternative.growth,
        jobs: jobs.len() as u64,
        unfit_jobs: run.fates.iter().filter(|fate| !fate.fits).count() as u64,
        unfit: unfit(jobs, run),
        unfinished_jobs: run
            .fates
            .iter()
            .filter(|fate| fate.fits && !fate.finished)
            .count() as u64,
        wait_mean_seconds: waits.mean(),
        wait_p50_seconds: waits.percentile(50),
        wait_p95_seconds: waits.percentile(95),
        wait_p99_seconds: waits.percentile(99),
        wait_max_seconds: waits.percentile(100),
        makespan_seconds: seconds(run.last_end.since(first)),
        utilization: run.utilization,
        cost_dollars: cost,
        autoscaled_dollars: autoscaled,
        idle_dollars: (cost - dollars(run.used_microdollars)).max(0.0),
        cost_per_year_dollars: cost_per_year,
        purchase_dollars: sum(|group| group.purchase_microdollars),
        running_per_year_dollars: yearly(sum(|group| group.shape.price_microdollars_per_hour)),
        instances: run.instances,
        preemptions: run.preemptions,
        interruptions: run.interruptions,
        lost_work_hours: seconds(run.lost_work) / 3_600.0,
        by_queue: waits_by(
            jobs,
            run,
            |job| &job.kind.queue,
            QueueName::default().as_str(),
        ),
        by_user: waits_by(jobs, run, |job| &job.kind.user, "everyone"),
        timeline: run.timeline.clone(),
        ..PlanOption::default()
    }
}

fn waits_by(jobs: &[Job], run: &Run, key: fn(&Job) -> &String, unnamed: &str) -> Vec<PlanWaits> {
    let mut groups: BTreeMap<&str, Vec<DurationMs>> = BTreeMap::new();
    for (job, fate) in jobs.iter().zip(&run.fates) {
        let name = Some(key(job).as_str()).filter(|name| !name.is_empty());
        groups
            .entry(name.unwrap_or(unnamed))
            .or_default()
            .extend(fate.wait);
    }
    let rows = groups.into_iter().map(|(name, waits)| {
        let waits = Waits::new(waits);
        PlanWaits {
            name: name.to_owned(),
            jobs: waits.0.len() as u64,
            wait_mean_seconds: waits.mean(),
            wait_p95_seconds: waits.percentile(95),
        }
    });
    rows.collect()
}

fn unfit(jobs: &[Job], run: &Run) -> Vec<String> {
    let mut requests: BTreeMap<&ResourceRequest, Vec<&str>> = BTreeMap::new();
    for (job, _) in jobs.iter().zip(&run.fates).filter(|(_, fate)| !fate.fits) {
        requests.entry(&job.kind.needs).or_default().push(&job.name);
    }
    let mut requests: Vec<_> = requests.into_iter().collect();
    requests.sort_by_key(|(_, names)| Reverse(names.len()));
    let lines = requests
        .into_iter()
        .take(MOST_UNFIT_REQUESTS)
        .map(|(needs, mut names)| {
            let count = text::count(names.len() as u64, "job");
            names.dedup();
            let more = if names.len() > MOST_UNFIT_NAMES {
                ", …"
            } else {
                ""
            };
            names.truncate(MOST_UNFIT_NAMES);
            format!("{count} of {needs} ({}{more})", names.join(", "))
        });
    lines.collect()
}

/// The first seed's timeline and examples, with the means of all figures. A job that is lost in any seed is counted.
pub(super) fn mean(runs: &[Evaluated]) -> Evaluated {
    let options = || runs.iter().map(|(option, _)| option);
    let mean = |of: fn(&PlanOption) -> f64| options().map(of).sum::<f64>() / runs.len() as f64;
    let count =
        |of: fn(&PlanOption) -> u64| options().map(of).sum::<u64>().div_ceil(runs.len() as u64);
    let range = |of: fn(&PlanOption) -> f64| {
        let widen = |(low, high): (f64, f64), value: f64| (low.min(value), high.max(value));
        options().map(of).fold((f64::MAX, 0.0), widen)
    };
    let option = PlanOption {
        jobs: count(|one| one.jobs),
        unfit_jobs: count(|one| one.unfit_jobs),
        unfit: options()
            .map(|one| &one.unfit)
            .find(|lines| !lines.is_empty())
            .cloned()
            .unwrap_or_default(),
        unfinished_jobs: count(|one| one.unfinished_jobs),
        wait_mean_seconds: mean(|one| one.wait_mean_seconds),
        wait_p50_seconds: mean(|one| one.wait_p50_seconds),
        wait_p95_seconds: mean(|one| one.wait_p95_seconds),
        wait_p99_seconds: mean(|one| one.wait_p99_seconds),
        wait_max_seconds: mean(|one| one.wait_max_seconds),
        wait_p95_range_seconds: range(|one| one.wait_p95_seconds),
        makespan_seconds: mean(|one| one.makespan_seconds),
        utilization: mean(|one| one.utilization),
        cost_dollars: mean(|one| one.cost_dollars),
        autoscaled_dollars: mean(|one| one.autoscaled_dollars),
        idle_dollars: mean(|one| one.idle_dollars),
        cost_per_year_dollars: mean(|one| one.cost_per_year_dollars),
        cost_per_year_range_dollars: range(|one| one.cost_per_year_dollars),
        running_per_year_dollars: mean(|one| one.running_per_year_dollars),
        instances: count(|one| one.instances),
        preemptions: count(|one| one.preemptions),
        interruptions: count(|one| one.interruptions),
        lost_work_hours: mean(|one| one.lost_work_hours),
        by_queue: mean_waits(options().flat_map(|one| &one.by_queue), runs.len()),
        by_user: mean_waits(options().flat_map(|one| &one.by_user), runs.len()),
        ..runs[0].0.clone()
    };
    (option, runs.iter().any(|(_, overflowed)| *overflowed))
}

fn mean_waits<'a>(rows: impl Iterator<Item = &'a PlanWaits>, seeds: usize) -> Vec<PlanWaits> {
    let mut groups: BTreeMap<&str, Vec<&PlanWaits>> = BTreeMap::new();
    rows.for_each(|row| groups.entry(&row.name).or_default().push(row));
    let means = groups.into_iter().map(|(name, rows)| {
        let mean =
            |of: fn(&&PlanWaits) -> f64| rows.iter().map(of).sum::<f64>() / rows.len() as f64;
        PlanWaits {
            name: name.to_owned(),
            jobs: whole(rows.iter().map(|row| row.jobs as f64).sum::<f64>() / seeds as f64),
            wait_mean_seconds: mean(|row| row.wait_mean_seconds),
            wait_p95_seconds: mean(|row| row.wait_p95_seconds),
        }
    });
    means.collect()
}

/// What the record itself says; none if it has no waits.
pub(super) fn actual(workload: &Workload, spent_microdollars: Option<u64>) -> Option<PlanActual> {
    let jobs = &workload.recorded;
    let waits = Waits::new(jobs.iter().filter_map(|job| job.recorded_wait).collect());
    let ends = jobs
        .iter()
        .filter_map(|job| Some(job.end() + job.recorded_wait?));
    Some(PlanActual {
        makespan_seconds: seconds(ends.max()?.since(jobs.first()?.arrival)),
        jobs: waits.0.len() as u64,
        wait_mean_seconds: waits.mean(),
        wait_p95_seconds: waits.percentile(95),
        cost_per_year_dollars: spent_microdollars
            .map(|spent| per_year(dollars(spent), workload.period)),
    })
}
