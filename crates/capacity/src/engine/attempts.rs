//! The part of the jobs: submitting, running, saving checkpoints and ending.

use std::time::Instant;

use scheduler::Step;
use state_machine::{
    AttemptEnd, AttemptReport, Command, Outcome, PlaceAttempt, PreemptFor, RecordCheckpoint,
    ReportAttempt, SubmitExperiment,
};
use types::{
    AttemptToken, BlobHash, Cause, CauseKind, Checkpoint, DurationMs, ExperimentId, ExperimentSpec,
    NodeId, Policy, Timestamp,
};

use super::cluster::{VIEW_NOW, rejected};
use super::meter::Load;
use super::{Engine, Event};
use crate::error::Error;

/// The scheduler walks the whole queue in each round. It is shown this many waiting jobs and two for each node, oldest first, so
/// that an overloaded fleet does not take quadratic time.
const VISIBLE_QUEUE: usize = 512;
/// A job is given up when it has to leave instances this often in a row without reaching a checkpoint.
const MAX_FUTILE_ATTEMPTS: u32 = 50;

/// A job that has not ended.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    job: usize,
    /// The work that its last checkpoint holds.
    pub(super) saved: DurationMs,
    futile_attempts: u32,
}

/// A job while it runs.
#[derive(Clone, Debug)]
pub(super) struct Attempt {
    pub(super) token: AttemptToken,
    nodes: Vec<NodeId>,
    since: Timestamp,
    pub(super) load: Load,
    is_on_rented: bool,
    /// The work in the last checkpoint that the state knows of.
    recorded: DurationMs,
}

impl Attempt {
    pub(super) fn has_checkpoint(&self) -> bool {
        self.recorded.0 > 0
    }

    fn work_until(&self, now: Timestamp) -> DurationMs {
        DurationMs(now.since(self.since).0 * self.load.speed_milli / 1_000)
    }

    fn time_for(&self, work: DurationMs) -> DurationMs {
        DurationMs((work.0 * 1_000).div_ceil(self.load.speed_milli))
    }
}

/// The work up to the last checkpoint.
fn checkpointed(work: DurationMs, interval: DurationMs) -> DurationMs {
    DurationMs(work.0.checked_div(interval.0).unwrap_or(0) * interval.0)
}

impl Engine<'_> {
    /// Submits what has arrived, and places or preempts until the scheduler has nothing to add.
    pub(super) fn place_waiting(&mut self) -> Result<(), Error> {
        loop {
            self.submit_backlog()?;
            let cluster = &mut self.cluster;
            if cluster.state.waiting_count() == 0 || !cluster.planner.is_due() {
                self.run.overflowed |= !self.backlog.is_empty();
                return Ok(());
            }
            let begun = Instant::now();
            cluster.prepare_decision();
            let step = (cluster.planner).next_step(
                &cluster.state,
                &cluster.view,
                VIEW_NOW,
                &cluster.config,
            );
            self.run.deciding += begun.elapsed();
            self.run.rounds += 1;
            match step {
                Some(Step::Place(placements)) => {
                    placements.into_iter().try_for_each(|one| self.start(one))?;
                }
                Some(Step::Preempt(decision)) => self.preempt(decision)?,
                None => {}
            }
        }
    }

    fn submit_backlog(&mut self) -> Result<(), Error> {
        let waiting = self.cluster.state.waiting_count();
        let machines = self.cluster.nodes.len() + self.meter.instances();
        let room = match self.fleet.sees_whole_queue {
            true => usize::MAX,
            false => (VISIBLE_QUEUE + 2 * machines).saturating_sub(waiting),
        };
        for _ in 0..room {
            let Some(job) = self.backlog.pop_front() else {
                break;
            };
            self.submit(job)?;
        }
        Ok(())
    }

    fn submit(&mut self, number: usize) -> Result<(), Error> {
        let job = &self.jobs[number];
        let kind = &job.kind;
        let spec = ExperimentSpec {
            name: "job".to_owned(),
            // Equal commands would teach the scheduler each other's run times.
            command: vec![number.to_string()],
            queue: self.cluster.queue(&kind.queue)?,
            resources: kind.needs.clone(),
            policy: Policy {
                priority: kind.priority,
                expected_ms: job.expected,
                checkpoint_directory: match kind.checkpoint_interval.0 {
                    0 => String::new(),
                    _ => "checkpoints".to_owned(),
                },
                ..Policy::default()
            },
            ..ExperimentSpec::default()
        };
        let command = Command::SubmitExperiment(Box::new(SubmitExperiment { spec }));
        let id = match self.cluster.apply_as(Some(&kind.user), command) {
            Outcome::Submitted(id) => id,
            other => return Err(rejected(&format!("the job {}", job.name), &other)),
        };
        let progress = Progress {
            job: number,
            saved: DurationMs(0),
            futile_attempts: 0,
        };
        self.open.insert(id, progress);
        self.cluster.note_lesson();
        self.review_later(id);
        Ok(())
    }

    /// Fair share preempts only between users or queues.
    fn review_later(&mut self, id: ExperimentId) {
        if self.meter.has_several_consumers {
            let at = self.now + self.cluster.config.preempt_after;
            self.reviews.push_back((at, id));
        }
    }

    fn start(&mut self, placement: PlaceAttempt) -> Result<(), Error> {
        let id = placement.experiment;
        let progress = self.open[&id];
        let job = &self.jobs[progress.job];
        let nodes = placement.ranks.iter().map(|(rank, _)| rank.node.clone());
        let nodes: Vec<_> = nodes.collect();
        let load = Load::of(&placement, &self.cluster.nodes, &self.meter);
        let token = match self
            .cluster
            .apply_as(None, Command::PlaceAttempt(placement))
        {
            Outcome::Placed(token) => token,
            other => return Err(rejected(&format!("a placement of {}", job.name), &other)),
        };
        let attempt = Attempt {
            token,
            is_on_rented: nodes.iter().any(|node| self.cluster.nodes[node].is_rented),
            nodes,
            since: self.now,
            load,
            recorded: DurationMs(0),
        };
        let left = DurationMs(job.duration.0 - progress.saved.0);
        self.schedule(attempt.time_for(left), Event::Finished(token));
        let wait = &mut self.run.fates[progress.job].wait;
        wait.get_or_insert(self.now.since(job.arrival));
        self.meter.start(load);
        self.running.insert(id, attempt);
        self.run.placements += 1;
        self.last_start = self.now;
        Ok(())
    }

    fn preempt(&mut self, decision: Box<PreemptFor>) -> Result<(), Error> {
        let victims = decision.victims.clone();
        self.cluster
            .require("a preemption", Command::PreemptFor(decision))?;
        self.run.preemptions += victims.len() as u64;
        victims
            .iter()
            .try_for_each(|token| self.stop(token.experiment))
    }

    pub(super) fn finish(&mut self, id: ExperimentId) -> Result<(), Error> {
        let mut rented = self
            .running
            .get(&id)
            .into_iter()
            .filter(|one| one.is_on_rented)
            .flat_map(|one| &one.nodes);
        self.is_quiet &= self.is_quiet
            && rented.all(|node| self.cluster.state.booking(node).attempts.len() > 1)
            && !self.running.values().any(|one| {
                one.is_on_rented
                    && self.jobs[self.open[&one.token.experiment].job]
                        .kind
                        .checkpoint_interval
                        .0
                        > 0
            });
        self.end_attempt(id, &CauseKind::Finished)?;
        if let Some(progress) = self.open.remove(&id) {
            self.run.fates[progress.job].finished = true;
            self.meter.book_finished(self.jobs[progress.job].duration);
        }
        self.run.last_end = self.now;
        Ok(())
    }

    /// Stops an attempt that the state has asked to leave. The job is queued again, and resumes from its last checkpoint.
    pub(super) fn stop(&mut self, id: ExperimentId) -> Result<(), Error> {
        let (Some(attempt), Some(progress)) = (self.running.get(&id), self.open.get_mut(&id))
        else {
            return Ok(());
        };
        let job = &self.jobs[progress.job];
        let left = DurationMs(job.duration.0 - progress.saved.0);
        let work = attempt.work_until(self.now).min(left);
        let kept = checkpointed(work, job.kind.checkpoint_interval);
        progress.saved.0 += kept.0;
        self.run.lost_work.0 += work.0 - kept.0;
        progress.futile_attempts = match kept.0 {
            0 => progress.futile_attempts + u32::from(attempt.is_on_rented),
            _ => 0,
        };
        if progress.futile_attempts < MAX_FUTILE_ATTEMPTS {
            self.review_later(id);
            let by = "the simulation".to_owned();
            return self.end_attempt(id, &CauseKind::Stopped { by });
        }
        self.run.lost_work.0 += progress.saved.0;
        self.open.remove(&id);
        self.end_attempt(id, &CauseKind::ExitCode(1))
    }

    fn end_attempt(&mut self, id: ExperimentId, kind: &CauseKind) -> Result<(), Error> {
        let Some(attempt) = self.running.remove(&id) else {
            return Ok(());
        };
        self.meter.stop(attempt.load);
        self.cluster.note_lesson();
        for (rank, node) in (0..).zip(attempt.nodes) {
            let end = AttemptEnd::bare(Cause::new(kind.clone(), Vec::new()), self.now);
            let report = ReportAttempt {
                token: attempt.token,
                node,
                rank,
                report: AttemptReport::without_records(end),
            };
            self.cluster
                .require("a report", Command::ReportAttempt(Box::new(report)))?;
        }
        Ok(())
    }

    /// Tells the state of new checkpoints on instances, by which the autoscaler decides what a move would lose.
    pub(super) fn record_checkpoints(&mut self) -> Result<(), Error> {
        let rented = self.running.iter_mut().filter(|(_, one)| one.is_on_rented);
        for (id, attempt) in rented {
            let interval = self.jobs[self.open[id].job].kind.checkpoint_interval;
            let saved = checkpointed(attempt.work_until(self.now), interval);
            if saved > attempt.recorded {
                attempt.recorded = saved;
                let at = attempt.since + attempt.time_for(saved);
                let record = RecordCheckpoint {
                    token: attempt.token,
                    node: attempt.nodes[0].clone(),
                    checkpoint: Checkpoint {
                        tree: BlobHash::of(&at.0.to_le_bytes()),
                        files: 1,
                        bytes: 1,
                        at,
                        attempt: attempt.token.attempt,
                    },
                };
                self.cluster
                    .require("a checkpoint", Command::RecordCheckpoint(Box::new(record)))?;
            }
        }
        Ok(())
    }
}
