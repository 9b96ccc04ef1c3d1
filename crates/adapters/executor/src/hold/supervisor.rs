//! The holder's loop: pipes into records, requests into deadlines, deadlines into signals, the end into a
//! file. One thread, one `poll`, one timer; while the job runs it touches no disk, so that none can delay a kill.

mod arrival;
mod attending;
mod finishing;
mod saving;
mod signal_order;
mod stopping;
mod waiting;

use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};

use rustix::time::{TimerfdClockId, TimerfdFlags, timerfd_create};
use types::{CauseKind, ConsoleStream, MetricPoint};

use super::HoldError;
use super::console::{Console, say};
use super::ending;
use super::job::Job;
use super::missing_inputs::MissingInputs;
use super::recorder::Recorder;
use super::sampler::Sampler;
use super::screen::Screen;
use super::sessions::Sessions;
use super::subscribers::Subscribers;
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::protocol::{Notice, Request, StopReason};
use crate::attempt::stored::{GpuTerms, OrderV1, Status, WholeOrder};
use crate::os::clock::boottime_ms;
use crate::os::process_tree::{self, Process};
use crate::os::python;
use crate::records::segment::SegmentLimits;
use crate::sandbox::cgroup::{CgroupLimits, JobCgroups};
use crate::sandbox::protection::Confinement;
use stopping::Stopping;

/// Least time between two notices of new records, at a job's start and later. Each notice wakes the node and its followers.
const TELL_INTERVAL_MS: std::ops::RangeInclusive<u64> = 20..=100;
/// Stacks that were asked for are written within this time.
const ANSWERS_LIMIT_MS: u64 = 3_000;
/// A job that has not reported the metric of its stop rule by then probably never will.
const RULE_WARNING_MS: u64 = 15 * 60_000;
/// How long the pipes may stay open after the tree is gone: someone outside it holds them.
const DRAIN_LIMIT_MS: u64 = 1_000;

/// Everything that a running holder knows.
#[derive(Debug)]
pub(super) struct Supervisor {
    directory: AttemptDirectory,
    order: OrderV1,
    confinement: Confinement,
    /// What it was given of the GPUs.
    gpu_terms: GpuTerms,
    job: Job,
    subscribers: Subscribers,
    recorder: Recorder,
    console: Console,
    cgroups: JobCgroups,
    sampler: Sampler,
    inputs: MissingInputs,
    /// As in the workspace plan.
    fallback: Option<String>,
    sessions: Sessions,
    timer: OwnedFd,
    stopping: Stopping,
    told_at_ms: u64,
    untold: bool,
    gone_since_ms: Option<u64>,
    failure: Option<(CauseKind, String)>,
    /// It does nothing, and was asked where it is.
    is_stuck: bool,
    arrival: arrival::Arrival,
    /// Until then what it writes is the answer to that, and no progress.
    answers_until_ms: u64,
    /// Kills for lack of memory on the whole machine when it started.
    machine_kills: Option<u64>,
}

impl Supervisor {
    /// Tells the node that the job runs, then does what the start need not wait for.
    pub(super) fn new(
        directory: AttemptDirectory,
        (order, confinement, gpu_terms): WholeOrder,
        (job, console): (Job, Console),
        (listener, node, door): (UnixListener, Option<UnixStream>, UnixListener),
        inputs: MissingInputs,
        fallback: Option<String>,
    ) -> Result<Self, HoldError> {
        let limits = SegmentLimits {
            max_bytes: order.segment_max_bytes,
            max_age_ms: order.segment_max_age_ms,
        };
        let now_ms = boottime_ms();
        let status = Status::V1 {
            holder_pid: std::process::id(),
            pid: job.pid,
            started_at: job.started_at,
        };
        let recorder =
            Recorder::start(directory.clone(), status, limits).map_err(HoldError::Records)?;
        let timer = timerfd_create(TimerfdClockId::Boottime, TimerfdFlags::CLOEXEC)
            .map_err(HoldError::Wait)?;
        let mut supervisor = Self {
            subscribers: Subscribers::new(listener, node),
            recorder,
            console,
            cgroups: JobCgroups::default(),
            sampler: Sampler::new(now_ms),
            sessions: Sessions::start(door, &job).map_err(HoldError::Sessions)?,
            inputs,
            fallback,
            timer,
            stopping: Stopping::new(&order, job.started_boottime_ms),
            told_at_ms: 0,
            untold: false,
            gone_since_ms: None,
            failure: None,
            is_stuck: false,
            arrival: arrival::Arrival::of([job.stdout.as_ref(), job.stderr.as_ref()]),
            answers_until_ms: 0,
            machine_kills: ending::machine_kills(),
            directory,
            order,
            confinement,
            gpu_terms: gpu_terms.unwrap_or_default(),
            job,
        };
        for notice in supervisor.greeting() {
            supervisor.subscribers.tell(&notice);
        }
        supervisor.confine()?;
        Ok(supervisor)
    }

    /// Makes the cgroups and moves the tree in. The job runs already: the first move waits for a grace
    /// period of the kernel, about 10 ms, that no start should pay. What it forked meanwhile is moved too.
    fn confine(&mut self) -> Result<(), HoldError> {
        let order = &self.order;
        let limits = CgroupLimits {
            memory_bytes: order.memory_bytes,
            cpu_milli: order.cpu_milli,
            max_processes: self.confinement.max_processes,
        };
        let (cgroups, problems) = JobCgroups::create(&order.cgroups, &limits);
        for problem in problems {
            self.recorder.log(&problem);
            say(&mut self.recorder, &problem);
        }
        self.cgroups = cgroups;
        if self.confinement.container.is_some() {
            return Ok(()); // What is inside moves in when it is there.
        }
        if let Err(error) = self.cgroups.join(self.job.pid) {
            let problem = format!("the job could not be moved into its cgroups: {error}");
            self.recorder.log(&problem);
            say(&mut self.recorder, &problem);
            return Ok(());
        }
        let own = || process_tree::descendants(std::process::id());
        self.gather(own).map_err(HoldError::Signal)
    }

    /// Moves all of these into the job's cgroups, also who was started meanwhile.
    fn gather(&self, tree: impl Fn() -> std::io::Result<Vec<Process>>) -> std::io::Result<()> {
        while let Some(inside) = self.cgroups.members() {
            let mut moved = false;
            for process in tree()? {
                let is_outside = !inside.contains(&process.pid);
                moved |= is_outside && self.cgroups.join(process.pid).is_ok();
            }
            if !moved {
                break;
            }
        }
        Ok(())
    }

    /// Moves what has begun in a container into the job's cgroups.
    fn enclose(&mut self) -> std::io::Result<()> {
        let Some(first) = self.job.entered() else {
            return Ok(());
        };
        self.subscribers.tell(&Notice::Inside { pid: first.pid });
        if let Err(error) = self.cgroups.join(first.pid) {
            let problem = format!("its container keeps the limits of its own: {error}");
            self.recorder.log(&problem);
            say(&mut self.recorder, &problem);
            return Ok(());
        }
        self.gather(|| self.job.inside_tree())
    }

    /// Adds a line to the job's output.
    pub(super) fn say(&mut self, line: &str) {
        say(&mut self.recorder, line);
    }

    /// Runs until the end is durable and told.
    pub(super) fn run(mut self) -> Result<(), HoldError> {
        loop {
            let now_ms = boottime_ms();
            self.read_console(now_ms)?;
            self.serve(now_ms)?;
            self.job.reap().map_err(HoldError::Signal)?;
            self.enclose().map_err(HoldError::Signal)?;
            self.enforce(now_ms)?;
            self.attend(now_ms)?;
            self.sample(now_ms);
            self.keep_records(now_ms);
            if self.is_over(now_ms) {
                return self.finish();
            }
            self.wait()?;
        }
    }

    fn greeting(&self) -> Vec<Notice> {
        let inside = self.job.inside_pid();
        let mut greeting = vec![
            Notice::Started {
                pid: self.job.pid,
                at: self.job.started_at,
                deadline_boottime_ms: self.stopping.deadline_ms,
            },
            self.tail(),
        ];
        greeting.extend(inside.map(|pid| Notice::Inside { pid }));
        greeting
    }

    fn tail(&self) -> Notice {
        let written = self.recorder.written();
        Notice::Tail {
            segment: written.segment,
            next_sequence: written.next_sequence,
        }
    }

    fn read_console(&mut self, now_ms: u64) -> Result<(), HoldError> {
        let screen = self.job.screen.as_ref();
        if screen.is_some_and(Screen::is_busy) {
            return Ok(());
        }
        let mut read = |console: &mut Console, stream, recorder: &mut Recorder| {
            let (pipe, screen) = match stream == ConsoleStream::Stdout {
                true => (&mut self.job.stdout, screen),
                false => (&mut self.job.stderr, None),
            };
            console
                .read(pipe, (stream, screen), recorder)
                .unwrap_or_else(|error| {
                    *pipe = None;
                    let problem = format!("reading the job's output failed: {error}");
                    self.failure
                        .get_or_insert((CauseKind::HolderFailed, problem));
                    false
                })
        };
        let (console, recorder) = (&mut self.console, &mut self.recorder);
        let mut has_errors = false;
        self.arrival.in_order(|stream| {
            has_errors |= read(console, stream, recorder) && stream == ConsoleStream::Stderr;
            if console.holds_trial() {
                has_errors |= read(console, ConsoleStream::Stderr, recorder);
                console.release_trial(has_errors, recorder);
            }
        });
        self.console.read_files(&mut self.recorder);
        if now_ms >= self.job.started_boottime_ms + RULE_WARNING_MS {
            self.console.warn_of_unused_rule(&mut self.recorder);
        }
        // `stop` ignores a command that has exited, so the rule is left for `apply_rule_to_last_points`.
        if self.job.exit.is_some() {
            return Ok(());
        }
        match self.console.take_met_rule() {
            Some(rule) => {
                let grace_ms = self.order.stop_grace_ms;
                self.stop(StopReason::RuleMet { rule }, grace_ms, now_ms)
            }
            None => Ok(()),
        }
    }

    fn serve(&mut self, now_ms: u64) -> Result<(), HoldError> {
        let greeting = self.greeting();
        self.subscribers
            .accept(&greeting)
            .map_err(HoldError::Socket)?;
        for request in self.subscribers.requests() {
            match request {
                Request::Extend {
                    deadline_boottime_ms,
                } => self.stopping.extend(deadline_boottime_ms),
                Request::Stop { reason, grace_ms } => self.stop(reason, grace_ms, now_ms)?,
                Request::Checkpoint {
                    reason,
                    request,
                    grace_ms,
                } => self.ask_for_checkpoint(reason, request, (grace_ms, now_ms))?,
                Request::Gpus(told) => self.sampler.tell_gpus(told, now_ms),
                Request::Points { lot, points } => self.take_points(lot, points),
                Request::Observe(_, lot, points) => {
                    self.console.observe(points);
                    self.subscribers
                        .tell(&Notice::PointsTaken { lot, taken: true });
                }
                Request::Media(_, media) => {
                    self.console
                        .take_media(types::Source::Api, (*media, None), &mut self.recorder)
                }
                Request::Say(line) => say(&mut self.recorder, &line),
            }
        }
        self.subscribers.flush();
        Ok(())
    }

    /// Points that came by a request. While the disk does not keep up they are not taken: whoever sends them waits, as the
    /// job does with its output.
    fn take_points(&mut self, lot: u64, points: Vec<MetricPoint>) {
        let taken = !self.recorder.is_full();
        if taken {
            self.console.take_points(points, &mut self.recorder);
        }
        self.subscribers.tell(&Notice::PointsTaken { lot, taken });
    }

    fn sample(&mut self, now_ms: u64) {
        if now_ms < self.sampler.next_look_ms() || self.job.tree_is_gone {
            return;
        }
        if let Some(line) = self.inputs.poll(now_ms) {
            self.say(&format!("warning: {line}"));
        }
        let written = self.console.take_written();
        if now_ms >= self.answers_until_ms {
            self.sampler.see_console(written);
        }
        match self.sampler.look(&self.cgroups, now_ms) {
            Ok(usage) => self.subscribers.tell(&Notice::Usage(usage)),
            Err(error) => self.recorder.log(&format!("sampling failed: {error}")),
        }
        // With a full desk the interval goes on: its record comes late and covers more.
        if !self.recorder.is_full()
            && let Some(sample) = self.sampler.record(now_ms)
        {
            self.recorder.append(sample);
            self.look_for_progress(now_ms);
        }
    }

    /// Asks once, when it has done nothing for long, where it is.
    fn look_for_progress(&mut self, now_ms: u64) {
        let was_stuck = self.is_stuck;
        self.is_stuck = diagnosis::is_without_progress(&self.sampler.course);
        if !self.is_stuck || was_stuck {
            return;
        }
        self.answers_until_ms = now_ms.saturating_add(ANSWERS_LIMIT_MS);
        match self.ask_for_stacks() {
            Ok(0) => {}
            Ok(asked) => say(
                &mut self.recorder,
                &format!(
                    "the job is idle: requested stack traces from {}",
                    python::processes(asked)
                ),
            ),
            Err(error) => self
                .recorder
                .log(&format!("cannot request stack traces: {error}")),
        }
    }

    /// Of the Python programs of the job; how many were asked.
    fn ask_for_stacks(&self) -> std::io::Result<usize> {
        python::ask_for_stacks(self.job.tree()?)
    }

    /// The interval is a twentieth of the job's age, so that first lines are prompt and a long run costs little.
    fn next_tell_ms(&self) -> u64 {
        let age_ms = self.told_at_ms.saturating_sub(self.job.started_boottime_ms);
        self.told_at_ms + (age_ms / 20).clamp(*TELL_INTERVAL_MS.start(), *TELL_INTERVAL_MS.end())
    }

    fn keep_records(&mut self, now_ms: u64) {
        self.console.record_artifacts(&mut self.recorder);
        match self.recorder.news() {
            Ok(wrote) => self.untold |= wrote,
            Err(error) => self.fail_records(&error),
        }
        if self.untold && now_ms >= self.next_tell_ms() {
            let tail = self.tail();
            self.subscribers.tell(&tail);
            self.told_at_ms = now_ms;
            self.untold = false;
        }
    }

    fn fail_records(&mut self, error: &std::io::Error) {
        let kind = match error.kind() {
            std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => {
                CauseKind::DiskFull
            }
            _ => CauseKind::HolderFailed,
        };
        let problem = format!("the records could not be written: {error}");
        self.recorder.log(&problem);
        self.failure.get_or_insert((kind, problem));
    }

    fn is_over(&mut self, now_ms: u64) -> bool {
        if self.stopping.gave_up(now_ms) {
            return true;
        }
        if !(self.job.exit.is_some() && self.job.tree_is_gone) {
            return false;
        }
        if self.recorder.is_full() {
            // The pipes are left alone until the disk has taken what waits: their last words are still to be read.
            self.gone_since_ms = None;
            return false;
        }
        let gone_since_ms = *self.gone_since_ms.get_or_insert(now_ms);
        let drained = self.job.stdout.is_none() && self.job.stderr.is_none();
        drained || now_ms >= gone_since_ms + DRAIN_LIMIT_MS
    }
}
