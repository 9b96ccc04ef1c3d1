//! Records the start of a Hydra trial after what the previous trial wrote to standard error.
//!
//! Two pipes do not keep the order of lines that alternate between them. But the previous trial's last lines are in their pipe by the
//! time that Hydra announces the next, which takes a while to start.

use formats::curves::hydra::trial_starts;
use types::ConsoleStream;

use super::{Console, say};
use crate::hold::recorder::Recorder;

impl Console {
    /// Takes output in which no secret is left. From the start of a trial on, it waits for [`Self::release_trial`].
    pub(super) fn take_or_hold(
        &mut self,
        stream: ConsoleStream,
        bytes: &[u8],
        recorder: &mut Recorder,
    ) {
        let start = (stream == ConsoleStream::Stdout).then(|| trial_starts(bytes).next());
        let (before, trial) = bytes.split_at(start.flatten().unwrap_or(bytes.len()));
        self.take(stream, before, recorder);
        self.held.extend_from_slice(trial);
    }

    pub(in crate::hold) fn holds_trial(&self) -> bool {
        !self.held.is_empty()
    }

    /// `has_errors`: standard error had output at the same time.
    pub(in crate::hold) fn release_trial(&mut self, has_errors: bool, recorder: &mut Recorder) {
        let held = std::mem::take(&mut self.held);
        if has_errors && trial_starts(&held).nth(1).is_some() && self.warned.insert("trials") {
            let line = "warning: a Hydra trial ended before its output was read, so results on stderr may be in the run of an earlier trial";
            say(recorder, line);
        }
        self.take(ConsoleStream::Stdout, &held, recorder);
    }
}
