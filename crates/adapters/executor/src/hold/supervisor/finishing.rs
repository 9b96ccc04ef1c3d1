//! The holder's last acts: the end, stored and told, and the cgroups removed.

use diagnosis::{Exit, Facts, Memory, Request, Said, diagnose};
use types::DurationMs;

use super::Supervisor;
use crate::attempt::protocol::Notice;
use crate::attempt::stored::Ended;
use crate::hold::console::say;
use crate::hold::container::remove;
use crate::hold::ending;
use crate::hold::launch::read_launch_error;
use crate::hold::{HoldError, log};
use crate::os::clock::{boottime_ms, wall_clock};
use crate::workspace::ignored;

impl Supervisor {
    pub(super) fn finish(mut self) -> Result<(), HoldError> {
        if let Some(container) = &self.confinement.container
            && !remove(&container.program, &self.order.cgroups.name)
        {
            let line = "its container cannot be removed: check its node";
            self.recorder.log(line);
            say(&mut self.recorder, line);
        }
        self.close_terminal();
        self.sampler.see_console(self.console.take_written());
        let sample = self.sampler.finish(&self.cgroups, boottime_ms());
        self.recorder.append(sample);
        // A launcher such as torchrun reports a killed worker with an ordinary exit code.
        let was_killed = !matches!(self.job.exit, Some(Exit::Code(0)));
        self.console.close(&mut self.recorder, was_killed);
        self.apply_rule_to_last_points();
        // Now: how long ago something was said counts, and a disk may take its time.
        let console = self.console.last_words();
        let mut explanations = Vec::from_iter(self.stopping.interrupted_write.take());
        explanations.extend(self.explain_files(&console));
        explanations.extend(
            self.fallback
                .take()
                .map(|instead| format!("{}{instead}", types::EnvironmentSpec::FALLBACK_EVIDENCE)),
        );
        // The evidence of a failure is kept for its cause.
        explanations.extend(
            self.stopping
                .killed_leftovers
                .take()
                .filter(|_| !was_killed),
        );
        let notices = self.console.notices.iter().filter(|_| !was_killed);
        explanations.extend(notices.map(ToString::to_string));
        let ran_ms = boottime_ms().saturating_sub(self.job.started_boottime_ms);
        if let Err(error) = self.recorder.finish() {
            self.fail_records(&error);
        }
        let mut ended = self.ended(&console, DurationMs(ran_ms));
        if !explanations.is_empty() {
            let evidence = [explanations, ended.cause.evidence.clone()].concat();
            ended.cause = ended.cause.with_evidence(evidence);
        }
        let tail = self.tail();
        self.subscribers.tell(&tail);
        let stored = self.directory.write_exit(&ended).map_err(HoldError::Exit);
        // A full disk may keep the end from being stored; a node that listens can still pass it on.
        self.subscribers.tell(&Notice::Ended(ended));
        self.remove_cgroups();
        self.sessions.finish();
        stored
    }

    /// Logs what the working tree shows about the job's end, and returns it as evidence.
    fn explain_files(&mut self, console: &[Said]) -> Vec<String> {
        // First, because the other explanation looks up paths itself.
        let missing = self.inputs.finish();
        let replaced = self.inputs.replacements();
        for line in missing.iter().chain(&replaced) {
            self.say(&format!("warning: {line}"));
        }
        let ignored = self.explain_ignored_file(console);
        if let Some(line) = &ignored {
            self.say(line);
        }
        Vec::from_iter(
            ignored
                .into_iter()
                .chain(self.inputs.summary())
                .chain(replaced),
        )
    }

    fn explain_ignored_file(&self, console: &[Said]) -> Option<String> {
        if matches!(self.job.exit, Some(Exit::Code(0))) || self.stopping.is_asked() {
            return None;
        }
        let bytes: Vec<u8> = console
            .iter()
            .flat_map(|said| &said.bytes)
            .copied()
            .collect();
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().collect();
        let mut variables = self.order.variables.iter();
        let search_path = variables.rfind(|(name, _)| name == "PYTHONPATH");
        ignored::explain(
            (&self.directory.work(), &self.order.working_directory),
            &lines,
            search_path.map_or("", |(_, path)| path),
        )
        .or_else(|| {
            let ran_ms = boottime_ms().saturating_sub(self.job.started_boottime_ms);
            // File times lag behind the clock by a tick.
            let start_ns = i128::from(wall_clock().0.saturating_sub(ran_ms + 10)) * 1_000_000;
            let is_silent = !text.contains("Traceback");
            is_silent
                .then(|| ignored::redirected_error(&self.directory.work(), start_ns))
                .flatten()
                .map(|line| self.console.hide(&line))
        })
    }

    fn ended(&self, console: &[Said], ran: DurationMs) -> Ended {
        let launch = read_launch_error(&self.directory).map(ending::launch_failure);
        let reason = self.stopping.reason_with_evidence();
        let stop = reason.map(|(reason, done)| (ending::kind_of(reason), done));
        let (gpu_milli, vram_bytes) = self.gpu_terms.amounts();
        let account = self.confinement.account.as_ref();
        let request = Request {
            cpu_milli: self.order.cpu_milli,
            memory_bytes: self.order.memory_bytes,
            gpu_milli,
            vram_bytes,
            gpu_microdollars_per_hour: self.order.gpu_microdollars_per_hour,
        };
        let cause = diagnose(&Facts {
            command: &self.order.command,
            user: account.map_or("", |account| account.name.as_str()),
            exit: self.job.exit.unwrap_or(Exit::Never),
            ran,
            launch: launch.as_ref(),
            failure: self.failure.as_ref(),
            stop: stop.as_ref().map(|(kind, done)| (kind, done.as_str())),
            memory: Memory {
                kills: self.cgroups.memory_kills(),
                machine_kills: ending::kills_since(self.machine_kills),
                limit_bytes: self.order.memory_bytes,
                peak_bytes: self.sampler.peak_memory_bytes,
            },
            refused_forks: self.cgroups.refused_forks(),
            max_processes: self.confinement.max_processes,
            disk: ending::disk(&self.directory),
            console,
            course: &self.sampler.course,
            losses: &self.console.losses,
            request,
        });
        Ended {
            cause,
            started_at: self.job.started_at,
            ended_at: wall_clock(),
            peak_memory_bytes: self.sampler.peak_memory_bytes,
            peak_vram_bytes: self.sampler.peak_vram_bytes,
            gpu_idle_percent: diagnosis::gpu_idle_percent(&self.sampler.course, &request),
            cpu_ms: self.sampler.cpu_ms,
            tree_kill_method: self.cgroups.kill_method().to_owned(),
            records: self.recorder.written().next_sequence,
        }
    }

    fn remove_cgroups(&self) {
        match self.cgroups.remove() {
            Ok(true) => {}
            Ok(false) => log("the attempt's cgroups stay busy and are left"),
            Err(error) => log(&format!("the attempt's cgroups stay: {error}")),
        }
    }
}
