//! Recognizes the results that a program repeats below a line such as `Best epoch: 5`.

use std::collections::HashSet;

/// Bounds the memory. Later results are not recognized.
const MAX_VALUES: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct Best {
    /// The earlier epoch that the last line with a counter called the best.
    pub(super) epoch: Option<i64>,
    /// The epoch and the bits of each value.
    seen: HashSet<(i64, u64)>,
}

impl Best {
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
        if best.is_none() && self.seen.len() < MAX_VALUES {
            self.seen.extend(at(epoch?));
        }
        best
    }
}
