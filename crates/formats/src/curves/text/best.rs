//! Recognizes the results that a program repeats below a line such as `Best epoch: 5`.

use std::collections::HashSet;
use std::sync::LazyLock;

use regex::Regex;

use super::compiled;
use crate::curves::steps::Position;

/// Bounds the memory. Later results are not recognized.
const MAX_VALUES: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct Best {
    /// The earlier epoch that the last line with a counter called the best, or loaded.
    epoch: Option<i64>,
    /// The epoch that new results below that line were given.
    assumed: Option<i64>,
    /// The same two, if that line named a step.
    step: Option<i64>,
    assumed_step: Option<i64>,
    /// The epoch and the bits of each value.
    seen: HashSet<(i64, u64)>,
}

impl Best {
    pub(super) const fn set(&mut self, epoch: Option<i64>) {
        (self.epoch, self.assumed) = (epoch, None);
        self.set_step(None);
    }

    pub(super) const fn set_step(&mut self, step: Option<i64>) {
        (self.step, self.assumed_step) = (step, None);
    }

    /// A final test may be of the best model or of the last.
    pub(super) fn warning(&self) -> Option<String> {
        let by_epoch = Some("epoch").zip(self.epoch.zip(self.assumed));
        let by_step = Some("step").zip(self.step.zip(self.assumed_step));
        let (unit, (best, last)) = by_epoch.or(by_step)?;
        Some(format!(
            "the results below the line about {unit} {best} are at the last {unit}, {last}; print the {unit} beside them if they are of that model"
        ))
    }

    /// The best epoch, if a line without a counter repeats its values.
    pub(super) fn repeated_by(
        &mut self,
        values: &[(String, f64)],
        Position { epoch, step, .. }: Position,
    ) -> Option<i64> {
        self.assumed_step = self.assumed_step.or(step);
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

/// The epoch or step of the model that a line says is loaded.
pub(super) fn loaded(line: &str) -> Option<Position> {
    static LOADED: LazyLock<Regex> = LazyLock::new(|| {
        compiled(
            r"(?i-u)\b(?:(?:re)?load|restor|revert|roll\w* ?back|(?:us(?:e|ed|ing)|with) (?:\w+ ){0,2}(?:model|weights|checkpoint))(?u:.)*?(?:\b|_)(?:epoch[ :=_-]*(\d+)|(?:(?:step|iter|iteration)[ :=_-]*|(?:checkpoint|ckpt)[_-])(\d+))",
        )
    });
    let found = LOADED.captures(line)?;
    let [epoch, step] = [1, 2].map(|group| found.get(group)?.as_str().parse().ok());
    Some(Position {
        epoch,
        step,
        ..Position::default()
    })
}

/// Whether a text ends with a label such as `best so far:`. After `new best:`, the values are also the current ones.
pub(super) fn starts_group(text: &str) -> bool {
    let label = text
        .trim_end()
        .strip_suffix([':', '('])
        .unwrap_or_default()
        .trim_end();
    let label = label
        .trim_end_matches(" so far")
        .trim_end_matches(" results")
        .trim_end_matches(" result");
    label
        .strip_suffix("best")
        .is_some_and(|start| !start.ends_with("new ") && !start.ends_with(char::is_alphanumeric))
}

#[cfg(test)]
mod tests {
    use crate::curves::text::tests::read;

    #[test]
    fn the_best_value_in_a_message_of_early_stopping_is_at_the_best_epoch() {
        for message in [
            "early stopping at epoch 5, best epoch 2 (val_loss 0.2), weights restored",
            "Early stopping at epoch 5. Best val_loss: 0.2 at epoch 2",
            "Early stopping at epoch 5 (best epoch: 2, val_loss: 0.2)",
            "Stopped at epoch 5; best was epoch 2 with val_loss=0.2",
            "Training finished at epoch 5, best epoch 2: val_loss 0.2",
            "Epoch 5: early stopping, restored epoch 2 (val_loss 0.2)",
            "early stopping not triggered, best epoch 2 (val_loss 0.2)",
        ] {
            let points = read(&format!(
                "epoch 2 val_loss 0.2\nepoch 5 val_loss 0.5\n{message}"
            ));
            let last = points.strip_prefix("val_loss@2=0.2 val_loss@5=0.5 best");
            assert!(
                last.is_some_and(|last| last.ends_with("val_loss@2=0.2")),
                "{message}: {points}"
            );
        }
    }

    #[test]
    fn a_group_of_best_values_does_not_get_the_names_of_current_ones() {
        for (rest, expected) in [
            ("| best so far: val acc 0.8", "best_val_acc@4=0.8"),
            ("| lowest so far: loss 0.1", "lowest_loss@4=0.1"),
            ("| worst so far: loss 0.9", "worst_loss@4=0.9"),
            ("| best: acc 0.8 | auc 0.7", "best_acc@4=0.8 auc@4=0.7"),
            ("| best (epoch 2): val acc 0.8", "best_val_acc@4=0.8"),
            ("| best so far: epoch 2, acc 0.8", "best_acc@4=0.8"),
            ("(best epoch 2, test acc 0.8)", "best_test_acc@4=0.8"),
            ("| best at step 20: acc 0.8", "best_acc@4=0.8"),
            (
                "best val acc 0.8 at epoch 2 with test acc 0.7",
                "best_val_acc@4=0.8 best_test_acc@4=0.7",
            ),
            ("| best epoch 2 | acc 0.8", "acc@4=0.8"),
            (
                "Best (val acc 0.8, test acc 0.7)",
                "best_val_acc@4=0.8 best_test_acc@4=0.7",
            ),
            (
                "val acc 0.5 | best: val acc 0.8",
                "val_acc@4=0.5 best_val_acc@4=0.8",
            ),
        ] {
            assert_eq!(
                read(&format!("epoch 4 loss 0.4 {rest}")),
                format!("loss@4=0.4 {expected}")
            );
        }
    }
}
