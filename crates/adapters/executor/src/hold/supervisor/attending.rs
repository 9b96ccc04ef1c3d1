//! Those inside the attempt and at its terminal: told when it is over, and missed when nobody is there.

use rustix::process::Signal;
use types::DurationMs;

use super::Supervisor;
use crate::attempt::protocol::StopReason;
use crate::hold::HoldError;
use crate::hold::console::say;
use crate::hold::job::ending_code;

/// Who ended it, for its cause.
const LEFT: &str = "its terminal, which is unattended";

impl Supervisor {
    pub(super) fn attend(&mut self, now_ms: u64) -> Result<(), HoldError> {
        if self.job.exit.is_some() {
            self.sessions.end();
            return Ok(());
        }
        match self.left_alone_at_ms() {
            Some(at_ms) if now_ms >= at_ms => self.hang_up(now_ms),
            Some(_) | None => Ok(()),
        }
    }

    /// When it is ended because nobody is at its terminal.
    pub(super) fn left_alone_at_ms(&self) -> Option<u64> {
        let ends_by_itself = self.job.exit.is_some() || self.stopping.is_asked();
        let screen = self.job.screen.as_ref().filter(|_| !ends_by_itself);
        screen.and_then(|screen| screen.ends_at_ms())
    }

    /// What a terminal does that is closed: SIGHUP; then the rest of an ordinary stop.
    fn hang_up(&mut self, now_ms: u64) -> Result<(), HoldError> {
        let grace_ms = self.order.stop_grace_ms;
        let told = self.signal_tree(Signal::HUP)?;
        let grace = DurationMs(grace_ms);
        let line = format!(
            "its terminal is unattended: SIGHUP to {told} processes, then SIGTERM, SIGKILL after {grace}"
        );
        say(&mut self.recorder, &line);
        let reason = StopReason::Requested {
            by: LEFT.to_owned(),
        };
        self.stopping.begin((reason, line), grace_ms, now_ms);
        Ok(())
    }

    /// Who is at its terminal hears how it ended.
    pub(super) fn close_terminal(&self) {
        if let Some(screen) = &self.job.screen {
            screen.close(self.job.exit.map_or(-1, ending_code));
        }
    }
}
