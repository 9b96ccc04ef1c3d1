//! Notices a number that was taken for the batch, and has one value in all epochs. It may count models or repetitions instead.

use super::position::Counters;
use crate::curves::steps::Position;

#[derive(Debug, Default)]
pub(super) struct ConstantCounter {
    last: Option<Position>,
    /// It has changed within an epoch.
    counts_batches: bool,
    /// The first position that repeated that of the epoch before.
    repeated: Option<Position>,
}

impl ConstantCounter {
    /// For a line with results.
    pub(super) fn see(&mut self, counters: &Counters) {
        let own = counters.own;
        // Other warnings cover a counter without a total, and a finished one is no part of the step.
        if !counters.is_doubtful || own.total.is_none() || own.total == own.step {
            return;
        }
        let Some(last) = self
            .last
            .replace(own)
            .filter(|last| last.total == own.total)
        else {
            return;
        };
        self.counts_batches |= last.epoch == own.epoch && last.step != own.step;
        if last.epoch < own.epoch && last.step == own.step {
            self.repeated.get_or_insert(own);
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let repeated = self.repeated.filter(|_| !self.counts_batches)?;
        let (step, total) = repeated.step.zip(repeated.total)?;
        Some(format!(
            "{step}/{total} is the same in every epoch, but the steps count it as a batch, with {total} in each epoch; if it is none, use --metric-pattern"
        ))
    }
}
