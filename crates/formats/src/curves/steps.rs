//! Turns the counters that a program prints into steps.

mod evaluations;
mod lengths;
mod resumed;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub(super) use self::evaluations::Phase;

/// Counters with different totals.
const MAX_COUNTERS: usize = 1_000;

/// The warning for [`Steps::is_inverted`].
pub(super) const INVERTED: &str = "the epochs start over within another counter, so the steps of their curves are out of order; log one `step` that counts through both";

/// The counters of a line or row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) epoch: Option<i64>,
    /// It may start over in each epoch.
    pub(super) step: Option<i64>,
    /// The 600 of `100/600`.
    pub(super) total: Option<i64>,
}

impl Position {
    pub(super) const fn within(outer: i64, inner: i64) -> Self {
        Self {
            epoch: Some(outer),
            step: Some(inner),
            total: None,
        }
    }
}

/// A counter that appears together with the epoch.
#[derive(Debug)]
struct InnerCounter {
    epoch: i64,
    first: i64,
    highest: i64,
    /// Between its last two values.
    stride: i64,
    /// The steps of earlier epochs.
    offset: i64,
    /// It kept its only value when this epoch began.
    stood_still: bool,
    /// It has gone on across epochs towards its total, so it starts over only with another run.
    spans_run: bool,
}

impl InnerCounter {
    const fn new(epoch: i64, step: i64, offset: i64) -> Self {
        Self {
            epoch,
            first: step,
            highest: step,
            stride: 1,
            offset,
            stood_still: false,
            spans_run: false,
        }
    }

    /// The steps of the epoch that has just ended, and whether that is an estimate.
    fn epoch_length(&self, total: Option<i64>, stated: Option<i64>) -> (i64, bool) {
        if let Some(total) = total {
            // From `0/9` to `9/9` there are ten, and a total may be too low.
            let printed = self.highest.saturating_add((self.first == 0).into());
            return (total.max(printed), false);
        }
        let gap = self.stride.max(self.first);
        let possible = self.highest..=self.highest.saturating_add(gap);
        // An epoch that counts from 0 ends before the next value would have come.
        let rest = if self.first == 0 { self.stride } else { 0 };
        match stated.filter(|length| possible.contains(length)) {
            Some(length) => (length, false),
            None => (
                self.highest.saturating_add(rest),
                gap > 1 || self.highest == 0,
            ),
        }
    }

    const fn advance(&mut self, step: i64) {
        if step > self.highest {
            (self.stride, self.highest) = (step.saturating_sub(self.highest), step);
        }
    }
}

/// What the start of a program's log shows of its epochs, and the lines after a resume do not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Epochs {
    /// The number of the first, 0 or 1.
    pub(super) base: Option<i64>,
    /// The steps of the first, if their counter starts over in each epoch and no total states them.
    pub(super) length: Option<i64>,
    /// The total of a counter that goes on across epochs.
    pub(super) run_total: Option<i64>,
    /// The last epoch, if no counter has started over yet.
    pub(super) unfinished: Option<resumed::LastEpoch>,
}

/// Steps that go on across epochs.
#[derive(Debug, Default)]
pub(super) struct Steps {
    /// By total.
    counters: BTreeMap<Option<i64>, InnerCounter>,
    /// By total, the counters that were printed before any epoch.
    early: BTreeMap<Option<i64>, InnerCounter>,
    /// The totals of those counters, if a line about their epoch came after them.
    preceding: BTreeSet<Option<i64>>,
    epochs: Epochs,
    /// The length of an epoch in an earlier attempt.
    earlier_length: Option<i64>,
    /// The last epoch of that attempt, until the first step of this one.
    earlier_epoch: Option<resumed::LastEpoch>,
    /// The epoch of the first step, if the steps of those before it are unknown.
    counted_from: Option<i64>,
    is_resumed: bool,
    /// A number that the program printed as the steps of an epoch.
    pub(super) stated_length: Option<i64>,
    /// The first length that was estimated from steps with gaps between them.
    estimate: Option<i64>,
    /// The first epoch that was printed, if that does not show whether they count from 0 or 1.
    late_start: Option<i64>,
    /// What earlier epochs added to a counter that then did not start over.
    excess: Option<i64>,
    /// The epochs started over, which showed only after the steps of the first.
    has_late_restart: bool,
    /// The epochs start over within the other counter, so the steps mean nothing.
    pub(super) is_inverted: bool,
    training: Option<evaluations::Training>,
    /// The epoch of the first line of training that has a step.
    first_trained: Option<i64>,
    /// The epoch of the latest line of training whose counter has a total.
    epoch_with_total: Option<i64>,
    of_evaluation: Option<Box<Self>>,
}

impl Steps {
    /// In `step 50/1000, epoch 5/100`, both counters show the same progress, so the steps do not start over in each epoch.
    pub(super) fn compare_progress(&mut self, at: Position, epochs: i64) {
        if let (Some(epoch), Some(step), Some(total)) = (at.epoch, at.step, at.total)
            && total.checked_rem(epochs) == Some(0)
            && (1..total).contains(&step)
        {
            let finished = (step - 1) / (total / epochs);
            let is_same = (0..=1).contains(&(epoch - finished));
            let run_total = &mut self.epochs.run_total;
            match self.counters.get(&at.total) {
                None => *run_total = run_total.or((is_same && finished > 0).then_some(total)),
                // The first line agreed by chance.
                Some(counter) if !is_same && !counter.spans_run => {
                    *run_total = run_total.filter(|known| *known != total);
                }
                Some(_) => {}
            }
        }
    }

    /// Notes that the first line with an epoch comes at its end, so that the steps so far are that epoch's.
    pub(super) fn end_first_epoch(&mut self, epoch: i64) {
        for (total, counter) in std::mem::take(&mut self.early) {
            self.preceding.insert(total);
            self.counters
                .insert(total, InnerCounter { epoch, ..counter });
        }
    }

    /// Undoes [`Self::end_first_epoch`]: those steps were of an earlier stage.
    pub(super) fn forget_preceding(&mut self) {
        for total in std::mem::take(&mut self.preceding) {
            self.counters.remove(&total);
        }
    }

    /// Whether the steps with this total are printed before the line of their epoch.
    pub(super) fn precedes_epoch(&self, total: Option<i64>) -> bool {
        self.preceding.contains(&total)
    }

    /// Whether any steps are printed before the line of their epoch.
    pub(super) fn has_preceding(&self) -> bool {
        !self.preceding.is_empty()
    }

    /// Steps that precede the line of their epoch, and have none after them, may be those of another model.
    pub(super) fn trailing_warning(&self, last_epoch: Option<i64>) -> Option<String> {
        let mut counters = self
            .preceding
            .iter()
            .flat_map(|total| self.counters.get(total));
        let last = counters.find(|last| Some(last.epoch) > last_epoch && last.offset > 0)?;
        Some(format!(
            "the steps after the last line of an epoch count as a further epoch, which follows step {}; if they are of another model, print its name beside them",
            last.offset
        ))
    }

    pub(super) fn estimate_warning(&self) -> Option<String> {
        if self.has_late_restart {
            let warning = "steps are printed before the line of their epoch, so the first epoch of each further training is at the end of the previous training's curve; print the epoch beside the step";
            return Some(warning.to_owned());
        }
        if let Some(excess) = self.excess {
            return Some(format!(
                "a counter did not start over with its epoch, so its curves' steps, which add {excess} for earlier epochs, may be wrong; a `global_step` or --metric-pattern gives exact ones"
            ));
        }
        let adding = self
            .counters
            .iter()
            .rfind(|(_, counter)| counter.offset > 0);
        if let Some((epoch, (total, _))) = self.counted_from.or(self.late_start).zip(adding) {
            let effect = match total.filter(|_| self.counted_from.is_none()) {
                Some(_) => {
                    "assume that epochs count from 0; if they count from 1, the steps are one epoch too high"
                }
                None => "count from that epoch; a `global_step` gives exact ones",
            };
            return Some(format!(
                "the first printed epoch is {epoch}, and the steps {effect}"
            ));
        }
        let length = self.estimate?;
        Some(format!(
            "the steps of later epochs are estimates, at {length} for each epoch; a total, as in `step 10/600`, or a `global_step` gives exact ones"
        ))
    }

    /// The steps before a counter that is first seen at this position.
    fn initial_offset(&mut self, epoch: i64, step: i64, total: Option<i64>) -> i64 {
        self.follow_earlier_epoch(epoch, step, total);
        let epochs_before = (epoch - self.epochs.base.unwrap_or(0)).max(0);
        let is_of_run = total.is_some() && total == self.epochs.run_total;
        let earlier = self
            .earlier_length
            .filter(|length| total.is_none_or(|total| total == length - 1));
        let length = earlier.or(total).filter(|_| !is_of_run).unwrap_or(0);
        let is_late = self.late_start.is_some() || self.is_resumed && epochs_before > 0;
        if is_late && length == 0 && self.counters.is_empty() {
            self.counted_from = Some(epoch);
        }
        epochs_before.saturating_mul(length)
    }

    /// The step of a line of training.
    pub(super) fn of(&mut self, at: Position) -> Option<i64> {
        if at.step.is_some() && self.first_trained.is_none() {
            self.first_trained = at.epoch;
            // An epoch 0 without steps is an evaluation before the training.
            let is_later = at.epoch > Some(0) && !self.is_resumed && self.preceding.is_empty();
            self.epochs.base.take_if(|base| *base == 0 && is_later);
        }
        self.count(at)
    }

    fn count(&mut self, Position { epoch, step, total }: Position) -> Option<i64> {
        if let Some(step) = step.filter(|_| epoch.is_none() && self.early.len() < MAX_COUNTERS) {
            let counter = self.early.entry(total);
            counter
                .or_insert(InnerCounter::new(0, step, 0))
                .advance(step);
        }
        if let Some(epoch) = epoch {
            if self.epochs.base.is_none() && epoch > 1 {
                self.late_start = Some(epoch);
            }
            self.epochs.base.get_or_insert(i64::from(epoch == 1));
        }
        let (Some(epoch), Some(step)) = (epoch, step) else {
            return step.or(epoch);
        };
        // A finished progress bar summarizes its epoch.
        if total == Some(step) && !self.counters.contains_key(&total) {
            return Some(epoch);
        }
        let offset = self.initial_offset(epoch, step, total);
        let is_of_run = total.is_some() && total == self.epochs.run_total;
        let start = || InnerCounter::new(epoch, step, offset);
        if self.counters.len() >= MAX_COUNTERS {
            self.counters.clear();
        }
        let counter = self.counters.entry(total).or_insert_with(start);
        if epoch < counter.epoch {
            self.is_inverted |= counter.stood_still && step > counter.highest;
            self.has_late_restart |= self.preceding.contains(&total) && !counter.spans_run;
            *counter = start();
        } else if epoch > counter.epoch {
            let has_started_over = step < counter.highest || step == counter.first;
            let (length, is_estimate) = counter.epoch_length(total, self.stated_length);
            let per_epoch = if has_started_over && !counter.spans_run {
                length
            } else {
                0
            };
            if has_started_over && is_estimate {
                self.estimate.get_or_insert(length);
            }
            if total != Some(length) && has_started_over {
                self.epochs.length.get_or_insert(per_epoch);
            }
            if total.is_some() && !has_started_over {
                match counter.offset {
                    0 => self.epochs.run_total = total,
                    offset => self.excess = self.excess.or(Some(offset)),
                }
            } else if is_of_run && !counter.spans_run {
                self.epochs.run_total = None;
            }
            let offset = counter
                .offset
                .saturating_add(per_epoch.saturating_mul(epoch - counter.epoch));
            let stood_still = step == counter.first && step == counter.highest;
            *counter = InnerCounter {
                offset,
                stood_still,
                spans_run: total.is_some() && offset == 0,
                ..start()
            };
        }
        counter.advance(step);
        Some(counter.offset.saturating_add(step))
    }
}

/// Whether `step` goes back into the first quarter of a curve. Two loops of a program may count from different numbers.
#[must_use]
pub const fn starts_over(first: i64, last: i64, step: i64) -> bool {
    step < last && step.saturating_sub(first) <= last.saturating_sub(first) / 4
}
