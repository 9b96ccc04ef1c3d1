//! What a resumed attempt needs to know of earlier ones to give its points the steps that follow theirs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Form, Line, LineMetrics};
use crate::curves::steps::Epochs;
use crate::metric_pattern::MetricPattern;

/// How earlier attempts counted, which the lines after a resume do not show.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counting {
    epochs: Epochs,
    /// Lines for people had an epoch or a step. One without is then an evaluation before the first of those.
    has_counters: bool,
    /// The same for each metric in other lines.
    with_steps: BTreeSet<String>,
    /// For each metric, the step after its last.
    next_steps: BTreeMap<String, i64>,
}

impl Counting {
    /// Learns from the start of an attempt's log.
    pub fn read(&mut self, console: &str, patterns: Vec<MetricPattern>) {
        let mut metrics = LineMetrics::new(patterns, false);
        for line in console.lines() {
            metrics.read(Line::plain(
                line.trim_end().rsplit('\r').next().unwrap_or_default(),
            ));
        }
        let (of_text, of_dicts) = (
            metrics.text.steps.epochs_so_far(),
            metrics.steps.epochs_so_far(),
        );
        self.epochs = Epochs {
            base: of_text.base.or(of_dicts.base),
            length: of_text.length.or(of_dicts.length),
            run_total: of_text.run_total.or(of_dicts.run_total),
            unfinished: of_text.unfinished.or(of_dicts.unfinished),
        };
        self.has_counters |= metrics.text.has_counters();

        for (point, form) in metrics.take(u64::MAX) {
            match metrics.counts.get_mut(&point.tag) {
                _ if form == Form::Text => {}
                Some(count) if *count > 0 => *count -= 1,
                _ => drop(self.with_steps.insert(point.tag)),
            }
        }
    }

    /// Whether the last log that was read had epochs.
    #[must_use]
    pub const fn has_epochs(&self) -> bool {
        self.epochs.base.is_some()
    }

    /// Points of this metric that have no step follow `last_step`.
    pub fn follow(&mut self, name: String, last_step: i64) {
        self.next_steps.insert(name, last_step.saturating_add(1));
    }
}

impl LineMetrics {
    /// Counts on from where earlier attempts were.
    #[must_use]
    pub fn counting(mut self, mut earlier: Counting) -> Self {
        self.steps.count_as(earlier.epochs);
        self.text.steps.count_as(earlier.epochs);
        (self.text).count_from(earlier.next_steps.clone(), earlier.has_counters);
        (earlier.next_steps).retain(|name, _| !earlier.with_steps.contains(name));
        self.counts = earlier.next_steps;
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_that_resumes_after_one_epoch_follows_its_steps() {
        for (form, first, expected, warning) in [
            (
                "Epoch [E/10], Step [S/600], Loss: 0.5",
                &[100, 200][..],
                700,
                "",
            ),
            ("Epoch [E/10], Step [S/600], Loss: 0.5", &[100], 700, ""),
            (
                "iters: S, epoch: E | loss: 0.5\nEpoch: E, Steps: 250",
                &[100, 200],
                350,
                "",
            ),
            ("[E, S] loss: 0.5", &[100, 200], 300, "estimates"),
            ("epoch E step S loss 0.5", &[40, 80], 100, ""),
        ] {
            let line = |epoch: i64, step: i64| {
                let form = form.replace("Epoch", "epoch").replace("Step", "step");
                form.replace('E', &epoch.to_string())
                    .replace('S', &step.to_string())
                    + "\n"
            };
            let mut earlier = Counting::default();
            earlier.read(
                &String::from_iter(first.iter().map(|step| line(1, *step))),
                Vec::new(),
            );
            let mut metrics = LineMetrics::new(Vec::new(), true).counting(earlier);
            metrics.read_text(&line(2, 100));
            assert_eq!(metrics.take(u64::MAX)[0].0.step, expected, "{form}");
            let warnings = metrics.disorder().concat();
            assert!(
                warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
                "{form}: {warnings}"
            );
        }
    }

    #[test]
    fn a_resumed_attempt_that_cannot_add_the_earlier_epochs_says_so() {
        let mut earlier = Counting::default();
        earlier.read("epoch 1 step 10 loss 0.5", Vec::new());
        let mut metrics = LineMetrics::new(Vec::new(), true).counting(earlier);
        metrics.read_text("epoch 4 step 50 loss 0.5\nepoch 5 step 10 loss 0.5");
        assert!(
            metrics
                .disorder()
                .concat()
                .contains("count from that epoch")
        );
    }

    #[test]
    fn a_resumed_attempt_reads_a_total_as_the_first_did() {
        for (steps, expected) in [([1, 3, 6, 8], 8), ([1, 9, 1, 8], 26), ([0, 9, 0, 8], 28)] {
            let line = |epoch, at: usize| format!("epoch {epoch} step {}/9 loss 0.5\n", steps[at]);
            let mut earlier = Counting::default();
            earlier.read(&[line(1, 0), line(1, 1), line(2, 2)].concat(), Vec::new());
            let mut metrics = LineMetrics::new(Vec::new(), true).counting(earlier);
            metrics.read(Line::plain(&line(3, 3)));
            assert_eq!(metrics.take(u64::MAX)[0].0.step, expected);
        }
    }
}
