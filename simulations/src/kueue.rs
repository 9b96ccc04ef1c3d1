//! The workload generator of Kueue's own scheduler benchmark (kubernetes-sigs/kueue, test/performance/scheduler/configs),
//! on virtual time: how long the pure core takes to get through it when deciding takes none.
//!
//! A cohort, whose queues may lend all they have to each other, is a machine that has what they have together; a
//! queue's nominal quota and what it may borrow are its limit. Priorities are kept: 50, 100 and 200 are three classes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use api::{WorkloadLimits, WorkloadQueue};
use capacity::{Fleet, Job, Kind, Machines, catalog};
use types::{DurationMs, MachineOffer, QueueName, ResourceRequest, Timestamp};

const BEGIN: Timestamp = Timestamp(2_000_000);
/// What each queue has of its own, and what it may borrow of its cohort.
const NOMINAL_UNITS: u64 = 20;
const BORROWED_UNITS: u64 = 100;
/// A unit is a core and no memory to speak of.
const UNIT_CPU_MILLI: u64 = 1_000;
const UNIT_MEMORY_BYTES: u64 = 1 << 20;
/// Name of the label that says which cohort a machine is.
const COHORT: &str = "cohort";

/// One of the published sizes.
#[derive(Clone, Debug)]
pub struct Generator {
    /// As it is written on the command line.
    pub name: &'static str,
    /// Groups of queues that lend to each other.
    cohorts: u32,
    /// Queues of each.
    queues: u32,
    /// What comes into each queue.
    streams: [Stream; 3],
    /// The published wall time, in seconds.
    pub published_s: f64,
}

/// Workloads of one kind that come into each queue, one after the other.
#[derive(Clone, Copy, Debug)]
struct Stream {
    count: u64,
    every_ms: u64,
    units: u64,
    runs_ms: u64,
    priority: i32,
}

impl Stream {
    const fn new(count: u64, every_ms: u64, units: u64, runs_ms: u64, priority: i32) -> Self {
        Self {
            count,
            every_ms,
            units,
            runs_ms,
            priority,
        }
    }
}

impl Generator {
    /// 15,000 workloads in 30 queues.
    #[must_use]
    pub fn small() -> Self {
        Self {
            name: "small",
            cohorts: 5,
            queues: 6,
            streams: [
                Stream::new(350, 100, 1, 200, 50),
                Stream::new(100, 500, 5, 500, 100),
                Stream::new(50, 1_200, 20, 1_000, 200),
            ],
            published_s: 351.1,
        }
    }

    /// 50,000 workloads in 1,000 queues.
    #[must_use]
    pub fn large() -> Self {
        Self {
            name: "large",
            cohorts: 10,
            queues: 100,
            streams: [
                Stream::new(35, 60, 1, 150, 50),
                Stream::new(11, 300, 5, 350, 100),
                Stream::new(4, 700, 20, 700, 200),
            ],
            published_s: 1_179.0,
        }
    }

    /// Workloads in all.
    #[must_use]
    pub fn workloads(&self) -> u64 {
        let each: u64 = self.streams.iter().map(|stream| stream.count).sum();
        each * u64::from(self.cohorts * self.queues)
    }

    /// No scheduler is done before: all that is asked for, over all that there is; or the last to come and its run.
    #[must_use]
    pub fn bound(&self) -> Duration {
        let streams = self.streams.iter();
        let unit_ms: u64 = streams.map(|one| one.count * one.units * one.runs_ms).sum();
        let streams = self.streams.iter();
        let last = streams.map(|one| (one.count - 1) * one.every_ms + one.runs_ms);
        Duration::from_millis((unit_ms / NOMINAL_UNITS).max(last.max().unwrap_or(0)))
    }

    fn queue_name(cohort: u32, queue: u32) -> QueueName {
        let name = format!("cohort{cohort}-queue{queue}");
        name.parse().expect("letters, digits and a dash")
    }
}

/// What a run came to.
#[derive(Clone, Copy, Debug, Default)]
pub struct Figures {
    /// From the first workload to the end of the last, in virtual time.
    pub wall: Duration,
    /// Real time that decisions took.
    pub deciding: Duration,
    /// Real time that applying took.
    pub applying: Duration,
    /// Rounds of placements.
    pub rounds: u64,
    /// Workloads that are done.
    pub finished: u64,
    /// Attempts that were started.
    pub placed: u64,
    /// Attempts that had to make room, and run again.
    pub preempted: u64,
    /// Mean time from submission to the first start, by stream, in milliseconds.
    pub mean_wait_ms: [u64; 3],
}

/// Runs the generator to its end.
///
/// # Panics
/// If the state refuses a command: a bug in this file, or in the scheduler.
#[must_use]
pub fn generate(generator: &Generator) -> Figures {
    let (jobs, fleet) = (generator.jobs(), generator.fleet());
    let begun = Instant::now();
    let run = capacity::simulate(&jobs, &fleet, (BEGIN, DurationMs(0)), 1)
        .expect("the generator is valid");
    let mean_wait_ms = generator.streams.map(|stream| {
        let own = jobs
            .iter()
            .zip(&run.fates)
            .filter(|(job, _)| job.kind.priority == stream.priority);
        let waits: Vec<_> = own.filter_map(|(_, fate)| Some(fate.wait?.0)).collect();
        waits.iter().sum::<u64>() / (waits.len() as u64).max(1)
    });
    Figures {
        wall: run.last_end.since(BEGIN).into(),
        deciding: run.deciding,
        applying: begun.elapsed().saturating_sub(run.deciding),
        rounds: run.rounds,
        finished: run.fates.iter().filter(|fate| fate.finished).count() as u64,
        placed: run.placements,
        preempted: run.preemptions,
        mean_wait_ms,
    }
}

impl Generator {
    /// Each queue with its cohort.
    fn all_queues(&self) -> impl Iterator<Item = (u32, String)> {
        let of_cohort = |cohort| {
            (0..self.queues).map(move |queue| (cohort, Self::queue_name(cohort, queue).to_string()))
        };
        (0..self.cohorts).flat_map(of_cohort)
    }

    fn fleet(&self) -> Fleet {
        let units = NOMINAL_UNITS * u64::from(self.queues);
        let shape = MachineOffer {
            cpu_milli: units * UNIT_CPU_MILLI,
            memory_bytes: units * UNIT_MEMORY_BYTES,
            ..catalog::empty_machine(COHORT)
        };
        let machines = (0..self.cohorts).map(|cohort| Machines {
            labels: vec![(COHORT.to_owned(), cohort.to_string())],
            ..Machines::new(1, shape.clone())
        });
        let queues = self.all_queues().map(|(_, name)| WorkloadQueue {
            name,
            limits: WorkloadLimits {
                cpu_milli: (NOMINAL_UNITS + BORROWED_UNITS) * UNIT_CPU_MILLI,
                ..WorkloadLimits::default()
            },
            ..WorkloadQueue::default()
        });
        Fleet {
            machines: machines.collect(),
            queues: queues.collect(),
            sees_whole_queue: true,
            ..Fleet::default()
        }
    }

    fn jobs(&self) -> Vec<Job> {
        let mut jobs = Vec::new();
        for stream in &self.streams {
            for (cohort, queue) in self.all_queues() {
                let kind = Arc::new(Kind {
                    needs: ResourceRequest {
                        cpu_milli: stream.units * UNIT_CPU_MILLI,
                        memory_bytes: stream.units * UNIT_MEMORY_BYTES,
                        constraints: vec![(COHORT.to_owned(), cohort.to_string())],
                        ..ResourceRequest::default()
                    },
                    queue,
                    priority: stream.priority,
                    ..Kind::default()
                });
                jobs.extend((0..stream.count).map(|number| Job {
                    name: self.name.into(),
                    arrival: BEGIN + DurationMs(number * stream.every_ms),
                    duration: DurationMs(stream.runs_ms),
                    expected: DurationMs(0),
                    recorded_wait: None,
                    kind: Arc::clone(&kind),
                }));
            }
        }
        jobs.sort_by_key(|job| job.arrival);
        jobs
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_workloads_end_and_no_bound_is_beaten() {
        let stream = |count, units, priority| Stream {
            count,
            every_ms: 100,
            units,
            runs_ms: 200,
            priority,
        };
        let generator = Generator {
            cohorts: 2,
            queues: 2,
            streams: [stream(20, 1, 50), stream(10, 5, 100), stream(5, 20, 200)],
            ..Generator::small()
        };
        let figures = generate(&generator);
        assert_eq!(generator.workloads(), 140);
        assert_eq!(figures.finished, 140);
        assert_eq!(figures.placed, 140 + figures.preempted);
        // The last small ones come after 1.9 s; there is room for all until then but what the large ones take.
        let bound = generator.bound();
        assert_eq!(bound, Duration::from_millis(2_100));
        assert!(figures.wall >= bound, "{figures:?}");
        assert!(figures.wall < bound * 2, "{figures:?}");
    }
}
