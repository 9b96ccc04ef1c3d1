//! Integrates load and cost over time. These sums are independent of the accounts per job and per instance, and every run ends by
//! comparing the two.

use std::collections::BTreeMap;

use api::PlanPoint;
use state_machine::PlaceAttempt;
use types::{DurationMs, MachineOffer, NodeId, Resources, Timestamp};

use super::Run;
use super::attempts::Progress;
use super::cluster::Node;
use crate::error::Error;
use crate::fleet::Fleet;
use crate::numbers::{HOUR_MS, ratio};
use crate::workload::Job;

const TIMELINE_STEPS: u64 = 180;

/// Whether a workload is measured in GPUs rather than in cores.
pub(crate) fn uses_gpus(jobs: &[Job]) -> bool {
    jobs.iter()
        .any(|job| scheduler::wants_gpus(&job.kind.needs))
}

/// What an attempt takes while it runs.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    gpu_milli: u64,
    cpu_milli: u64,
    /// Its nodes' price times its share of their GPUs, or of their cores if they have no GPU or no job uses one.
    microdollars_per_hour: u64,
    /// That of its slowest node.
    pub(super) speed_milli: u64,
}

impl Load {
    pub(super) fn of(
        placement: &PlaceAttempt,
        nodes: &BTreeMap<NodeId, Node>,
        meter: &Meter,
    ) -> Self {
        let gpu_milli =
            |resources: &Resources| -> u64 { resources.gpus.iter().map(|gpu| gpu.milli).sum() };
        let mut load = Self {
            speed_milli: u64::MAX,
            ..Self::default()
        };
        for (rank, capacity) in &placement.ranks {
            let (node, held) = (nodes[&rank.node], &rank.resources);
            let (part, whole) = match gpu_milli(&capacity.total) {
                whole @ 1.. if meter.counts_gpus => (gpu_milli(held), whole),
                _ => (held.cpu_milli, capacity.total.cpu_milli),
            };
            let price = u128::from(node.microdollars_per_hour) * u128::from(part);
            load.microdollars_per_hour += narrow(price / u128::from(whole.max(1)));
            load.gpu_milli += gpu_milli(held);
            load.cpu_milli += held.cpu_milli;
            let speed = if held.gpus.is_empty() {
                1_000
            } else {
                node.speed_milli
            };
            load.speed_milli = load.speed_milli.min(speed);
        }
        load
    }
}

/// Quantities at an instant, or their integrals over milliseconds.
#[derive(Clone, Copy, Debug, Default)]
struct Levels {
    capacity_milli: u128,
    allocated_milli: u128,
    waiting: u128,
    speed_milli: u128,
    fixed_price: u128,
    autoscaled_price: u128,
    used_price: u128,
}

impl Levels {
    fn integrate(&mut self, levels: &Self, milliseconds: u64) {
        let time = u128::from(milliseconds);
        self.capacity_milli += levels.capacity_milli * time;
        self.allocated_milli += levels.allocated_milli * time;
        self.waiting += levels.waiting * time;
        self.speed_milli += levels.speed_milli * time;
        self.fixed_price += levels.fixed_price * time;
        self.autoscaled_price += levels.autoscaled_price * time;
        self.used_price += levels.used_price * time;
    }
}

pub(super) struct Meter {
    counts_gpus: bool,
    pub(super) has_several_consumers: bool,
    start: Timestamp,
    now: Timestamp,
    step_ms: u64,
    levels: Levels,
    total: Levels,
    steps: Vec<Levels>,
    instances: usize,
    finished_work: u128,
    /// How far the two accounts of work may differ by rounding to milliseconds.
    rounding_ms: u128,
}

impl Meter {
    pub(super) fn new(fleet: &Fleet, jobs: &[Job], start: Timestamp, period: DurationMs) -> Self {
        let differ = |pair: &[Job]| {
            let (one, next) = (&pair[0].kind, &pair[1].kind);
            one.user != next.user || one.queue != next.queue
        };
        let mut meter = Self {
            counts_gpus: uses_gpus(jobs),
            has_several_consumers: jobs.windows(2).any(differ),
            start,
            now: start,
            step_ms: period.0.div_ceil(TIMELINE_STEPS).max(1),
            levels: Levels::default(),
            total: Levels::default(),
            steps: Vec::new(),
            instances: 0,
            finished_work: 0,
            rounding_ms: 0,
        };
        for group in &fleet.machines {
            let count = u128::from(group.count);
            meter.levels.capacity_milli += count * meter.size_milli(&group.shape);
            meter.levels.fixed_price += count * u128::from(group.microdollars_per_hour());
        }
        meter
    }

    fn size_milli(&self, machine: &MachineOffer) -> u128 {
        match self.counts_gpus {
            true => machine.gpus.len() as u128 * 1_000,
            false => machine.cpu_milli.into(),
        }
    }

    fn held_milli(&self, load: Load) -> u128 {
        u128::from(if self.counts_gpus {
            load.gpu_milli
        } else {
            load.cpu_milli
        })
    }

    pub(super) fn advance(&mut self, to: Timestamp, waiting: usize) {
        self.levels.waiting = waiting as u128;
        self.total.integrate(&self.levels, to.since(self.now).0);
        let (mut from, until) = (self.now.since(self.start).0, to.since(self.start).0);
        while from < until.min(self.step_ms * TIMELINE_STEPS) {
            let step = from / self.step_ms;
            if self.steps.len() as u64 <= step {
                self.steps.push(Levels::default());
            }
            let next = until.min((step + 1) * self.step_ms);
            if let Some(sums) = self.steps.last_mut() {
                sums.integrate(&self.levels, next - from);
            }
            from = next;
        }
        self.now = to;
    }

    pub(super) fn start(&mut self, load: Load) {
        self.levels.allocated_milli += self.held_milli(load);
        self.levels.used_price += u128::from(load.microdollars_per_hour);
        self.levels.speed_milli += u128::from(load.speed_milli);
        if load.speed_milli != 1_000 {
            self.rounding_ms += u128::from(load.speed_milli / 1_000 + 1);
        }
    }

    pub(super) fn stop(&mut self, load: Load) {
        self.levels.allocated_milli -= self.held_milli(load);
        self.levels.used_price -= u128::from(load.microdollars_per_hour);
        self.levels.speed_milli -= u128::from(load.speed_milli);
    }

    pub(super) fn book_finished(&mut self, work: DurationMs) {
        self.finished_work += u128::from(work.0);
    }

    /// Instances that are paid for now.
    pub(super) fn instances(&self) -> usize {
        self.instances
    }

    pub(super) fn launch(&mut self, offer: &MachineOffer) {
        self.instances += 1;
        self.levels.capacity_milli += self.size_milli(offer);
        self.levels.autoscaled_price += u128::from(offer.price_microdollars_per_hour);
    }

    pub(super) fn terminate(&mut self, offer: &MachineOffer, launched: Timestamp) {
        let price = u128::from(offer.price_microdollars_per_hour);
        self.instances -= 1;
        self.levels.capacity_milli -= self.size_milli(offer);
        self.levels.autoscaled_price -= price;
        let rest_of_minimum = (launched + offer.minimum_billed_ms).since(self.now);
        self.total.autoscaled_price += price * u128::from(rest_of_minimum.0);
    }

    /// Completes the result, and checks that work and money are conserved.
    pub(super) fn close(
        self,
        mut run: Run,
        unfinished: impl Iterator<Item = Progress>,
    ) -> Result<Run, Error> {
        let total = self.total;
        let saved: u128 = unfinished.map(|job| u128::from(job.saved.0)).sum();
        let accounted = self.finished_work + saved + u128::from(run.lost_work.0);
        agree(
            "work",
            total.speed_milli / 1_000,
            accounted,
            self.rounding_ms,
        )?;
        let hour = u128::from(HOUR_MS);
        let billed = run.autoscaled_microdollars.into();
        agree(
            "money",
            total.autoscaled_price / hour,
            billed,
            run.instances.into(),
        )?;
        let paid = total.fixed_price + total.autoscaled_price;
        agree("money", total.used_price.max(paid), paid, 0)?;
        run.fixed_microdollars = narrow(total.fixed_price / hour);
        run.used_microdollars = narrow(total.used_price / hour);
        run.utilization = ratio(total.allocated_milli as f64, total.capacity_milli as f64);
        let elapsed = self.now.since(self.start).0;
        let points = (0..).zip(&self.steps).map(|(step, sums): (u64, _)| {
            let from = step * self.step_ms;
            let length = self.step_ms.min(elapsed - from) as f64;
            PlanPoint {
                seconds: (from as f64 + length / 2.0) / 1e3,
                capacity: sums.capacity_milli as f64 / length / 1e3,
                allocated: sums.allocated_milli as f64 / length / 1e3,
                waiting: sums.waiting as f64 / length,
            }
        });
        run.timeline = points.collect();
        Ok(run)
    }
}

fn agree(what: &'static str, left: u128, right: u128, tolerance: u128) -> Result<(), Error> {
    match left.abs_diff(right) <= tolerance {
        true => Ok(()),
        false => Err(Error::NotConserved { what, left, right }),
    }
}

fn narrow(number: u128) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}
