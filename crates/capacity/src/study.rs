//! A comparison of fleets for one workload.

mod advice;
pub(crate) mod changes;
mod outcome;
mod report;
mod scenario;
mod search;
pub mod text;

use std::num::NonZero;
use std::path::Path;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use api::{PlanOption, PlanView, WorkloadView};
use types::DurationMs;

use crate::engine::{simulate, uses_gpus};
use crate::error::{Error, invalid};
use crate::fleet::catalog::Catalog;
use crate::fleet::{Fleet, Machines};
use crate::numbers::seconds;
use crate::workload::{Workload, history, is_one};

const DEFAULT_TARGET: DurationMs = DurationMs::from_secs(15 * 60);
const DEFAULT_SEEDS: u32 = 3;

/// Is told after each run how many are done, and how many are known so far.
pub type Progress<'a> = &'a (dyn Fn(u64, u64) + Sync);

/// One of the things that are compared.
#[derive(Clone, Debug)]
struct Alternative {
    /// Empty if the description of its fleet is name enough.
    name: String,
    fleet: Fleet,
    growth: f64,
}

/// A workload, and the fleets to try it on.
#[derive(Debug)]
pub struct Study {
    title: String,
    workload: Workload,
    catalog: Catalog,
    /// What every alternative has, and what a search adds to.
    base: Fleet,
    alternatives: Vec<Alternative>,
    /// The first alternative is a cluster as it is, which changes leave alone.
    keeps_baseline: bool,
    /// Only the alternatives with this growth can be recommended.
    growth: f64,
    seeds: Option<u32>,
    target: DurationMs,
    searches: bool,
    /// Renting was ruled out, so a search only buys.
    forbids_cloud: bool,
    /// The machine types that a search may buy.
    buy: Vec<Machines>,
    spent_microdollars: Option<u64>,
}

impl Study {
    fn new(title: String, workload: Workload, base: Fleet) -> Self {
        let only = Alternative {
            name: String::new(),
            fleet: base.clone(),
            growth: 1.0,
        };
        Self {
            title,
            workload,
            catalog: Catalog::default(),
            base,
            alternatives: vec![only],
            keeps_baseline: false,
            growth: 1.0,
            seeds: None,
            target: DEFAULT_TARGET,
            searches: false,
            forbids_cloud: false,
            buy: Vec::new(),
            spent_microdollars: None,
        }
    }

    /// A trace, without any machines yet.
    ///
    /// # Errors
    /// The file is neither a valid CSV trace nor the output of `sacct`.
    pub fn of_trace(path: &Path) -> Result<Self, Error> {
        Self::of_trace_with(path, &[])
    }

    /// The same for a table of another system. `columns` has the names of fields, and of the columns that hold them.
    ///
    /// # Errors
    /// As for [`Self::of_trace`], or a field or column does not exist.
    pub fn of_trace_with(path: &Path, columns: &[(String, String)]) -> Result<Self, Error> {
        let workload = Workload::read(path, columns)?;
        let mut fleet = Fleet::default();
        fleet.cloud.spot_lifetime = crate::fleet::catalog::SPOT_LIFETIME;
        Ok(Self::new(file_title(path), workload, fleet))
    }

    /// A cluster's history on that cluster as it is today.
    ///
    /// # Errors
    /// The history has no job.
    pub fn of_history(history: &WorkloadView) -> Result<Self, Error> {
        let workload = history::workload(history)?;
        let title = "This cluster's history".to_owned();
        let mut study = Self::new(title, workload, history::fleet(history)?);
        let offered = study.base.cloud.offers.iter().cloned();
        study.catalog.offers.retain(|known| {
            let mut own = study.base.cloud.offers.iter();
            !own.any(|own| own.name == known.name)
        });
        study.catalog.offers.extend(offered);
        study.alternatives[0].name = "today's cluster".to_owned();
        study.keeps_baseline = true;
        study.spent_microdollars = Some(history.spent_microdollars);
        Ok(study)
    }

    /// Simulates every alternative with every seed, on up to `threads` threads.
    ///
    /// # Errors
    /// There is nothing to run the jobs on, or a run fails.
    pub fn run(&self, threads: NonZero<usize>, progress: Progress<'_>) -> Result<PlanView, Error> {
        let mut alternatives = self.alternatives.clone();
        let is_empty = |fleet: &Fleet| {
            fleet.machines.iter().all(|group| group.count == 0) && !fleet.autoscales()
        };
        if alternatives.iter().all(|one| is_empty(&one.fleet)) {
            if !self.searches {
                return Err(invalid(
                    "there are no machines: add some with --add 8xg5.xlarge, allow renting with --max-instances 20, or use --search",
                ));
            }
            alternatives.clear();
        }
        let runner = Runner {
            study: self,
            seeds: self.seed_count(),
            threads,
            progress,
            done: AtomicU64::new(0),
        };
        let mut options = runner.evaluate(&alternatives)?;
        if self.searches {
            for (alternative, option) in search::search(self, &runner)? {
                let is_named = |known: &Alternative| {
                    known.fleet == alternative.fleet && is_one(known.growth / alternative.growth)
                };
                if !alternatives.iter().any(is_named) {
                    alternatives.push(alternative);
                    options.push(option);
                }
            }
        }
        let unit = match uses_gpus(&self.workload.jobs(self.growth, 1)?) {
            true => "GPUs",
            false => "cores",
        };
        let view = PlanView {
            title: self.title.clone(),
            actual: outcome::actual(&self.workload, self.spent_microdollars),
            target_wait_p95_seconds: seconds(self.target),
            period_seconds: seconds(self.workload.period),
            unit: unit.to_owned(),
            seeds: runner.seeds,
            ..PlanView::default()
        };
        Ok(advice::conclude(self, &alternatives, options, view))
    }

    /// One seed is enough where nothing is random.
    fn seed_count(&self) -> u32 {
        let is_random = self.searches
            || !self.workload.streams.is_empty()
            || !is_one(self.growth)
            || self.alternatives.iter().any(|one| one.fleet.autoscales());
        self.seeds
            .unwrap_or(if is_random { DEFAULT_SEEDS } else { 1 })
    }
}

fn file_title(path: &Path) -> String {
    path.file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned()
}

/// An option, and whether its queue grew beyond what the scheduler was shown.
type Evaluated = (PlanOption, bool);

struct Runner<'a> {
    study: &'a Study,
    seeds: u32,
    threads: NonZero<usize>,
    progress: Progress<'a>,
    done: AtomicU64,
}

impl Runner<'_> {
    fn evaluate(&self, alternatives: &[Alternative]) -> Result<Vec<Evaluated>, Error> {
        let seeds = 1..=u64::from(self.seeds);
        let tasks = alternatives
            .iter()
            .flat_map(|one| seeds.clone().map(move |seed| (one, seed)));
        let tasks: Vec<_> = tasks.collect();
        let total = self.done.load(Ordering::Relaxed) + tasks.len() as u64;
        let next = AtomicUsize::new(0);
        let work = || {
            let numbers = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            let results = numbers.map_while(|number| {
                let (alternative, seed) = tasks.get(number)?;
                let result = self.run_once(alternative, *seed);
                (self.progress)(self.done.fetch_add(1, Ordering::Relaxed) + 1, total);
                Some((number, result))
            });
            results.collect::<Vec<_>>()
        };
        let mut results: Vec<_> = std::thread::scope(|scope| {
            let workers: Vec<_> = (0..self.threads.get()).map(|_| scope.spawn(work)).collect();
            let joined = workers.into_iter().map(|worker| worker.join());
            joined
                .flat_map(|done| done.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
                .collect()
        });
        results.sort_by_key(|(number, _)| *number);
        let results = results.into_iter().map(|(_, result)| result);
        let results = results.collect::<Result<Vec<_>, _>>()?;
        Ok(results
            .chunks(self.seeds as usize)
            .map(outcome::mean)
            .collect())
    }

    fn run_once(&self, alternative: &Alternative, seed: u64) -> Result<Evaluated, Error> {
        let workload = &self.study.workload;
        let jobs = workload.jobs(alternative.growth, seed)?;
        let run = simulate(
            &jobs,
            &alternative.fleet,
            (workload.start, workload.period),
            seed,
        )?;
        Ok((
            outcome::of_run(alternative, workload, &jobs, &run),
            run.overflowed,
        ))
    }
}
