//! What it costs to rent machines for jobs as they come, and how long they wait: a policy is judged by both together.
//!
//! A machine is paid from the request until its end, at least a minute. Jobs start when their machine is there, are never
//! moved, and nobody knows how long one will run. Costs are compared with what nobody can do for less.

mod baselines;
mod bound;
mod fleet;

use std::sync::Arc;

use capacity::table::TableError;
use capacity::{Cloud, Job, Kind, Random, Zone, catalog, read_trace};
use scheduler::MachineRoom;
use types::{DurationMs, MachineOffer, ScalePolicy, Timestamp};

use baselines::Baseline;
use bound::{Bound, dollars};
use fleet::Fleet;

/// With spot capacity, jobs save a checkpoint this often.
const CHECKPOINT_INTERVAL: DurationMs = DurationMs::from_secs(600);
/// Boot times that are drawn for a seed.
const BOOTS: usize = 4_099;

/// Jobs, and machines that can be rented for them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    jobs: Vec<Job>,
    offers: Vec<MachineOffer>,
    boot: DurationMs,
    /// How long jobs may wait, as the policy of muster is told.
    wait_target: DurationMs,
    /// Offers with those of spot machines, and the zones that have them.
    spot: Option<Cloud>,
    /// Jobs for which no machine is large enough: they are left out.
    pub too_large: usize,
}

/// There is nothing to compare.
#[derive(Debug, thiserror::Error)]
pub enum ScalingError {
    /// A file is no table of jobs or prices.
    #[error(transparent)]
    Table(#[from] TableError),
    /// No machine is left.
    #[error("no offer has a price and is of one of the families {0:?}")]
    NoOffers(Vec<String>),
    /// No job is left.
    #[error("no machine that can be rented is large enough for any of the jobs")]
    NoJobs,
    /// A file is no trace of spot machines.
    #[error(
        "{0} is no trace of spot machines: it needs metadata.gap_seconds and data, a list of numbers"
    )]
    Trace(String),
    /// The lower bound was not found.
    #[error("the linear program of the lower bound")]
    Bound(#[from] microlp::Error),
    /// The simulation of muster's own policy failed.
    #[error(transparent)]
    Simulation(#[from] capacity::Error),
}

impl Scenario {
    /// Reads jobs and prices; `families` of machines are looked at, all if empty.
    ///
    /// # Errors
    /// A file is no such table, or nothing is left.
    pub fn read(
        jobs: &str,
        offers: &str,
        families: &[String],
        (boot, wait_target): (DurationMs, DurationMs),
    ) -> Result<Self, ScalingError> {
        let mut offers = catalog::read_offers(offers, boot)?;
        offers.retain(|offer| {
            let is_named = families.iter().any(|name| catalog::is_named(offer, name));
            !offer.spot && (is_named || families.is_empty() && !offer.name.contains("metal"))
        });
        if offers.is_empty() {
            return Err(ScalingError::NoOffers(families.to_vec()));
        }
        let mut jobs = read_trace(jobs)?;
        let all = jobs.len();
        jobs.retain(|job| {
            let mut offers = offers.iter();
            offers.any(|offer| MachineRoom::of(offer).fits(offer, &job.kind.needs))
        });
        if jobs.is_empty() {
            return Err(ScalingError::NoJobs);
        }
        Ok(Self {
            too_large: all - jobs.len(),
            jobs,
            offers,
            boot,
            wait_target,
            spot: None,
        })
    }

    /// Adds spot machines: their prices from the table of offers, and a trace of each zone by its name.
    ///
    /// # Errors
    /// A file is no such table or trace.
    pub fn add_spot(
        &mut self,
        offers: &str,
        traces: &[(String, String)],
    ) -> Result<(), ScalingError> {
        let zones = traces.iter().map(|(name, text)| {
            Zone::read(name, text).ok_or_else(|| ScalingError::Trace(name.clone()))
        });
        let zones: Vec<_> = zones.collect::<Result<_, _>>()?;
        let mut spot = catalog::read_offers(offers, self.boot)?;
        spot.retain(|offer| offer.spot && self.offers.iter().any(|one| one.name == offer.name));
        let in_zones = zones.iter().flat_map(|zone| {
            spot.iter().map(|offer| MachineOffer {
                zone: zone.name.clone(),
                ..offer.clone()
            })
        });
        self.spot = Some(Cloud {
            offers: self.offers.iter().cloned().chain(in_zones).collect(),
            spot_lifetime: DurationMs(0),
            zones,
        });
        Ok(())
    }
}

/// What one policy came to.
#[derive(Clone, Debug, PartialEq)]
pub struct Bill {
    /// Its name.
    pub policy: &'static str,
    /// Dollars.
    pub cost: f64,
    /// Dollars that are the least if no job waits.
    pub least_now: f64,
    /// Dollars that are the least whatever the waits.
    pub least_work: f64,
    /// How long each job waited, the shortest first.
    pub waits: Vec<DurationMs>,
    /// Jobs that never ended.
    pub lost: usize,
    /// Times that work had to leave a machine: the provider took it back, or it was too large for what was left on it.
    pub moved: u32,
}

impl Bill {
    /// Mean wait in seconds.
    #[must_use]
    pub fn mean_wait(&self) -> f64 {
        let sum: u64 = self.waits.iter().map(|wait| wait.0).sum();
        seconds(sum / self.waits.len().max(1) as u64)
    }

    /// Seconds that so many percent of the jobs waited at most.
    #[must_use]
    pub fn wait_at(&self, percent: usize) -> f64 {
        let at = (self.waits.len() * percent / 100).min(self.waits.len().saturating_sub(1));
        seconds(self.waits.get(at).map_or(0, |wait| wait.0))
    }
}

fn seconds(milliseconds: u64) -> f64 {
    dollars(milliseconds * 1_000)
}

/// Runs all policies, that of muster last, and tells of each as soon as it is done. The first seed starts all machines in
/// the same time, each other one in up to a quarter more or less.
///
/// # Errors
/// The lower bound was not found.
pub fn bill_all(
    scenario: &Scenario,
    seed: u64,
    mut tell: impl FnMut(Bill),
) -> Result<(), ScalingError> {
    let mut bound = Bound::new(&scenario.jobs, &scenario.offers);
    let (least_now, least_work) = (bound.without_waits()?, bound.of_work()?);
    let boots = boots(scenario.boot, seed);
    let mut bill = |policy, microdollars, mut waits: Vec<DurationMs>, (lost, moved)| {
        waits.sort();
        tell(Bill {
            policy,
            cost: dollars(microdollars),
            least_now,
            least_work,
            lost,
            moved,
            waits,
        });
    };
    for baseline in Baseline::ALL {
        let boots = match baseline {
            Baseline::Clairvoyant => vec![DurationMs(0)],
            _ => boots.clone(),
        };
        let mut fleet = Fleet::new(&scenario.jobs, boots);
        let mut look = None;
        while let Some(event) = fleet.next(look) {
            look = baseline.act(&mut fleet, &scenario.offers, event);
        }
        fleet.close();
        let lost = fleet.waiting.len();
        bill(baseline.name(), fleet.microdollars, fleet.waits, (lost, 0));
    }
    let on_demand = Cloud {
        offers: scenario.offers.clone(),
        ..Cloud::default()
    };
    let spot = scenario.spot.clone().map(|cloud| ("muster-spot", cloud));
    for (policy, cloud) in spot.into_iter().chain([("muster", on_demand)]) {
        let run = run_ours(scenario, cloud, seed)?;
        let waits = run.fates.iter().filter_map(|fate| fate.wait).collect();
        let lost = run.fates.iter().filter(|fate| !fate.finished).count();
        bill(
            policy,
            run.autoscaled_microdollars,
            waits,
            (lost, run.evacuations),
        );
    }
    Ok(())
}

fn run_ours(
    scenario: &Scenario,
    cloud: Cloud,
    seed: u64,
) -> Result<capacity::Run, capacity::Error> {
    let mut jobs = scenario.jobs.clone();
    for job in jobs.iter_mut().filter(|_| !cloud.zones.is_empty()) {
        job.kind = Arc::new(Kind {
            checkpoint_interval: CHECKPOINT_INTERVAL,
            ..Kind::clone(&job.kind)
        });
    }
    let fleet = capacity::Fleet {
        cloud,
        policy: ScalePolicy {
            max_instances: u32::MAX,
            wait_target_ms: scenario.wait_target,
            ..ScalePolicy::default()
        },
        ..capacity::Fleet::default()
    };
    capacity::simulate(&jobs, &fleet, (Timestamp(0), DurationMs(0)), seed)
}

fn boots(boot: DurationMs, seed: u64) -> Vec<DurationMs> {
    if seed <= 1 {
        return vec![boot];
    }
    let mut random = Random::new(seed);
    let mut draw = || DurationMs(random.range(boot.0 * 3 / 4..boot.0 * 5 / 4 + 1));
    (0..BOOTS).map(|_| draw()).collect()
}
