//! Joins epochs of different lengths, whose counters have different totals.

use super::{InnerCounter, MAX_COUNTERS, Position, Steps};

impl Steps {
    /// If training starts an epoch with a total that the previous epoch did not have, it continues the counter with the nearest total.
    pub(super) fn follow_previous_epoch(&mut self, at: Position) {
        let (Some(epoch), Some(step), Some(total)) = (at.epoch, at.step, at.total) else {
            return;
        };
        let previous = self.epoch_with_total.replace(epoch);
        let Some(previous) = previous.filter(|previous| *previous < epoch) else {
            return;
        };
        let counters = (self.counters.iter()).filter(|(_, counter)| counter.epoch == previous);
        let nearest = counters
            .filter_map(|(length, counter)| Some(((*length)?, counter)))
            .min_by_key(|(length, _)| length.abs_diff(total));
        // A finished progress bar summarizes its epoch.
        let Some((length, counter)) =
            nearest.filter(|(length, _)| *length != total && step != total)
        else {
            return;
        };
        let has_started_over = step < counter.highest || step == counter.first;
        let per_epoch = if has_started_over { length } else { 0 };
        let offset = (counter.offset).saturating_add(per_epoch.saturating_mul(epoch - previous));
        if self.counters.len() + 1 >= MAX_COUNTERS {
            self.counters.retain(|_, counter| counter.epoch == previous);
        }
        self.counters
            .insert(at.total, InnerCounter::new(epoch, step, offset));
    }
}
