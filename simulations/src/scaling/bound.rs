//! What nobody can do for less: machines that may be cut into pieces.
//!
//! Each running job takes a part of a machine, the largest of its parts of GPUs, processors and memory counted over all on
//! it. A linear program finds the cheapest mix of machines, in fractions. Its integral over time is a bound for every
//! policy by which no job waits; the same program over the whole work at once bounds all others too.

use std::collections::BTreeMap;

use microlp::{ComparisonOp, OptimizationDirection, Problem};
use scheduler::MachineRoom;
use types::{MachineOffer, ResourceRequest};

use capacity::Job;

/// The linear programs for one list of jobs and one of offers.
pub(super) struct Bound<'a> {
    jobs: &'a [Job],
    kinds: Vec<&'a ResourceRequest>,
    kind_of: Vec<usize>,
    offers: Vec<&'a MachineOffer>,
    /// What running jobs of a mix cost, by the number of each kind.
    known: BTreeMap<Vec<(usize, u32)>, f64>,
}

impl<'a> Bound<'a> {
    pub(super) fn new(jobs: &'a [Job], offers: &'a [MachineOffer]) -> Self {
        let mut places = BTreeMap::new();
        let mut kinds = Vec::new();
        let kind_of = jobs.iter().map(|job| {
            *places.entry(&job.kind.needs).or_insert_with(|| {
                kinds.push(&job.kind.needs);
                kinds.len() - 1
            })
        });
        let kind_of = kind_of.collect();
        let useful = offers.iter().enumerate();
        let useful = useful.filter(|(at, offer)| {
            let others = offers.iter().enumerate();
            !others.clone().any(|(other, better)| {
                at != &other
                    && does_all_of(better, offer)
                    && (!does_all_of(offer, better) || other < *at)
            })
        });
        Self {
            jobs,
            kinds,
            kind_of,
            offers: useful.map(|(_, offer)| offer).collect(),
            known: BTreeMap::new(),
        }
    }

    /// Dollars for all work if no job waits.
    pub(super) fn without_waits(&mut self) -> Result<f64, microlp::Error> {
        let jobs = self.jobs.iter().enumerate();
        let mut changes: Vec<_> = jobs
            .flat_map(|(at, job)| [(job.arrival, at, true), (job.end(), at, false)])
            .collect();
        changes.sort();
        let mut running: BTreeMap<usize, u32> = BTreeMap::new();
        let mut sum = 0.0;
        for (at, (now, job, comes)) in changes.iter().enumerate() {
            let kind = running.entry(self.kind_of[*job]).or_default();
            if *comes {
                *kind += 1;
            } else {
                *kind = kind.saturating_sub(1);
            }
            let Some((next, ..)) = changes.get(at + 1) else {
                break;
            };
            let hours = hours(next.since(*now).0);
            if hours > 0.0 {
                let mix = running.iter().filter(|(_, count)| **count > 0);
                let mix: Vec<_> = mix.map(|(kind, count)| (*kind, *count)).collect();
                sum += hours * self.price(mix)?;
            }
        }
        Ok(sum)
    }

    /// Dollars for all work, whatever the waits.
    pub(super) fn of_work(&self) -> Result<f64, microlp::Error> {
        let mut work: BTreeMap<usize, f64> = BTreeMap::new();
        for (at, job) in self.jobs.iter().enumerate() {
            *work.entry(self.kind_of[at]).or_default() += hours(job.duration.0);
        }
        self.solve(&work.into_iter().collect::<Vec<_>>())
    }

    fn price(&mut self, mix: Vec<(usize, u32)>) -> Result<f64, microlp::Error> {
        if let Some(known) = self.known.get(&mix) {
            return Ok(*known);
        }
        let amounts: Vec<_> = mix
            .iter()
            .map(|(kind, count)| (*kind, f64::from(*count)))
            .collect();
        let price = self.solve(&amounts)?;
        self.known.insert(mix, price);
        Ok(price)
    }

    /// The least price for so much of each kind at once.
    fn solve(&self, amounts: &[(usize, f64)]) -> Result<f64, microlp::Error> {
        if amounts.is_empty() {
            return Ok(0.0);
        }
        let mut problem = Problem::new(OptimizationDirection::Minimize);
        let mut shares: Vec<Vec<_>> = vec![Vec::new(); amounts.len()];
        for offer in &self.offers {
            let mut used: [Vec<_>; 3] = Default::default();
            for (at, (kind, _)) in amounts.iter().enumerate() {
                let needs = self.kinds[*kind];
                if !MachineRoom::of(offer).fits(offer, needs) {
                    continue;
                }
                let share = problem.add_var(0.0, (0.0, f64::INFINITY));
                shares[at].push((share, 1.0));
                for (used, part) in used.iter_mut().zip(parts(needs, offer)) {
                    if part > 0.0 {
                        used.push((share, part));
                    }
                }
            }
            if used.iter().all(Vec::is_empty) {
                continue;
            }
            let price = dollars(offer.price_microdollars_per_hour);
            let machines = problem.add_var(price, (0.0, f64::INFINITY));
            for mut used in used {
                used.push((machines, -1.0));
                problem.add_constraint(&used[..], ComparisonOp::Le, 0.0);
            }
        }
        for (shares, (_, amount)) in shares.iter().zip(amounts) {
            problem.add_constraint(&shares[..], ComparisonOp::Eq, *amount);
        }
        solved(&problem)
    }
}

fn solved(problem: &Problem) -> Result<f64, microlp::Error> {
    let outcome = problem.solve()?;
    let solution = outcome.solution().expect("no time limit was set");
    Ok(solution.objective())
}

/// Parts of a machine that a job takes: of its GPUs, its processors and its memory.
fn parts(needs: &ResourceRequest, offer: &MachineOffer) -> [f64; 3] {
    let all_vram: u64 = offer.gpus.iter().map(|gpu| gpu.vram_bytes).sum();
    let gpu = match needs.gpu_milli {
        0 => ratio(needs.vram_bytes, all_vram),
        milli => ratio(milli, offer.gpus.len() as u64 * 1_000),
    };
    [
        gpu,
        ratio(needs.cpu_milli, offer.cpu_milli),
        ratio(needs.memory_bytes, offer.memory_bytes),
    ]
}

/// Whether the first has room for all that the second has, and gives as much of everything for its price: then a program
/// that may cut machines into pieces never needs the second.
fn does_all_of(better: &MachineOffer, offer: &MachineOffer) -> bool {
    let amounts = |one: &MachineOffer| {
        let vram = one.gpus.first().map_or(0, |gpu| gpu.vram_bytes);
        let gpus = one.gpus.len() as u64;
        [one.cpu_milli, one.memory_bytes, gpus, gpus * vram, vram]
    };
    let price = |one: &MachineOffer| u128::from(one.price_microdollars_per_hour);
    let pairs = amounts(better).into_iter().zip(amounts(offer));
    let mut pairs = pairs.enumerate();
    pairs.all(|(at, (has, wanted))| {
        let worth = u128::from(has) * price(offer) >= u128::from(wanted) * price(better);
        has >= wanted && (at == 4 || worth)
    })
}

#[expect(
    clippy::cast_precision_loss,
    reason = "amounts are far below 2^52, and a bound needs no last digit"
)]
fn ratio(part: u64, whole: u64) -> f64 {
    part as f64 / whole.max(1) as f64
}

fn hours(milliseconds: u64) -> f64 {
    ratio(milliseconds, 3_600_000)
}

/// Millionths as dollars.
pub(super) fn dollars(microdollars: u64) -> f64 {
    ratio(microdollars, 1_000_000)
}
