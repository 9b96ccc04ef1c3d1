//! Notices results without a counter that precede the line of their epoch.
//!
//! Until the log ends, they cannot be told from an evaluation at the start and after each epoch.

use std::collections::BTreeMap;

use crate::events::Scalar;

#[derive(Debug, Default)]
pub(super) struct Order {
    epoch: Option<i64>,
    epochs_seen: usize,
    /// For each curve that began before any epoch, the epoch lines before its last point. One that skips an epoch is dropped.
    early: BTreeMap<String, usize>,
    /// The points of each curve that began before any epoch. An evaluation at the start would give one more than there are epochs.
    counts: BTreeMap<String, usize>,
    /// For each curve, the epoch lines before its first, second and last point.
    places: BTreeMap<String, [usize; 3]>,
    first_epoch: Option<i64>,
}

impl Order {
    /// `epoch` is the latest that was printed, and `points` are those of a line without a counter.
    pub(super) fn see(&mut self, epoch: Option<i64>, points: &[Scalar]) {
        if epoch != self.epoch {
            self.early.retain(|_, seen| *seen == self.epochs_seen);
            (self.epoch, self.epochs_seen) = (epoch, self.epochs_seen + 1);
        }
        self.first_epoch = self.first_epoch.or(epoch);
        for point in points {
            let [first, second, last] = self
                .places
                .entry(point.tag.clone())
                .or_insert([self.epochs_seen; 3]);
            if second == first {
                *second = self.epochs_seen;
            }
            *last = self.epochs_seen;
            if epoch.is_none() || self.counts.contains_key(&point.tag) {
                *self.counts.entry(point.tag.clone()).or_default() += 1;
            }
            if epoch.is_none() || self.early.contains_key(&point.tag) {
                self.early.insert(point.tag.clone(), self.epochs_seen);
            }
        }
    }

    /// An evaluation after the lines of epochs 4, 9 and 14 is probably that of epochs 5, 10 and 15.
    pub(super) fn periodic_warning(&self) -> Option<String> {
        let leading = self.places.iter().filter(|(_, [first, second, last])| {
            // After epochs 0, 2 and 4, it is in its place.
            let is_even = *first == 1 && self.first_epoch == Some(0);
            // There may be a final evaluation.
            let is_regular = (last + 1) % (first + 1) == 0;
            *first > 0
                && *second == 2 * first + 1
                && !is_even
                && is_regular == (*last < self.epochs_seen)
        });
        let names = Vec::from_iter(leading.map(|(name, _)| name.as_str())).join(", ");
        (!names.is_empty()).then(|| {
            format!("the values of {names:.400} seem to come before the line of their epoch; if so, their steps are one too low: print the epoch first, or in the same line")
        })
    }

    pub(super) fn warning(&self) -> Option<String> {
        let leading = self.counts.iter().filter(|(name, count)| {
            let seen = self.early.get(*name);
            seen.is_some_and(|seen| (1..self.epochs_seen).contains(seen))
                || **count > 2 && **count == self.epochs_seen
        });
        let names = Vec::from_iter(leading.map(|(name, _)| name.as_str())).join(", ");
        (!names.is_empty()).then(|| {
            format!("the values of {names:.400} come before the line of their epoch, so their steps are up to one epoch too low; print the epoch first, or in the same line")
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::text::TextCurves;

    #[test]
    fn only_a_periodic_evaluation_before_its_epoch_gets_a_warning() {
        for (first, period, is_before) in [
            (1, 2, true),
            (1, 5, true),
            (1, 2, false),
            (1, 5, false),
            (0, 2, false),
            (0, 5, false),
        ] {
            let mut curves = TextCurves::new(false);
            for epoch in first..=16 {
                let evaluation = if epoch % period == 0 {
                    "valid recall 0.5"
                } else {
                    ""
                };
                let mut lines = [&format!("epoch {epoch} loss 0.5"), evaluation];
                lines.rotate_left(is_before.into());
                for line in lines {
                    curves.read(line);
                }
            }
            assert_eq!(
                curves.warnings().count(),
                usize::from(is_before),
                "{first} {period}"
            );
        }
    }
}
