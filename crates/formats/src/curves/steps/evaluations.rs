//! Keeps the batches of an evaluation from changing the length of an epoch of training.

use super::{Position, Steps};

/// What a line or row reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::curves) enum Phase {
    Training,
    Evaluation,
    /// An evaluation whose counter is its number of batches.
    WholeEvaluation,
}

/// The latest position of training.
#[derive(Clone, Copy, Debug)]
pub(super) struct Training {
    epoch: i64,
    counter: i64,
    /// From the counter before it in this epoch.
    stride: Option<i64>,
    step: i64,
}

impl Training {
    /// Training may have gone on for up to one stride since it was reported.
    fn may_have_reached(self, counter: i64) -> bool {
        (0..=self.stride.unwrap_or(i64::MAX)).contains(&counter.saturating_sub(self.counter))
    }
}

impl Steps {
    /// As [`Self::of`], but an evaluation whose counter is not that of training has its own count. With a total it has one anyway.
    pub(in crate::curves) fn of_phase(&mut self, at: Position, phase: Phase) -> Option<i64> {
        if phase == Phase::Training {
            self.follow_previous_epoch(at);
        }
        let Some((epoch, counter)) = at.epoch.zip(at.step).filter(|_| at.total.is_none()) else {
            return match phase {
                Phase::Training => self.of(at),
                Phase::Evaluation | Phase::WholeEvaluation => self.count(at),
            };
        };
        let last = self.training.filter(|last| last.epoch == epoch);
        if phase == Phase::Training {
            let step = self.of(at)?;
            let stride = last.and_then(|last| match counter.saturating_sub(last.counter) {
                0 => last.stride,
                stride => Some(stride).filter(|stride| *stride > 0),
            });
            self.training = Some(Training {
                epoch,
                counter,
                stride,
                step,
            });
            return Some(step);
        }

        // Its batches may outnumber those of training, and so pass through that range.
        let own = self
            .of_evaluation
            .as_ref()
            .and_then(|own| own.counters.get(&None));
        let goes_on = own.is_some_and(|own| {
            own.epoch == epoch && counter.saturating_sub(own.highest) <= own.stride
        });
        let is_apart = |last: &Training| goes_on || !last.may_have_reached(counter);
        match last.filter(is_apart) {
            Some(last) if phase == Phase::WholeEvaluation => Some(last.step),
            Some(_) => self.of_evaluation.get_or_insert_default().of(at),
            None => self.count(at),
        }
    }
}
