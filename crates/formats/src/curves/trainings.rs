//! Signs that a program has begun another training, although its steps have not gone back.

use std::collections::BTreeMap;

use super::trainer::{Values, epoch_of};
use crate::events::Scalar;

/// More names are a mistake.
const MAX_CURVES: usize = 2_000;
const REMEDY: &str = "if the later points are of another training, print its name beside them, or run it as its own job";

/// Numbers the trainings of the Hugging Face Trainer, each of which ends with a summary.
#[derive(Debug, Default)]
pub(super) struct TrainerRuns {
    /// The last epoch of the training that has just ended, in hundredths.
    ended: Option<u32>,
    earlier: usize,
    /// A training started beyond the last epoch of the one before it.
    has_continued: bool,
}

impl TrainerRuns {
    /// Gives the values of a later training names such as `loss/2`.
    pub(super) fn named(&mut self, mut values: Values) -> Values {
        let has = |wanted| values.iter().any(|(name, _)| name == wanted);
        let (epoch, is_summary) = (epoch_of(&values), has("train_runtime"));
        if let Some((epoch, ended)) = epoch.zip(self.ended) {
            // An evaluation of the finished model has its last epoch, and a resumed training a later one.
            let is_new = epoch < ended || epoch == ended && (has("loss") || is_summary);
            self.earlier += usize::from(is_new);
            self.has_continued |= epoch > ended;
            self.ended.take_if(|_| is_new || epoch > ended);
        }
        self.ended = epoch.filter(|_| is_summary).or(self.ended);
        for (name, _) in values.iter_mut().filter(|_| self.earlier > 0) {
            *name = format!("{name}/{}", self.earlier + 1);
        }
        values
    }

    pub(super) fn warning(&self) -> Option<String> {
        let count = self.earlier + 1;
        let numbered = (count > 1).then(|| {
            format!("the Trainer ran {count} trainings, so the curves of the later ones have names such as train_loss/{count}")
        });
        let continued = self.has_continued.then(|| {
            "the Trainer logged a later epoch after its training ended, so it counts as resumed; run any other training as its own job".to_owned()
        });
        numbered
            .into_iter()
            .chain(continued)
            .reduce(|first, second| format!("{first}; {second}"))
    }
}

/// The steps of a curve so far.
#[derive(Clone, Copy, Debug)]
enum Spacing {
    /// All multiples of `interval` up to `last`.
    Even {
        interval: i64,
        last: i64,
    },
    /// After such steps came this one, which may be the first of a longer interval.
    Jumped {
        interval: i64,
        to: i64,
    },
    Other,
}

/// Finds steps such as 2, 4, 10, 20, and epochs such as 4/4, 10/40.
#[derive(Debug, Default)]
pub(super) struct Jumps {
    spacings: BTreeMap<String, Spacing>,
    /// The last epoch that had a total, and that total.
    epoch: Option<(i64, i64)>,
    pub(super) warning: Option<String>,
}

impl Jumps {
    pub(super) fn see(&mut self, Scalar { tag, step, .. }: &Scalar) {
        let Some(spacing) = self.spacings.get_mut(tag) else {
            // Many programs print every step at first, and fewer later.
            let (interval, last) = (*step, *step);
            let first = (interval > 1).then_some(Spacing::Even { interval, last });
            if self.spacings.len() < MAX_CURVES {
                (self.spacings).insert(tag.clone(), first.unwrap_or(Spacing::Other));
            }
            return;
        };
        *spacing = match *spacing {
            Spacing::Even { interval, last } if step.checked_sub(interval) == Some(last) => {
                let last = *step;
                Spacing::Even { interval, last }
            }
            // Steps that double are on a logarithmic scale.
            Spacing::Even { interval, last }
                if interval < last && last < *step && *step != last.saturating_mul(2) =>
            {
                let to = *step;
                Spacing::Jumped { interval, to }
            }
            Spacing::Jumped { interval, to } if to.checked_mul(2) == Some(*step) => {
                self.warning.get_or_insert_with(|| {
                    format!("{tag} is printed every {interval} steps, and from step {to} on every {to}; {REMEDY}")
                });
                Spacing::Other
            }
            _ => Spacing::Other,
        };
    }

    pub(super) fn see_epoch(&mut self, epoch: i64, total: i64) {
        if let Some((last, last_total)) = self.epoch.replace((epoch, total))
            && total != last_total
            && epoch > last_total.max(last).saturating_add(1)
        {
            self.warning.get_or_insert_with(|| {
                format!("epoch {epoch}/{total} follows {last}/{last_total}; {REMEDY}")
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::LineMetrics;

    /// The names and steps of the losses, and the warnings.
    fn read(text: &str) -> (String, String) {
        let mut metrics = LineMetrics::default();
        metrics.read_text(text);
        let points = metrics.take(u64::MAX).into_iter().map(|(point, _)| point);
        let losses = points.filter(|point| point.tag.contains("loss"));
        let losses = Vec::from_iter(losses.map(|point| format!("{}@{}", point.tag, point.step)));
        (losses.join(" "), metrics.disorder().concat())
    }

    fn logged(step: i64, fields: &str, epoch: f64) -> String {
        let bar = format!(" 33%|###   | {step}/99 [00:01<00:02, 3it/s]");
        format!("{:40}\n{{{fields}, 'epoch': '{epoch}'}}\n{bar}\n", "")
    }

    #[test]
    fn a_later_training_of_the_trainer_has_its_own_curves() {
        let first = logged(8, "'loss': '2.0'", 2.0)
            + &logged(8, "'train_runtime': '0.1', 'train_loss': '2.5'", 2.0);
        let evaluation = "'eval_loss': '0.5', 'eval_runtime': '0.1'";
        for (step, fields, epoch, expected) in [
            (10, "'loss': '7.0'", 1.0, "loss/2@10"),
            (8, "'loss': '7.0'", 2.0, "loss/2@8"),
            (4, evaluation, 1.0, "eval_loss/2@4"),
            (8, evaluation, 2.0, "eval_loss@8"),
            (12, "'loss': '1.0'", 3.0, "loss@12"),
        ] {
            let (points, warnings) = read(&(first.clone() + &logged(step, fields, epoch)));
            assert_eq!(points, format!("loss@8 train_loss@8 {expected}"));
            assert_eq!(warnings.contains("2 trainings"), expected.contains("/2"));
            assert_eq!(warnings.contains("counts as resumed"), step == 12);
        }
    }

    #[test]
    fn an_evaluation_that_is_printed_as_a_test_is_no_validation() {
        let fields = "'eval_loss': 0.5, 'eval_runtime': 0.1";
        let test = format!("Test set results: {{{fields}, 'epoch': 2.0}}");
        let (points, _) = read(&(logged(8, fields, 2.0) + &test));
        assert_eq!(points, "eval_loss@8 test/eval_loss@8");
    }

    #[test]
    fn counters_that_jump_as_those_of_another_training_do_get_a_warning() {
        for (counters, is_warned) in [
            ("2 4 10 20", true),
            ("50 100 600 1200", true),
            ("1/4 2/4 3/4 4/4 10/40", true),
            ("1 2 3 100 200", false),
            ("2 4 8 16 32", false),
            ("10 20 30 34", false),
            ("1/2 2/2 3/4 4/4", false),
        ] {
            let lines = counters
                .split(' ')
                .map(|at| format!("Epoch [{at}] loss 0.5\n"));
            let (_, warnings) = read(&String::from_iter(lines));
            assert_eq!(
                warnings.contains("another training"),
                is_warned,
                "{counters}"
            );
        }
    }
}
