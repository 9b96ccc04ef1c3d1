//! Deadlines and the way to the end: SIGTERM, grace, SIGKILL of the whole tree, again until nobody is left.

use rustix::process::Signal;
use types::{CheckpointRequest, DurationMs};

use super::signal_order::SignalOrder;
use super::{Supervisor, saving};
use crate::attempt::protocol::StopReason;
use crate::attempt::stored::OrderV1;
use crate::hold::HoldError;
use crate::hold::console::say;
use crate::hold::job::Job;
use crate::os::clock::boottime_ms;
use crate::os::process_tree::{self, Process};
use crate::os::python;
use crate::workspace::checkpoints;

/// Processes that outlive the command get this long to end by themselves, such as a `tee` that still
/// writes the last lines.
const LEFTOVER_GRACE_MS: u64 = 500;
/// What only held the job's namespaces gets this long.
const HELPERS_GRACE_MS: u64 = 10_000;
/// Orphans are looked for at this interval once the command has ended, and killed again if they must go.
const TREE_CHECK_INTERVAL_MS: u64 = 20;
/// A Python program needs so long at most to write its stacks before SIGTERM, which may end it at once.
const STACKS_LIMIT_MS: u64 = 200;
/// The same for one that has not got to the question, as on a busy machine; one that hangs must not cost the others more.
const MOST_STACKS_WAIT_MS: u64 = 2_000;
/// So much of the grace is for saving, the rest for the end.
const SAVING_PERCENT: u64 = 80;
/// A command of which nothing is seen yet, such as one whose image is being fetched, is killed if that lasts so long: there is
/// nobody to wait for.
const UNSEEN_LIMIT_MS: u64 = 5_000;
/// Who survives SIGKILL this long hangs in the kernel; the attempt ends and says so.
const UNKILLABLE_LIMIT_MS: u64 = 30_000;

/// Signals those of the job who have a handler for it; how many.
fn signal_who_catch(job: &Job, signal: Signal) -> Result<usize, HoldError> {
    let mut count = 0;
    let tree = job.tree().map_err(HoldError::Signal)?;
    for process in tree.iter().filter(|one| python::catches(one.pid, signal)) {
        let told = process_tree::signal(process, signal).map_err(HoldError::Signal)?;
        count += usize::from(told);
    }
    Ok(count)
}

/// None: it is asked by a file.
fn signal_of(request: CheckpointRequest) -> Option<Signal> {
    match request {
        CheckpointRequest::File => None,
        CheckpointRequest::Usr1 => Some(Signal::USR1),
        CheckpointRequest::Usr2 => Some(Signal::USR2),
        CheckpointRequest::Hup => Some(Signal::HUP),
        CheckpointRequest::Int => Some(Signal::INT),
    }
}

/// What is known of the end to come.
#[derive(Debug)]
pub(super) struct Stopping {
    /// The lease.
    pub(super) deadline_ms: u64,
    margin_ms: u64,
    time_limit_at_ms: Option<u64>,
    grace_ms: u64,
    /// First reason and what was done about it.
    reason: Option<(StopReason, String)>,
    term_at_ms: Option<u64>,
    /// Until then SIGTERM waits for those who have not got to the question for their stacks.
    stacks_until_ms: u64,
    /// SIGTERM has reached nobody: until then it goes to whoever is seen of the command.
    unseen_until_ms: Option<u64>,
    /// It was asked for a checkpoint, and then for its end at this time unless it is told before.
    saves_until_ms: Option<u64>,
    /// Helpers that have not had SIGTERM yet, and when they get it at the latest.
    deferred: Option<(SignalOrder, u64)>,
    save: Option<saving::Save>,
    kill_at_ms: Option<u64>,
    killing_since_ms: Option<u64>,
    leftovers_since_ms: Option<u64>,
    /// Names the processes that were killed after the command had ended.
    pub(super) killed_leftovers: Option<String>,
    /// Evidence that SIGTERM was sent while a model was open for writing.
    pub(super) interrupted_write: Option<String>,
}

impl Stopping {
    pub(super) fn new(order: &OrderV1, started_ms: u64) -> Self {
        let limited = order.time_limit_ms > 0;
        Self {
            deadline_ms: order.deadline_boottime_ms,
            margin_ms: order.stop_margin_ms,
            time_limit_at_ms: limited.then_some(started_ms.saturating_add(order.time_limit_ms)),
            grace_ms: order.stop_grace_ms,
            reason: None,
            term_at_ms: None,
            stacks_until_ms: 0,
            unseen_until_ms: None,
            saves_until_ms: None,
            deferred: None,
            save: None,
            kill_at_ms: None,
            killing_since_ms: None,
            leftovers_since_ms: None,
            killed_leftovers: None,
            interrupted_write: None,
        }
    }

    /// Pushes the lease forward, never back.
    pub(super) fn extend(&mut self, deadline_ms: u64) {
        self.deadline_ms = self.deadline_ms.max(deadline_ms);
    }

    fn lease_end_ms(&self) -> u64 {
        self.deadline_ms.saturating_sub(self.margin_ms)
    }

    /// Killing was tried long enough.
    pub(super) fn gave_up(&self, now_ms: u64) -> bool {
        self.killing_since_ms
            .is_some_and(|since| now_ms >= since + UNKILLABLE_LIMIT_MS)
    }

    pub(super) fn reason_with_evidence(&self) -> Option<(&StopReason, String)> {
        let (reason, done) = self.reason.as_ref()?;
        Some((reason, done.clone()))
    }

    /// It was asked to end.
    pub(super) fn is_asked(&self) -> bool {
        self.reason.is_some() || self.killing_since_ms.is_some()
    }

    /// It was asked to end by what programs may take their time for: SIGTERM comes after half of the grace.
    pub(super) fn begin(&mut self, reason: (StopReason, String), grace_ms: u64, now_ms: u64) {
        self.reason = Some(reason);
        self.term_at_ms = Some(now_ms.saturating_add(grace_ms / 2));
        self.kill_at_ms = Some(now_ms.saturating_add(grace_ms));
    }

    /// When something is to be done next.
    pub(super) fn next_wake_ms(&self, main_ended: bool, now_ms: u64) -> Option<u64> {
        let is_waiting = self.unseen_until_ms.is_some() || self.deferred.is_some();
        if main_ended || self.killing_since_ms.is_some() || is_waiting {
            return Some(now_ms + TREE_CHECK_INTERVAL_MS);
        }
        let time_limit = self.time_limit_at_ms.filter(|_at| self.reason.is_none());
        let due = [self.term_at_ms, self.saves_until_ms, self.kill_at_ms];
        [Some(self.lease_end_ms()), time_limit]
            .into_iter()
            .chain(due)
            .flatten()
            .min()
    }
}

impl Supervisor {
    /// Does what deadlines ask for.
    pub(super) fn enforce(&mut self, now_ms: u64) -> Result<(), HoldError> {
        if self.job.exit.is_some() && self.job.tree_is_gone {
            return Ok(());
        }
        if self.stopping.killing_since_ms.is_some() {
            return self.kill_tree();
        }
        if self.failure.is_some() {
            return self.begin_kill(now_ms);
        }
        if now_ms >= self.stopping.lease_end_ms() {
            self.stop(StopReason::LeaseLost, 0, now_ms)?;
        }
        let over = |at: Option<u64>| at.is_some_and(|at| now_ms >= at);
        if self.stopping.reason.is_none() && over(self.stopping.time_limit_at_ms) {
            self.end_by_time(now_ms)?;
        }
        if self.stopping.reason.is_none() {
            self.end_if_idle(now_ms)?;
        }
        if over(self.stopping.kill_at_ms) {
            return self.begin_kill(now_ms);
        }
        if over(self.stopping.saves_until_ms) {
            // The node reports a stored checkpoint only if it asked for it.
            let why = match self.stopping.reason {
                Some((StopReason::TimeLimit, _)) => "the time for its last checkpoint is over",
                _ => "it saved no complete checkpoint on this node",
            };
            self.end_after_saving(why, now_ms)?;
        }
        if over(self.stopping.term_at_ms) {
            self.stopping.term_at_ms = None;
            let tree = self.job.tree().map_err(HoldError::Signal)?;
            if now_ms < self.stopping.stacks_until_ms && python::is_asked_still(&tree) {
                self.stopping.term_at_ms = Some(now_ms.saturating_add(STACKS_LIMIT_MS));
            } else {
                self.ask_to_end(now_ms)?;
            }
        }
        if self.stopping.unseen_until_ms.is_some() && self.job.exit.is_none() {
            if over(self.stopping.unseen_until_ms) {
                return self.begin_kill(now_ms);
            }
            self.ask_to_end(now_ms)?;
        }
        self.signal_helpers(now_ms)?;
        self.end_leftovers(now_ms)
    }

    /// Sends SIGTERM to the rest of the tree once no process is saving, or the time for that is over.
    fn signal_helpers(&mut self, now_ms: u64) -> Result<(), HoldError> {
        let is_alive = |saver: &Process| {
            process_tree::read(saver.pid)
                .is_some_and(|now| now.start_ticks == saver.start_ticks && !now.zombie)
        };
        let is_due = |(order, at_ms): &mut (SignalOrder, u64)| {
            now_ms >= *at_ms || !order.savers.iter().any(is_alive)
        };
        if let Some((order, _)) = self.stopping.deferred.take_if(is_due) {
            let mut rest = self.job.tree().map_err(HoldError::Signal)?;
            rest.retain(|process| order.first.iter().all(|first| first.pid != process.pid));
            self.signal_all(&rest, Signal::TERM);
        }
        Ok(())
    }

    /// Ends it when it did nothing for as long as it may: a machine that waits for it costs money.
    pub(super) fn end_if_idle(&mut self, now_ms: u64) -> Result<(), HoldError> {
        let limit_ms = self.order.idle_limit_ms;
        if limit_ms == 0 || diagnosis::idle_for(&self.sampler.course).0 < limit_ms {
            return Ok(());
        }
        self.stop(StopReason::Idle, self.stopping.grace_ms, now_ms)
    }

    /// Its time is over: one that saves when it is asked to is asked first.
    fn end_by_time(&mut self, now_ms: u64) -> Result<(), HoldError> {
        let grace_ms = self.stopping.grace_ms;
        let Some(request) = self.order.checkpoint_request else {
            return self.stop(StopReason::TimeLimit, grace_ms, now_ms);
        };
        if request == CheckpointRequest::File {
            let directory = self.directory.clone();
            // On a thread of its own: this one touches no disk. Should it fail, the grace is over at some time.
            std::thread::spawn(move || checkpoints::request(&directory));
        }
        self.ask_for_checkpoint(StopReason::TimeLimit, request, (grace_ms, now_ms))
    }

    /// Begins to stop the tree, or hastens it. Only the first reason counts; one that comes after the
    /// command has ended by itself does not.
    pub(super) fn stop(
        &mut self,
        reason: StopReason,
        grace_ms: u64,
        now_ms: u64,
    ) -> Result<(), HoldError> {
        let kill_at_ms = now_ms.saturating_add(grace_ms);
        let earlier = self.stopping.kill_at_ms.unwrap_or(u64::MAX);
        self.stopping.kill_at_ms = Some(earlier.min(kill_at_ms));
        if self.job.exit.is_none() && self.stopping.saves_until_ms.is_some() {
            return self.end_after_saving("its checkpoint is kept", now_ms);
        }
        if self.stopping.reason.is_some() || self.job.exit.is_some() {
            return Ok(());
        }
        let why = self.why(&reason);
        let line = if grace_ms == 0 {
            format!("{why}: SIGKILL at once")
        } else {
            self.begin_stop(&why, grace_ms, now_ms)?
        };
        say(&mut self.recorder, &line);
        self.stopping.reason = Some((reason, line));
        Ok(())
    }

    /// Files are read to their end only after the job has exited. The outcome must not depend on when a point was read.
    pub(super) fn apply_rule_to_last_points(&mut self) {
        let Some(rule) = self
            .console
            .take_met_rule()
            .filter(|_| self.stopping.reason.is_none())
        else {
            return;
        };
        let reason = StopReason::RuleMet { rule };
        let line = format!("{}: it had already exited", self.why(&reason));
        say(&mut self.recorder, &line);
        self.stopping.reason = Some((reason, line));
    }

    /// In words.
    fn why(&self, reason: &StopReason) -> String {
        match reason {
            StopReason::Requested { by } => format!("stop requested by {by}"),
            StopReason::TimeLimit => {
                format!("time limit of {}", DurationMs(self.order.time_limit_ms))
            }
            StopReason::Idle => format!(
                "it printed nothing and used no CPU, GPU or disk for {}",
                DurationMs(self.order.idle_limit_ms)
            ),
            StopReason::LeaseLost => "the node's lease ended without being renewed".to_owned(),
            StopReason::RuleMet { rule } => format!("its rule {rule}"),
            StopReason::VramOveruse { figures } => format!("it holds {figures}"),
            StopReason::GpuFailed { gpu, problem } => format!("GPU {gpu} failed: {problem}"),
        }
    }

    /// Asks the job for a checkpoint. It is asked to end when the node has that, or after most of the grace; its end counts
    /// as that stop from now on, however it comes about. A signal goes to those who have a handler for it only: others it
    /// would end. If there are none, it is asked to end at once.
    pub(super) fn ask_for_checkpoint(
        &mut self,
        reason: StopReason,
        request: CheckpointRequest,
        (grace_ms, now_ms): (u64, u64),
    ) -> Result<(), HoldError> {
        if self.stopping.reason.is_some() || self.job.exit.is_some() {
            return Ok(());
        }
        let asked = match signal_of(request) {
            Some(signal) => {
                let asked = signal_who_catch(&self.job, signal)?;
                (asked > 0).then(|| format!("SIG{request} to {asked} processes"))
            }
            None => Some("by its file".to_owned()), // Which the node has made.
        };
        let Some(asked) = asked else {
            let line = format!("none of its processes handles {request} as a checkpoint request");
            say(&mut self.recorder, &line);
            return self.stop(reason, grace_ms, now_ms);
        };
        self.stopping.kill_at_ms = Some(now_ms.saturating_add(grace_ms));
        let saves_ms = grace_ms / 100 * SAVING_PERCENT;
        self.stopping.saves_until_ms = Some(now_ms.saturating_add(saves_ms));
        let (why, saves) = (self.why(&reason), DurationMs(saves_ms));
        let line = format!("{why}: asked for a checkpoint ({asked}), which may take {saves}");
        say(&mut self.recorder, &line);
        self.stopping.reason = Some((reason, line));
        Ok(())
    }

    /// The time to save its work is over.
    fn end_after_saving(&mut self, why: &str, now_ms: u64) -> Result<(), HoldError> {
        self.stopping.saves_until_ms = None;
        let kill_at_ms = self.stopping.kill_at_ms.unwrap_or(now_ms);
        let line = self.begin_stop(why, kill_at_ms.saturating_sub(now_ms), now_ms)?;
        say(&mut self.recorder, &line);
        if let Some((_, done)) = &mut self.stopping.reason {
            done.push_str(&format!("; {line}"));
        }
        Ok(())
    }

    /// Asks Python programs where they are, if the grace allows, and all to end; says what was done.
    fn begin_stop(&mut self, why: &str, grace_ms: u64, now_ms: u64) -> Result<String, HoldError> {
        let grace = DurationMs(grace_ms);
        let asked = match grace_ms > STACKS_LIMIT_MS {
            true => self.ask_for_stacks().map_err(HoldError::Signal)?,
            false => 0,
        };
        if asked == 0 {
            return Ok(match self.ask_to_end(now_ms)? {
                0 if self.stopping.term_at_ms.is_some() => {
                    format!("{why}: SIGTERM once its model is written, SIGKILL after {grace}")
                }
                0 => {
                    format!("{why}: SIGTERM as soon as its processes are found, otherwise SIGKILL")
                }
                told => format!("{why}: SIGTERM to {told} processes, SIGKILL after {grace}"),
            });
        }
        self.stopping.term_at_ms = Some(now_ms.saturating_add(STACKS_LIMIT_MS));
        let most = MOST_STACKS_WAIT_MS.min(grace_ms / 2);
        self.stopping.stacks_until_ms = now_ms.saturating_add(most);
        Ok(format!(
            "{why}: stacks of {}, then SIGTERM, SIGKILL after {grace}",
            python::processes(asked)
        ))
    }

    /// SIGTERM in the [`SignalOrder`]; how many got it now. Without any it is tried again: who is in a container is known a moment after it began.
    fn ask_to_end(&mut self, now_ms: u64) -> Result<usize, HoldError> {
        let tree = self.job.tree().map_err(HoldError::Signal)?;
        let order = SignalOrder::of(&tree);
        let grace_ms = self
            .stopping
            .kill_at_ms
            .unwrap_or(now_ms)
            .saturating_sub(now_ms);
        let at_ms = now_ms.saturating_add(grace_ms / 100 * SAVING_PERCENT);
        let save = &mut self.stopping.save;
        let mut waits = save.as_ref().is_some_and(|save| save.expects_file(now_ms));
        // A launcher such as torchrun passes the signal on to its workers.
        let suspended =
            saving::between_writes(&tree, &self.order, self.job.screen.is_none() && !waits);
        if suspended.is_err() {
            let save = save.get_or_insert(saving::Save::new(now_ms, at_ms));
            waits = save.continues(now_ms);
        }
        if waits {
            self.stopping.term_at_ms = Some(now_ms + TREE_CHECK_INTERVAL_MS);
            self.stopping.unseen_until_ms = None;
            return Ok(0);
        }
        if let Err(name) = &suspended {
            let line = format!("{name}{}", crate::INTERRUPTED_WRITE);
            say(&mut self.recorder, &format!("warning: {line}"));
            self.stopping.interrupted_write = Some(line);
        }
        let told = self.signal_all(&order.first, Signal::TERM);
        drop(suspended);
        self.stopping.deferred = (!order.helpers.is_empty()).then_some((order, at_ms));
        let until_ms = self.stopping.unseen_until_ms;
        let until_ms = until_ms.unwrap_or(now_ms.saturating_add(UNSEEN_LIMIT_MS));
        self.stopping.unseen_until_ms = (told == 0).then_some(until_ms);
        Ok(told)
    }

    fn end_leftovers(&mut self, now_ms: u64) -> Result<(), HoldError> {
        if self.job.exit.is_none() {
            return Ok(());
        }
        let since_ms = *self.stopping.leftovers_since_ms.get_or_insert(now_ms);
        let stopping = self.stopping.kill_at_ms.is_some();
        if stopping || now_ms < since_ms + LEFTOVER_GRACE_MS {
            return Ok(());
        }
        let left = self.job.tree().map_err(HoldError::Signal)?;
        if left.is_empty() && now_ms < since_ms + HELPERS_GRACE_MS {
            return Ok(()); // Who held its namespaces goes by itself.
        }
        let names: Vec<String> = left
            .iter()
            .take(8)
            .map(|process| format!("{} ({})", process.name, process.pid))
            .collect();
        let line = format!(
            "processes still ran after the command had ended and were killed ({}): {}; if they should finish, end the script with `wait`",
            left.len(),
            names.join(", ")
        );
        say(&mut self.recorder, &line);
        self.stopping.killed_leftovers = (!left.is_empty()).then_some(line);
        self.begin_kill(now_ms)
    }

    fn begin_kill(&mut self, now_ms: u64) -> Result<(), HoldError> {
        self.stopping.killing_since_ms.get_or_insert(now_ms);
        self.kill_tree()?;
        // What died at once need not wait for the next look.
        self.job.reap().map_err(HoldError::Signal)?;
        if let Some((_reason, done)) = &mut self.stopping.reason {
            let took = DurationMs(boottime_ms().saturating_sub(now_ms));
            let method = self.cgroups.kill_method();
            done.push_str(&format!("; killed by {method} in {took}"));
        }
        Ok(())
    }

    /// Kills by cgroup, and by the walk whatever is not in it: a process may have left its cgroup, or was
    /// forked before the tree was moved in.
    fn kill_tree(&self) -> Result<(), HoldError> {
        if let Err(error) = self.cgroups.kill() {
            self.recorder
                .log(&format!("the cgroup could not be killed: {error}"));
        }
        // With those that hold its namespaces.
        let all = self.job.everything().map_err(HoldError::Signal)?;
        self.signal_all(&all, Signal::KILL);
        Ok(())
    }

    /// Signals every process of the job; returns how many.
    pub(super) fn signal_tree(&self, signal: Signal) -> Result<usize, HoldError> {
        let tree = self.job.tree().map_err(HoldError::Signal)?;
        Ok(self.signal_all(&tree, signal))
    }

    fn signal_all(&self, processes: &[Process], signal: Signal) -> usize {
        let mut count = 0;
        for process in processes {
            match process_tree::signal(process, signal) {
                Ok(true) => count += 1,
                Ok(false) => {}
                Err(error) => {
                    let problem = format!("process {} gets no signal: {error}", process.pid);
                    self.recorder.log(&problem);
                }
            }
        }
        count
    }
}
