//! What the lines had that their curves lack.

use super::patterns::COUNTED_REDRAWS;
use super::{Form, LineMetrics};
use crate::curves::names::{self, listed};
use crate::curves::steps::INVERTED;
use crate::metric_pattern::MetricPattern;

const COUNTED_DICTS: &str = "some printed dicts have no step, so the points of each name are numbered from 0, unless a log file such as trainer_state.json has their steps";
const SEVERAL_TRIALS: &str = "this job's own curves are of several Hydra trials; compare the trials in its child runs, which `muster ls --all` lists";

impl LineMetrics {
    /// Whether lines for people had more curves than are kept.
    #[must_use]
    pub const fn is_full(&self) -> bool {
        self.text.is_full()
    }

    /// The new warnings about numbers that look like results and are in no curve.
    pub fn take_warnings(&mut self) -> Vec<String> {
        self.take_due_warnings(u64::MAX)
    }

    /// The same, without those that still wait for [`Self::see_logged`].
    pub fn take_due_warnings(&mut self, now_ms: u64) -> Vec<String> {
        let unread = &mut self.text.unread;
        [
            unread.pending.take(now_ms),
            std::mem::take(&mut unread.warnings),
        ]
        .concat()
    }

    /// Notes a point from another source than the console, which the program may print too.
    pub fn see_logged(&mut self, name: &str, value: f64) {
        self.text.unread.pending.see_logged(name, value);
    }

    /// Warnings if some points are not in the order in which they were printed, or belong to different curves.
    #[must_use]
    pub fn disorder(&self) -> Vec<String> {
        let warnings = self.disorder_in_one_run();
        // The child runs repeat those that still hold for a single trial.
        if self.trial_count > 1 && !warnings.is_empty() {
            return vec![SEVERAL_TRIALS.to_owned()];
        }
        warnings
    }

    fn disorder_in_one_run(&self) -> Vec<String> {
        if self.steps.is_inverted || self.text.steps.is_inverted {
            return vec![INVERTED.to_owned()];
        }
        let is_shown = |(name, form): &(&String, &Form)| {
            **form != Form::Text || !self.text.unread.pending.has_curve(name)
        };
        let mixed = self.mixtures.mixed.iter().filter(is_shown);
        let names = listed(mixed.map(|(name, _)| name.as_str()));
        let mixed = (!names.is_empty()).then(|| {
            format!("one step has several values of {names}; if they are of different splits or groups, give them different names")
        });
        let is_counted = self.has_only_patterns
            && !self.has_counted_redraws
            && !self.patterns.iter().all(MetricPattern::has_step)
            && self.counts.values().any(|count| *count > 1);
        let counted = is_counted.then(|| {
            "--metric-pattern has no `step` group, so its points are numbered from 0".to_owned()
        });
        // A running job gets this warning where its points are recorded.
        let restarted = self
            .mixtures
            .restarted
            .as_ref()
            .filter(|_| self.has_only_patterns);
        let restarted = restarted.map(|name| {
            format!("the steps of {name} go back, so several trainings may share its curve")
        });
        let estimate = self
            .steps
            .estimate_warning()
            .or(self.text.steps.estimate_warning());
        Vec::from_iter(
            mixed
                .or_else(|| Some(self.labels.warning.clone()? + ", or use --metric-pattern"))
                .into_iter()
                .chain(self.text.warnings())
                .chain(self.by_epoch.warnings())
                .chain(self.trainer_runs.warning())
                .chain(estimate)
                .chain(self.overwritten.warning())
                .chain(self.stacked.warning())
                .chain(counted)
                .chain(self.has_counted_dicts.then(|| COUNTED_DICTS.to_owned()))
                .chain(restarted)
                .chain(self.replaced.warning())
                .chain(self.has_counted_redraws.then(|| COUNTED_REDRAWS.to_owned())),
        )
    }

    /// The results that overwritten lines had.
    #[must_use]
    pub fn overwritten(&self) -> &[String] {
        &self.overwritten.names
    }

    /// How many epochs or steps were shown only in overwritten lines, at least.
    #[must_use]
    pub const fn overwritten_points(&self) -> usize {
        self.overwritten.lost_points
    }

    /// The results in Lightning's progress bar, which give no points.
    #[must_use]
    pub fn shown_by_lightning(&self) -> Vec<&str> {
        self.lightning.names.iter().map(String::as_str).collect()
    }

    /// A row of the first series that has only numbers.
    #[must_use]
    pub fn unnamed(&self) -> Option<&str> {
        self.unnamed.example.as_deref()
    }

    /// The same, if such rows alternate with results.
    #[must_use]
    pub fn unnamed_among_results(&self) -> Option<&str> {
        self.unnamed.among_results.as_deref()
    }

    pub(super) fn see_fractional_step(&mut self, step: Option<f64>) {
        if let Some(step) = step {
            self.unparsed.get_or_insert_with(|| {
                format!(
                    "steps are whole numbers, so step {step} is recorded as {}",
                    step.trunc()
                )
            });
        }
    }

    /// A warning about the first number that was not read as it was printed.
    #[must_use]
    pub fn unparsed(&self) -> Option<&str> {
        self.unparsed.as_deref()
    }

    /// The results that had a number in every line, until the latest ones.
    #[must_use]
    pub fn ended(&self) -> Vec<&str> {
        let is_result = |name: &&str| names::is_result(&name.to_ascii_lowercase());
        self.gaps.ended().filter(is_result).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Line, LineMetrics};

    #[test]
    fn steps_that_may_not_be_the_programs_get_a_warning() {
        for (form, expected) in [
            (
                "iter 0 loss 0.N\nepoch 1 acc 0.N\niter 0 loss 0.N\nepoch 2 acc 0.N",
                "previous training's curve",
            ),
            (
                "iter 1 loss 0.N\nepoch N acc 0.N\niter 1 loss 0.N5",
                "after the last line of an epoch",
            ),
            ("epoch 3 step N/9 loss 0.N", "count from 0"),
            (
                "epoch [1N/100] step [70/600] loss 0.N\nepoch [1N/100] step [500/600] loss 0.N",
                "count from that epoch; a `global_step` gives exact ones",
            ),
            ("[N, 0] loss: 0.N", "are estimates"),
            ("{'loss': 0.N, 'epoch': 0.N}", "numbered from 0"),
            (
                "[HYDRA] \t#N : a=N\nepoch 1 loss 0.N\nepoch 2 loss 0.N",
                "child runs",
            ),
            ("pass N0\nloss 0.N", "numbered from 0"),
            (
                "epoch N0 step N00/900 loss 0.N",
                "add 9000 for earlier epochs",
            ),
            (
                "epoch 1N step 1 loss 0.N\nepoch 1N step 2 loss 0.N",
                "count from that epoch",
            ),
            (
                "epoch 1N loss 0.N\nBest epoch: 11\ntest acc 0.9N",
                "about epoch 11 are at the last epoch, 13",
            ),
            ("epoch N loss 0.N\n{'testN_loss': 0.5}", "numbered from 0"),
            (
                "epoch N test (ema): acc 0.N1 | test: acc 0.N2",
                "test_acc has the first value and 2/test_acc a later one",
            ),
            ("f1 0.N\nepoch N loss 0.N", "before the line of their epoch"),
            ("epoch N1 MAE: 1.N m\nepoch N2 MAE: 9N cm", "in m and in cm"),
        ] {
            let mut metrics = LineMetrics::default();
            for text in ["1", "2", "3"]
                .map(|count| form.replace('N', count))
                .join("\n")
                .lines()
            {
                metrics.read(Line::plain(text));
            }
            metrics.take(u64::MAX);
            let warnings = metrics.disorder();
            assert!(
                matches!(&warnings[..], [.., last] if last.contains(expected)),
                "{warnings:?}"
            );
        }
    }

    #[test]
    fn the_epoch_of_a_loaded_model_gets_a_warning_if_it_may_count_from_another_start() {
        for (first, is_doubtful) in [(1, true), (0, false)] {
            let mut metrics = LineMetrics::default();
            for epoch in first..5 {
                metrics.read_text(&format!("Epoch: {epoch:04} loss_val: 1.{epoch}"));
            }
            metrics.read_text("Loading 3th epoch\nTest set results: loss= 1.9411");
            metrics.take(u64::MAX);
            let warnings = metrics.disorder().concat();
            assert_eq!(
                warnings.contains("got epoch 3 from a line about a loaded model"),
                is_doubtful,
                "{warnings}"
            );
        }
    }
}
