//! Jobs to replay, from a trace, a cluster's history or a generator.

mod foreign;
pub(crate) mod generator;
pub(crate) mod history;
mod sacct;
mod spread;
mod trace;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use types::{DurationMs, ResourceRequest, Timestamp};

use crate::error::{Error, invalid, read_file};
use crate::numbers::{DAY_MS, whole};
use crate::random::Random;
use generator::Stream;

pub use history::history_csv;
pub use trace::read_trace;

/// Bounds the memory of a run.
pub(crate) const MAX_JOBS: u64 = 5_000_000;
/// Cores and memory per GPU where a workload does not state them: they fit the smallest GPU instances.
pub(crate) const CPU_MILLI_PER_GPU: u64 = 3_500;
pub(crate) const MEMORY_MIB_PER_GPU: u64 = 14 * 1_024;
/// Assumed for jobs of which it is only known that they can resume.
pub(crate) const CHECKPOINT_INTERVAL: DurationMs = DurationMs::from_secs(600);

/// What many jobs have in common.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    /// The resources, per node.
    pub needs: ResourceRequest,
    /// Who submits it.
    pub user: String,
    /// Its queue; the default queue if empty.
    pub queue: String,
    /// Higher goes first.
    pub priority: i32,
    /// The work between two checkpoints; 0 if it cannot resume.
    pub checkpoint_interval: DurationMs,
}

/// One experiment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Identifies it in messages.
    pub name: Arc<str>,
    /// When it is submitted. Days and months of budgets count from 1970.
    pub arrival: Timestamp,
    /// Its run time without interruptions, which the scheduler is not told.
    pub duration: DurationMs,
    /// The run time that the scheduler is told; 0 for none.
    pub expected: DurationMs,
    /// How long it really waited, if it is from a record.
    pub recorded_wait: Option<DurationMs>,
    /// Everything else.
    pub kind: Arc<Kind>,
}

impl Job {
    /// When it would end if it never waited.
    #[must_use]
    pub fn end(&self) -> Timestamp {
        self.arrival + self.duration
    }
}

/// Shares equal kinds between jobs.
#[derive(Default)]
pub(crate) struct Kinds(BTreeSet<Arc<Kind>>);

impl Kinds {
    pub(crate) fn share(&mut self, kind: Kind) -> Arc<Kind> {
        self.0.get(&kind).cloned().unwrap_or_else(|| {
            let new = Arc::new(kind);
            self.0.insert(Arc::clone(&new));
            new
        })
    }
}

/// The jobs of a period.
#[derive(Clone, Debug, Default)]
pub(crate) struct Workload {
    /// In order of arrival.
    pub(crate) recorded: Vec<Job>,
    pub(crate) streams: Vec<Stream>,
    pub(crate) start: Timestamp,
    pub(crate) period: DurationMs,
    /// What the source holds but cannot be replayed.
    pub(crate) warnings: Vec<String>,
}

impl Workload {
    /// Reads a trace in any of the known formats.
    pub(crate) fn read(path: &Path, columns: &foreign::Columns) -> Result<Self, Error> {
        let text = read_file(path)?;
        let start = text
            .lines()
            .take(20)
            .collect::<String>()
            .to_ascii_lowercase();
        let is_sacct = sacct::is_sacct(&text)
            && !["submit_time", "submitted_time", "submission_time"]
                .iter()
                .any(|name| start.contains(name));
        let parsed = match () {
            () if text.trim().is_empty() => Err(invalid("it is empty")),
            () if foreign::is_swf(&text) => foreign::read_swf(&text, columns),
            () if !columns.is_empty()
                && is_sacct
                && text.lines().take(1).any(|line| line.contains('|')) =>
            {
                Err(invalid("sacct's columns are known: leave out --columns"))
            }
            () if !columns.is_empty() => foreign::read_table(&text, columns),
            () if start.trim_start().starts_with('[') => foreign::read_philly(&text),
            () if is_sacct => sacct::read(&text).map_err(Error::from),
            () if start.contains("arrival_s") => read_trace(&text)
                .map(|jobs| (jobs, Vec::from_iter(trace::unused_columns(&text))))
                .map_err(Error::from),
            () => foreign::read_table(&text, columns),
        };
        let (mut recorded, mut warnings) = parsed.map_err(|error| error.in_file(path))?;
        warnings.extend(start_at_bulk(&mut recorded));
        warnings.extend(gap_warning(&recorded));
        let (Some(first), Some(last)) = (recorded.first(), recorded.last()) else {
            return Err(invalid("it has no job that started").in_file(path));
        };
        // A few long jobs must not stretch the period of a long trace. A short trace may be one burst, which has no length.
        let end = match last.arrival.since(first.arrival).0 >= DAY_MS {
            true => last.arrival,
            false => recorded.iter().map(Job::end).max().unwrap_or_default(),
        };
        Ok(Self {
            start: first.arrival,
            period: end.since(first.arrival).max(DurationMs(1)),
            recorded,
            streams: Vec::new(),
            warnings,
        })
    }

    /// Gives a checkpoint interval to the recorded jobs that have none.
    pub(crate) fn assume_checkpoints(&mut self, interval: DurationMs) {
        let mut kinds = Kinds::default();
        for job in &mut self.recorded {
            if job.kind.checkpoint_interval.0 == 0 {
                job.kind = kinds.share(Kind {
                    checkpoint_interval: interval,
                    ..Kind::clone(&job.kind)
                });
            }
        }
    }

    /// The jobs of one seed, `growth` times as many as usual, in order of arrival.
    pub(crate) fn jobs(&self, growth: f64, seed: u64) -> Result<Cow<'_, [Job]>, Error> {
        let generated = self.streams.iter().map(|one| one.mean_jobs(self.period));
        let count = whole((generated.sum::<f64>() + self.recorded.len() as f64) * growth);
        if count > MAX_JOBS {
            return Err(invalid(format!(
                "the workload has about {count} jobs, and at most {MAX_JOBS} can be simulated: shorten the period"
            )));
        }
        if self.streams.is_empty() && is_one(growth) {
            return Ok(Cow::Borrowed(&self.recorded));
        }
        let mut random = Random::new(seed);
        let mut jobs = self.grown(growth, &mut random.fork());
        for stream in &self.streams {
            let period = (self.start, self.period);
            stream.generate(period, growth, &mut random.fork(), &mut jobs);
        }
        jobs.sort_by_key(|job| job.arrival);
        Ok(Cow::Owned(jobs))
    }

    /// Copies of the record, each rotated within the period by whole weeks or days, so that bursts and working hours survive. The
    /// last copy is a random sample.
    fn grown(&self, growth: f64, random: &mut Random) -> Vec<Job> {
        let mut steps = [7 * DAY_MS, DAY_MS].into_iter();
        let step = steps.find(|step| self.period.0 >= 4 * step).unwrap_or(1);
        let length = self.period.0.div_ceil(step).max(1) * step;
        let mut jobs = Vec::new();
        for copy in 0..whole(growth.ceil()) {
            let shift = match copy {
                0 => 0,
                _ => step * random.range(1..(length / step).max(2)),
            };
            let share = growth - copy as f64;
            let sample = self.recorded.iter().filter(|_| random.unit() <= share);
            jobs.extend(sample.map(|job| {
                let offset = job.arrival.since(self.start).0;
                let rotated = (offset + shift) % length;
                Job {
                    arrival: self.start + DurationMs(if copy == 0 { offset } else { rotated }),
                    ..job.clone()
                }
            }));
        }
        jobs
    }
}

/// A record of a period also has the few jobs that were submitted long before it, and that waited or ran until then. They would
/// stretch the period, so they start with the other jobs, for what was left of their run time.
fn start_at_bulk(jobs: &mut Vec<Job>) -> Option<String> {
    let (first, last) = (jobs.first()?.arrival, jobs.last()?.arrival);
    let starts_bulk = |at: &usize| {
        let start = jobs[*at].arrival;
        let (gap, span) = (start.since(jobs[at - 1].arrival).0, last.since(start).0);
        let longest_later_gap = || {
            jobs[*at..]
                .windows(2)
                .map(|pair| pair[1].arrival.since(pair[0].arrival).0)
                .max()
                .unwrap_or(0)
        };
        // The last hours of a sparse trace may be one sweep, so they replace only a few jobs of a much earlier time.
        let is_stray =
            *at <= (jobs.len() / 100).max(1) && gap >= 7 * DAY_MS && gap > start.since(first).0 / 2;
        (span >= DAY_MS || is_stray)
            && gap >= DAY_MS
            && start.since(first).0 > span / 4
            && gap > 2 * longest_later_gap()
    };
    let old = (1..=jobs.len() / 5).rev().find(starts_bulk)?;
    let start = jobs[old].arrival;
    let mut early: Vec<Job> = jobs.drain(..old).collect();
    early.retain_mut(|job| {
        let started = job.arrival + job.recorded_wait.unwrap_or_default();
        job.duration = DurationMs(job.duration.0.saturating_sub(start.since(started).0));
        (job.arrival, job.recorded_wait) = (start, job.recorded_wait.map(|_| started.since(start)));
        job.duration.0 > 0
    });
    jobs.splice(..0, early);
    let (old, days) = (
        crate::study::text::count(old as u64, "job"),
        start.since(first).0 / DAY_MS,
    );
    Some(format!(
        "The period starts after {old} submitted up to {days} days before all others. Only what ran within it counts."
    ))
}

/// A long gap lowers every yearly figure. It may be real, so it stays in the period.
fn gap_warning(jobs: &[Job]) -> Option<String> {
    let span = jobs.last()?.arrival.since(jobs.first()?.arrival).0;
    let gaps = (1..jobs.len()).map(|at| (jobs[at].arrival.since(jobs[at - 1].arrival).0, at));
    let (gap, at) = gaps
        .max()
        .filter(|(gap, _)| *gap >= 7 * DAY_MS && *gap > span / 4)?;
    Some(format!(
        "No job arrives for {} of the trace's {} days, before its last {}. That lowers the yearly demand; if it is not typical, cut the trace there.",
        gap / DAY_MS,
        span / DAY_MS,
        crate::study::text::count((jobs.len() - at) as u64, "job")
    ))
}

pub(crate) fn is_one(growth: f64) -> bool {
    (growth - 1.0).abs() < 1e-9
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_job_that_stretches_the_period_gets_a_warning() {
        for (last, is_named) in [(23, false), (175, true)] {
            let rows = (0..20)
                .chain([last])
                .map(|day| format!("{},3600,1\n", day * 86_400));
            let trace = format!("arrival_s,duration_s,num_gpu\n{}", String::from_iter(rows));
            assert_eq!(
                gap_warning(&read_trace(&trace).unwrap()).is_some(),
                is_named
            );
        }
    }

    #[test]
    fn a_trace_of_a_few_hours_drops_a_stray_job_but_not_the_weeks_before_a_sweep() {
        for (earlier_days, is_cut) in [(&[0][..], true), (&[319, 326, 333, 340], false)] {
            let sweep = (0..1_000).map(|minute| 347 * 86_400 + minute * 60);
            let arrivals = earlier_days.iter().map(|day| day * 86_400).chain(sweep);
            let rows = String::from_iter(arrivals.map(|at| format!("{at},3600,1\n")));
            let mut jobs = read_trace(&format!("arrival_s,duration_s,num_gpu\n{rows}")).unwrap();
            assert_eq!(
                start_at_bulk(&mut jobs).is_some(),
                is_cut,
                "{earlier_days:?}"
            );
        }
    }

    #[test]
    fn one_old_job_does_not_stretch_the_period() {
        let days = (200..228).map(|day| format!("{},3600,1,0\n", day * 86_400));
        let trace = format!(
            "arrival_s,duration_s,num_gpu,wait_s\n{}",
            String::from_iter(days)
        );
        let mut regular = read_trace(&trace).unwrap();
        assert_eq!(start_at_bulk(&mut regular), None);
        let mut jobs = read_trace(&format!("{trace}0,{},1,0\n", 201 * 86_400)).unwrap();
        assert!(start_at_bulk(&mut jobs).is_some());
        assert_eq!(
            (jobs[0].arrival.0, jobs[0].duration.0),
            (200 * DAY_MS, DAY_MS)
        );
    }
}
