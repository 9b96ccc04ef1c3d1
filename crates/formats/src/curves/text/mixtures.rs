//! Finds curves that get a value from each of several lines at every step, such as those of `site 1` and `site 2`.

use std::collections::{BTreeSet, HashMap};

/// More lines at one step are its batches.
const MAX_LABELS: usize = 8;

#[derive(Debug, Default)]
struct Labels {
    step: i64,
    current: BTreeSet<String>,
    previous: BTreeSet<String>,
}

impl Labels {
    /// Text that differs by chance, such as a duration, does not come back at the next step.
    fn are_repeated(&self) -> bool {
        (2..=MAX_LABELS).contains(&self.current.len()) && self.current == self.previous
    }
}

#[derive(Debug, Default)]
pub(super) struct Mixtures {
    by_curve: HashMap<String, Labels>,
    pub(super) first: Option<String>,
}

impl Mixtures {
    pub(super) fn see(&mut self, curve: &str, step: i64, label: &str) {
        if self.first.is_some() {
            return;
        }
        let labels = self.by_curve.entry(curve.to_owned()).or_default();
        if labels.step != step {
            labels.step = step;
            labels.previous = std::mem::take(&mut labels.current);
        }
        if labels.current.len() <= MAX_LABELS {
            labels.current.insert(label.to_owned());
        }
        self.first = labels.are_repeated().then(|| curve.to_owned());
    }
}
