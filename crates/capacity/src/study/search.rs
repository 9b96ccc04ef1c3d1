//! Searches the number of machines to buy, for each machine type and each way of renting the rest.
//!
//! Along one such line, cost has one minimum and waits fall. A line is sampled at powers of two, and then bisected around its
//! cheapest point that meets the target.

use std::collections::BTreeMap;

use scheduler::{MachineRoom, wants_gpus};
use types::{DurationMs, SpotUse};

use super::changes::allow_renting;
use super::{Alternative, Evaluated, Runner, Study};
use crate::error::Error;
use crate::fleet::{Fleet, Machines, catalog};
use crate::numbers::{ratio, seconds, whole};
use crate::workload::Job;

/// What is bought unless the user says: the first of these on which the most jobs fit.
const USUAL_SERVERS: [&str; 8] = [
    "4xL4", "8xL4", "4xL40S", "8xL40S", "4xA100", "8xA100", "8xH100", "8xH200",
];
/// Beside a cloud, machines beyond this multiple of the mean demand are mostly idle, and never pay.
const MOST_OF_MEAN: f64 = 3.0;

struct Line {
    fleet: Fleet,
    suffix: &'static str,
    machine: Option<Machines>,
    results: BTreeMap<u32, Evaluated>,
}

pub(super) fn search(
    study: &Study,
    runner: &Runner<'_>,
) -> Result<Vec<(Alternative, Evaluated)>, Error> {
    let jobs = study.workload.jobs(study.growth, 1)?;
    let mut types = study.buy.clone();
    if types.is_empty() {
        types.extend(usual_server(study, &jobs));
    }
    let (mut lines, mut wanted) = (Vec::new(), Vec::new());
    for (fleet, suffix) in ways_to_rent(study, &jobs) {
        let machines = types.iter().cloned().map(Some);
        for (number, machine) in machines.chain(types.is_empty().then_some(None)).enumerate() {
            let counts = first_counts(study, &fleet, machine.as_ref(), &jobs);
            // Buying nothing is the same for every type.
            let counts = counts.into_iter().filter(|count| *count > 0 || number == 0);
            wanted.extend(counts.map(|count| (lines.len(), count)));
            lines.push(Line {
                fleet: fleet.clone(),
                suffix,
                machine,
                results: BTreeMap::new(),
            });
        }
    }
    let mut found = Vec::new();
    while !wanted.is_empty() {
        let alternatives = wanted
            .iter()
            .map(|(line, count)| lines[*line].alternative(*count, study.growth));
        let alternatives: Vec<_> = alternatives.collect();
        let results = runner.evaluate(&alternatives)?;
        for ((line, count), result) in wanted.iter().zip(&results) {
            lines[*line].results.insert(*count, result.clone());
        }
        found.extend(alternatives.into_iter().zip(results));
        let next = lines.iter().enumerate().flat_map(|(number, line)| {
            line.next_counts(study.target)
                .into_iter()
                .map(move |count| (number, count))
        });
        wanted = next.collect();
    }
    found.sort_by(|(_, (a, _)), (_, (b, _))| {
        a.cost_per_year_dollars.total_cmp(&b.cost_per_year_dollars)
    });
    Ok(found)
}

impl Line {
    fn alternative(&self, count: u32, growth: f64) -> Alternative {
        let mut fleet = self.fleet.clone();
        let bought = self.machine.clone().filter(|_| count > 0);
        let mut parts = Vec::new();
        if !fleet.machines.is_empty() {
            parts.push("current machines".to_owned());
        }
        parts.extend(
            bought
                .iter()
                .map(|one| format!("{count} × {}", one.shape.name)),
        );
        if fleet.autoscales() {
            parts.push(format!("{}{}", fleet.describe_cloud(), self.suffix));
        }
        fleet
            .machines
            .extend(bought.map(|one| Machines { count, ..one }));
        Alternative {
            name: parts.join(" + "),
            fleet,
            growth,
        }
    }

    /// The midpoints between the best count so far and its neighbours.
    fn next_counts(&self, target: DurationMs) -> Vec<u32> {
        let meeting = self
            .results
            .iter()
            .filter(|(_, (option, _))| option.wait_p95_range_seconds.1 <= seconds(target));
        let key = |(option, _): &Evaluated| {
            (
                option.unfit_jobs + option.unfinished_jobs,
                whole(option.cost_per_year_dollars),
            )
        };
        let Some((best, _)) = meeting.min_by_key(|(_, result)| key(result)) else {
            return Vec::new();
        };
        let below = self.results.range(..best).next_back();
        let above = self
            .results
            .range(best + 1..)
            .next()
            .filter(|_| self.fleet.autoscales());
        let neighbours = below.into_iter().chain(above);
        let middles = neighbours.map(|(other, _)| u32::midpoint(*best, *other));
        middles
            .filter(|count| !self.results.contains_key(count))
            .collect()
    }
}

/// No cloud, on-demand instances, and spot instances if any job may use them. A target below two boot times also tries the
/// setting that keeps spare instances.
fn ways_to_rent(study: &Study, jobs: &[Job]) -> Vec<(Fleet, &'static str)> {
    let mut fixed = study.base.clone();
    fixed.policy.max_instances = 0;
    let mut ways = vec![(fixed, "")];
    if study.forbids_cloud {
        return ways;
    }
    let mut spot = study.base.clone();
    allow_renting(&mut spot, &study.catalog);
    let mut on_demand = spot.clone();
    on_demand.policy.spot = SpotUse::Never;
    let resumes = jobs.iter().any(|job| job.kind.checkpoint_interval.0 > 0);
    let spot = Some(spot)
        .filter(|fleet| fleet.uses_spot() && (resumes || fleet.policy.spot == SpotUse::Always));
    for mut fleet in [on_demand].into_iter().chain(spot) {
        ways.push((fleet.clone(), ""));
        let is_tight = fleet
            .cloud
            .offers
            .iter()
            .any(|offer| study.target.0 < 2 * offer.boot_ms.0);
        if is_tight && fleet.policy.wait_target_ms.0 > 0 {
            fleet.policy.wait_target_ms = DurationMs(0);
            ways.push((fleet, ", wait target 0"));
        }
    }
    ways
}

fn usual_server(study: &Study, jobs: &[Job]) -> Option<Machines> {
    let servers = USUAL_SERVERS
        .into_iter()
        .filter_map(|name| catalog::server(name, study.catalog.dollars_per_kwh));
    let unfit = |server: &Machines| {
        let room = MachineRoom::of(&server.shape);
        jobs.iter()
            .filter(|job| !room.fits(&server.shape, &job.kind.needs))
            .count()
    };
    let has_gpu_jobs = jobs.iter().any(|job| wants_gpus(&job.kind.needs));
    servers.min_by_key(unfit).filter(|_| has_gpu_jobs)
}

/// The counts to try first, up to the peak demand. Without a cloud, fleets that cannot do the work in the period are skipped.
fn first_counts(
    study: &Study,
    fleet: &Fleet,
    machine: Option<&Machines>,
    jobs: &[Job],
) -> Vec<u32> {
    let has_any = fleet.autoscales() || !fleet.machines.is_empty();
    let Some(shape) = machine.map(|machine| &machine.shape) else {
        return Vec::from_iter(has_any.then_some(0));
    };
    let speed = fleet.speed_milli(shape) as f64 / 1e3;
    let mut changes = Vec::new();
    let mut work = 0.0;
    for job in jobs
        .iter()
        .filter(|job| MachineRoom::of(shape).fits(shape, &job.kind.needs))
    {
        let needs = &job.kind.needs;
        let vram = shape.gpus.first().map_or(0, |gpu| gpu.vram_bytes);
        let gpus = (needs.gpu_milli as f64 / 1e3).max(ratio(needs.vram_bytes as f64, vram as f64));
        let shares = [
            ratio(gpus, shape.gpus.len() as f64),
            ratio(needs.cpu_milli as f64, shape.cpu_milli as f64),
            ratio(needs.memory_bytes as f64, shape.memory_bytes as f64),
        ];
        let size = shares.into_iter().fold(0.0, f64::max) * f64::from(needs.nodes);
        let time = DurationMs(whole(job.duration.0 as f64 / speed));
        let end = (job.arrival + time).min(study.workload.start + study.workload.period);
        work += size * seconds(end.since(job.arrival));
        changes.extend([(job.arrival, size), (job.arrival + time, -size)]);
    }
    changes.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
    let levels = changes.iter().scan(0.0, |level, (_, change)| {
        *level += change;
        Some(*level)
    });
    // A quarter more, for fragmentation.
    let peak = levels.fold(0.0, f64::max) * 1.25;
    let mean = work / seconds(study.workload.period);
    let (least, most) = match (fleet.autoscales(), fleet.machines.is_empty()) {
        (true, _) => (0.0, peak.min(mean * MOST_OF_MEAN)),
        (false, true) => ((mean / 2.0).max(1.0), peak),
        (false, false) => (0.0, peak),
    };
    let narrow = |count: f64| {
        u32::try_from(whole(count.ceil()))
            .unwrap_or(u32::MAX)
            .min(catalog::MAX_MACHINES)
    };
    let (least, most) = (narrow(least), narrow(most.max(least)));
    let doubled = std::iter::successors(Some(least), |count| Some((count * 2).max(1)));
    doubled
        .take_while(|count| *count < most)
        .chain([most])
        .collect()
}
