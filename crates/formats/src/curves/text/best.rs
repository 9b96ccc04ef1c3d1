//! Recognizes the results that a program repeats below a line such as `Best epoch: 5`.

use std::collections::HashSet;

/// Bounds the memory. Later results are not recognized.
const MAX_VALUES: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct Best {
    /// The earlier epoch that the last line with a counter called the best.
    epoch: Option<i64>,
    /// The epoch that new results below that line were given.
    assumed: Option<i64>,
    /// The epoch and the bits of each value.
    seen: HashSet<(i64, u64)>,
}

impl Best {
    pub(super) const fn set(&mut self, epoch: Option<i64>) {
        (self.epoch, self.assumed) = (epoch, None);
    }

    /// A final test may be of the best model or of the last.
    pub(super) fn warning(&self) -> Option<String> {
        let (best, last) = self.epoch.zip(self.assumed)?;
        Some(format!(
            "the results below the best epoch, {best}, are at the last, {last}; print the epoch beside them if they are of the best model"
        ))
    }

    /// The best epoch, if a line without a counter repeats its values.
    pub(super) fn repeated_by(
        &mut self,
        values: &[(String, f64)],
        epoch: Option<i64>,
    ) -> Option<i64> {
        let at = |epoch: i64| {
            values
                .iter()
                .map(move |(_, value)| (epoch, value.to_bits()))
        };
        // Results may precede the line of their epoch.
        let is_known = |epoch| at(epoch).all(|value| self.seen.contains(&value));
        let best = self
            .epoch
            .filter(|best| is_known(*best) || is_known(best - 1));
        self.assumed = self.assumed.or(epoch.filter(|_| best.is_none()));
        if best.is_none() && self.seen.len() < MAX_VALUES {
            self.seen.extend(at(epoch?));
        }
        best
    }
}
