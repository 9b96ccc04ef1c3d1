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
}

impl Order {
    /// `epoch` is the latest that was printed, and `points` are those of a line without a counter.
    pub(super) fn see(&mut self, epoch: Option<i64>, points: &[Scalar]) {
        if epoch != self.epoch {
            self.early.retain(|_, seen| *seen == self.epochs_seen);
            (self.epoch, self.epochs_seen) = (epoch, self.epochs_seen + 1);
        }
        for point in points {
            if epoch.is_none() || self.counts.contains_key(&point.tag) {
                *self.counts.entry(point.tag.clone()).or_default() += 1;
            }
            if epoch.is_none() || self.early.contains_key(&point.tag) {
                self.early.insert(point.tag.clone(), self.epochs_seen);
            }
        }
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
