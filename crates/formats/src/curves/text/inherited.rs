//! Notices a loss that gets its split from another name, as in `test acc 0.9, loss 0.3`. It may as well be that of training.

use crate::curves::names::{is_evaluation, is_result, is_split, parts};
use crate::events::Scalar;

#[derive(Debug, Default)]
pub(super) struct InheritedSplit {
    /// The curve of the loss, and that of the name before it.
    names: Option<(String, String)>,
    has_training_loss: bool,
}

impl InheritedSplit {
    /// `points` are those of a lower-case `line`.
    pub(super) fn see(&mut self, line: &str, points: &[Scalar]) {
        let is_loss = |name: &str| name.contains("loss") || name.contains("cost");
        for point in points.iter().filter(|point| is_loss(&point.tag)) {
            let Some(split) = parts(&point.tag).find(|word| is_evaluation(word)) else {
                self.has_training_loss = true;
                continue;
            };
            if self.names.is_some() || is_loss(&points[0].tag) {
                continue;
            }
            let is_in_name = line.split_once(split).is_some_and(|(_, rest)| {
                let next = parts(rest.trim_start_matches([' ', '.', '_', '/'])).next();
                let is_label = rest.trim_start().starts_with([':', '|', ']', '-']);
                !is_label && next.is_some_and(is_result) && !parts(rest).any(is_split)
            });
            self.names = is_in_name.then(|| (point.tag.clone(), points[0].tag.clone()));
        }
    }

    pub(super) fn warning(&self) -> Option<String> {
        let (loss, first) = self.names.as_ref().filter(|_| !self.has_training_loss)?;
        Some(format!(
            "{loss} has that name only because it follows {first}; if it is the loss of training, print `train loss`, or use --metric-pattern"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::super::TextCurves;

    #[test]
    fn the_only_loss_gets_a_warning_if_its_split_is_a_guess() {
        for (text, count) in [
            ("Epoch: 1, Test Acc: 0.5, Loss: 0.25", 1),
            ("Epoch: 1, Test Acc: 0.5, Test Loss: 0.25", 0),
            ("Epoch: 1, Test: Acc: 0.5, Loss: 0.25", 0),
            (
                "Epoch 1 Train Acc 0.5 Loss 0.5\nEpoch 1 Val Acc 0.5 Loss 0.25",
                0,
            ),
        ] {
            let mut curves = TextCurves::new(false);
            assert!(text.lines().all(|line| curves.read(line).len() == 2));
            assert_eq!(curves.warnings().count(), count, "{text}");
        }
    }
}
