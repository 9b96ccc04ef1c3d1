//! Notices results without a counter that precede the line of their epoch.
//!
//! Until the log ends, they cannot be told from an evaluation at the start and after each epoch.

use std::collections::BTreeMap;

use crate::curves::names::listed;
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
    /// The line of the last epoch had results, and so is no heading.
    pub(super) has_results: bool,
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
            let is_periodic =
                *second == 2 * first + 1 && !is_even && is_regular == (*last < self.epochs_seen);
            // A first line such as `Starting from epoch 0` precedes even the first evaluation.
            let lacks_last = (*first, *second) == (1, 2)
                && self.first_epoch == Some(0)
                && *last > 2
                && last + 1 == self.epochs_seen
                && self.has_results;
            *first > 0 && is_periodic || lacks_last || first == last && self.fits_next_epoch(*first)
        });
        let names = listed(leading.map(|(name, _)| name.as_str()));
        (!names.is_empty()).then(|| {
            format!("the values of {names} seem to come before the line of their epoch or step; if so, they have that of the line before: print the counter first, or in the same line")
        })
    }

    /// For a curve of every epoch that starts and ends one epoch after another curve, as if the next epoch were announced early.
    pub(super) fn lag_warning(&self) -> Option<String> {
        let has_earlier = |[first, second, last]: [usize; 3]| {
            let is_earlier = |other: &[usize; 3]| other.map(|at| at + 1) == [first, second, last];
            first > 1 && second == first + 1 && self.places.values().any(is_earlier)
        };
        let (name, _) = self.places.iter().find(|(_, at)| has_earlier(**at))?;
        Some(format!(
            "{name} starts and ends one epoch after other curves, so its steps may be one too high; print the epoch in the same line"
        ))
    }

    /// Whether the only evaluation, which follows this many epochs, is directly above the last epoch or a round one.
    fn fits_next_epoch(&self, epochs: usize) -> bool {
        const ROUND: usize = 5;
        let next = epochs + 1;
        self.first_epoch == Some(1)
            && (3..self.epochs_seen).contains(&epochs)
            && !epochs.is_multiple_of(ROUND)
            && (next == self.epochs_seen || next.is_multiple_of(ROUND))
    }

    pub(super) fn warning(&self) -> Option<String> {
        let leading = self.counts.iter().filter(|(name, count)| {
            let seen = self.early.get(*name);
            seen.is_some_and(|seen| (1..self.epochs_seen).contains(seen))
                || **count > 2 && **count == self.epochs_seen
        });
        let names = listed(leading.map(|(name, _)| name.as_str()));
        (!names.is_empty()).then(|| {
            format!("the values of {names} come before the line of their epoch, so their steps are up to one epoch too low; print the epoch first, or in the same line")
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::text::TextCurves;

    #[test]
    fn a_single_evaluation_gets_a_warning_if_it_fits_the_next_epoch() {
        for (epochs, after, is_warned) in [
            (1..=8, 7, true),
            (1..=16, 9, true),
            (1..=8, 8, false),
            (1..=3, 2, false),
            (1..=11, 10, false),
            (1..=16, 6, false),
            (0..=16, 9, false),
        ] {
            let mut curves = TextCurves::new(false);
            for epoch in epochs.clone() {
                curves.read(&format!("epoch {epoch} loss 0.5"));
                curves.read(if epoch == after { "val acc 0.5" } else { "" });
            }
            let count = curves.warnings().count();
            assert_eq!(count, usize::from(is_warned), "{epochs:?} {after}");
        }
    }

    #[test]
    fn results_above_their_counter_get_a_warning_after_a_first_epoch_and_among_steps() {
        let lines = |line: fn(i64) -> String| String::from_iter((1..=6).map(line));
        let by_epoch = lines(|at| format!("test acc 0.5\nepoch {at} loss 0.5\n"));
        let by_step = lines(|at| {
            let evaluation = if at % 3 == 0 { "val loss 0.5" } else { "" };
            format!("{evaluation}\nstep {at}00 train loss 0.5\n")
        });
        for (text, count) in [
            (format!("Starting from epoch 0\n{by_epoch}"), 1),
            (format!("epoch 0 loss 0.5\n{by_epoch}test acc 0.5"), 0),
            (by_step, 1),
        ] {
            let mut curves = TextCurves::new(false);
            text.lines().for_each(|line| drop(curves.read(line)));
            assert_eq!(curves.warnings().count(), count, "{text}");
        }
    }

    #[test]
    fn an_evaluation_below_the_announcement_of_the_next_epoch_gets_a_warning() {
        let mut curves = TextCurves::new(false);
        curves.read("Epoch 1");
        for next in 2..5 {
            for line in [
                "train loss 0.5",
                &format!("Preparing epoch {next}"),
                "val loss 0.5",
            ] {
                curves.read(line);
            }
        }
        let warnings = Vec::from_iter(curves.warnings());
        assert!(
            matches!(&warnings[..], [only] if only.starts_with("val_loss starts")),
            "{warnings:?}"
        );
    }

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
