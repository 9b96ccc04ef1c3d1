//! Remarks such as `val loss improved to 0.4` usually repeat a result. This finds those that are its only mention.

use std::collections::{BTreeMap, VecDeque};

/// Kinds of remarks that are followed.
const MAX_KINDS: usize = 16;
/// Values of the latest points, with which a remark is compared.
const MAX_RECENT: usize = 256;

#[derive(Debug, Default)]
pub(in crate::curves) struct Remarks {
    recent: VecDeque<f64>,
    /// The latest line of each kind with its numbers, or `None` once a point has had one of them.
    kinds: BTreeMap<String, Option<(String, Vec<f64>)>>,
}

/// Either may be rounded.
fn has_close(numbers: &[f64], value: f64) -> bool {
    numbers
        .iter()
        .any(|number| (number - value).abs() <= 5e-5 + number.abs() * 5e-3)
}

impl Remarks {
    pub(in crate::curves) fn see_point(&mut self, value: f64) {
        self.recent.truncate(MAX_RECENT - 1);
        self.recent.push_front(value);
        for remark in self.kinds.values_mut() {
            remark.take_if(|(_, numbers)| has_close(numbers, value));
        }
    }

    pub(super) fn see(&mut self, kind: String, line: &str, numbers: Vec<f64>) {
        let is_open = self
            .kinds
            .get(&kind)
            .map_or(self.kinds.len() < MAX_KINDS, Option::is_some);
        if is_open && !numbers.is_empty() {
            let is_new = !self.recent.iter().any(|value| has_close(&numbers, *value));
            self.kinds
                .insert(kind, is_new.then(|| (line.trim().to_owned(), numbers)));
        }
    }

    pub(in crate::curves) fn warning(&self) -> Option<String> {
        let (line, _) = self.kinds.values().flatten().next()?;
        Some(format!(
            "no printed curve has the numbers in `{line:.160}`; --metric-pattern can read them"
        ))
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::LineMetrics;

    #[test]
    fn only_a_remark_whose_result_has_no_point_gets_a_warning() {
        for (lines, count) in [
            ("epoch 1 loss 0.5\nval loss improved by 0.01 to 0.6909", 1),
            (
                "epoch 1 val loss 0.691\nval loss improved by 0.01 to 0.6909",
                0,
            ),
            (
                "val_loss improved from inf to 0.69091\nepoch 1 val_loss: 0.6909",
                0,
            ),
            (
                "epoch 1 loss 0.5\nloss did not improve for 3 epochs, stopping",
                0,
            ),
            (
                "epoch 1 loss 0.5\nEpoch 1: reducing learning rate of group 0 to 1.0000e-02.\nEpoch 2: reducing learning rate of group 0 to 1.0000e-03.",
                0,
            ),
        ] {
            let mut metrics = LineMetrics::default();
            metrics.read_text(lines);
            assert_eq!(metrics.disorder().len(), count, "{lines}");
        }
    }
}
