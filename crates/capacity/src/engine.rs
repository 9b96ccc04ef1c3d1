//! The event loop. It owns a real `ClusterState`, asks the real scheduler and autoscaler after each event, and plays the part of
//! the jobs and of the cloud provider.

mod attempts;
mod cluster;
mod instances;
mod meter;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::time::Duration;

use autoscaler::Situation;
use types::{AttemptToken, DurationMs, ExperimentId, InstanceId, LogIndex, Timestamp};

use crate::error::Error;
use crate::fleet::Fleet;
use crate::numbers::DAY_MS;
use crate::random::Random;
use crate::workload::Job;
use attempts::{Attempt, Progress};
use cluster::Cluster;
use meter::Meter;

pub(crate) use meter::uses_gpus;

/// Longer than any budget period: if nothing starts for so long, nothing will.
const STALL: DurationMs = DurationMs(32 * DAY_MS);
/// Bounds the decisions at one instant, in case the autoscaler undoes its own.
const MAX_PASSES: usize = 64;

/// What became of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Fate {
    /// Some machine that the fleet has or may rent is large enough.
    pub fits: bool,
    /// From its arrival to its first start; none if it never started.
    pub wait: Option<DurationMs>,
    /// It did all of its work.
    pub finished: bool,
}

/// The result of one run.
#[derive(Clone, Debug, Default)]
pub struct Run {
    /// One for each job, in their order.
    pub fates: Vec<Fate>,
    /// When the last job ended.
    pub last_end: Timestamp,
    /// What the fixed machines cost until the end of the period or of the last job.
    pub fixed_microdollars: u64,
    /// What autoscaled instances cost.
    pub autoscaled_microdollars: u64,
    /// The part of both for capacity that was allocated.
    pub used_microdollars: u64,
    /// The allocated share of the GPUs, or of the cores if no job uses a GPU.
    pub utilization: f64,
    /// Instances that were launched.
    pub instances: u64,
    /// Attempts that were started.
    pub placements: u64,
    /// Attempts that yielded to other jobs.
    pub preemptions: u64,
    /// Instances that the provider took back.
    pub interruptions: u64,
    /// Times that running jobs had to leave an instance, for any reason.
    pub evacuations: u32,
    /// Work since the last checkpoint of attempts that were stopped.
    pub lost_work: DurationMs,
    /// The queue was longer than the scheduler was shown.
    pub overflowed: bool,
    /// The period in equal steps.
    pub timeline: Vec<api::PlanPoint>,
    /// Calls of the scheduler.
    pub rounds: u64,
    /// Real time spent in the scheduler.
    pub deciding: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Finished(AttemptToken),
    Booted(InstanceId),
    Interrupted(InstanceId),
}

struct Engine<'a> {
    jobs: &'a [Job],
    fleet: &'a Fleet,
    cluster: Cluster,
    meter: Meter,
    run: Run,
    now: Timestamp,
    events: BinaryHeap<Reverse<(Timestamp, Event)>>,
    /// The jobs before this one have arrived.
    arrived: usize,
    /// Jobs that have arrived and fit, but are not yet shown to the scheduler.
    backlog: VecDeque<usize>,
    /// Jobs that were submitted and have not ended.
    open: BTreeMap<ExperimentId, Progress>,
    running: BTreeMap<ExperimentId, Attempt>,
    /// When a queued job has waited long enough to preempt by fair share.
    reviews: VecDeque<(Timestamp, ExperimentId)>,
    /// When the autoscaler wants to decide again.
    next_decision: Option<Timestamp>,
    /// What the autoscaler saw after this log entry, if time alone does not change it.
    seen: Option<(LogIndex, Situation)>,
    /// All that happened at this instant is that jobs ended, which left no instance empty and no checkpointed job to move.
    is_quiet: bool,
    last_start: Timestamp,
    /// Boot times and interruptions; seed 1 boots every instance in the offer's time.
    random: Random,
    varies_boots: bool,
}

/// Runs `jobs`, which are in order of arrival, until all have ended and `period` is over.
///
/// # Errors
/// The state machine rejects part of the fleet or a job, or the run fails its own checks of work and money.
pub fn simulate(
    jobs: &[Job],
    fleet: &Fleet,
    (start, period): (Timestamp, DurationMs),
    seed: u64,
) -> Result<Run, Error> {
    let mut engine = Engine {
        jobs,
        fleet,
        cluster: Cluster::new(fleet, jobs, start)?,
        meter: Meter::new(fleet, jobs, start, period),
        run: Run {
            fates: vec![Fate::default(); jobs.len()],
            last_end: start,
            ..Run::default()
        },
        now: start,
        events: BinaryHeap::new(),
        arrived: 0,
        backlog: VecDeque::new(),
        open: BTreeMap::new(),
        running: BTreeMap::new(),
        reviews: VecDeque::new(),
        next_decision: Some(start),
        seen: None,
        is_quiet: false,
        last_start: start,
        random: Random::new(seed),
        varies_boots: seed > 1,
    };
    let end = start + period;
    while let Some(at) = engine.next_time(end) {
        engine.advance(at);
        engine.handle_events()?;
        engine.settle()?;
    }
    engine.advance(end.max(engine.now));
    engine.release_all()?;
    engine.meter.close(engine.run, engine.open.into_values())
}

impl Engine<'_> {
    /// When something happens next; none if the run is over.
    fn next_time(&mut self, end: Timestamp) -> Option<Timestamp> {
        while let Some(Reverse((_, event))) = self.events.peek()
            && self.is_stale(*event)
        {
            self.events.pop();
        }
        while (self.reviews.front()).is_some_and(|(_, id)| !self.cluster.is_waiting(*id)) {
            self.reviews.pop_front();
        }
        let arrival = self.jobs.get(self.arrived).map(|job| job.arrival);
        let times = [
            arrival,
            self.events.peek().map(|Reverse((at, _))| *at),
            self.reviews.front().map(|(at, _)| *at),
            self.next_decision,
        ];
        let at = times.into_iter().flatten().min()?.max(self.now);
        let is_busy = arrival.is_some() || !self.running.is_empty();
        let is_waiting = !self.open.is_empty() && at.since(self.last_start.max(end)) < STALL;
        (is_busy || is_waiting || at < end).then_some(at)
    }

    fn is_stale(&self, event: Event) -> bool {
        match event {
            Event::Finished(token) => {
                let attempt = self.running.get(&token.experiment);
                attempt.is_none_or(|attempt| attempt.token != token)
            }
            Event::Booted(id) | Event::Interrupted(id) => self
                .cluster
                .state
                .instance(id)
                .is_none_or(|one| !one.is_live()),
        }
    }

    fn advance(&mut self, to: Timestamp) {
        let waiting = self.cluster.state.waiting_count() + self.backlog.len();
        self.meter.advance(to, waiting);
        self.now = to;
        self.cluster.now = to;
    }

    fn schedule(&mut self, after: DurationMs, event: Event) {
        self.events.push(Reverse((self.now + after, event)));
    }

    fn handle_events(&mut self) -> Result<(), Error> {
        self.is_quiet = self.next_decision.is_none_or(|at| at > self.now)
            && self.cluster.state.waiting_count() == 0;
        while let Some(Reverse((at, event))) = self.events.peek().copied()
            && at <= self.now
        {
            self.events.pop();
            self.is_quiet &= matches!(event, Event::Finished(_));
            match event {
                _ if self.is_stale(event) => {}
                Event::Finished(token) => self.finish(token.experiment)?,
                Event::Booted(id) => self.join(id)?,
                Event::Interrupted(id) => self.interrupt(id)?,
            }
        }
        while let Some(job) = self.jobs.get(self.arrived)
            && job.arrival <= self.now
        {
            if self.cluster.could_run(self.fleet, &job.kind) {
                self.run.fates[self.arrived].fits = true;
                self.backlog.push_back(self.arrived);
            }
            self.arrived += 1;
            self.is_quiet = false;
        }
        while self.reviews.front().is_some_and(|(at, _)| *at <= self.now) {
            self.reviews.pop_front();
            self.cluster.planner.review_all();
        }
        self.reclaim_spot_capacity()
    }

    /// Lets the scheduler and the autoscaler decide until neither has anything to add.
    fn settle(&mut self) -> Result<(), Error> {
        for _ in 0..MAX_PASSES {
            self.place_waiting()?;
            if !self.autoscale()? {
                break;
            }
        }
        Ok(())
    }
}
