//! Finds curves that get several values at their steps, as those of two sites or splits do if nothing tells their lines apart.

use std::collections::BTreeMap;

use super::lines::Form;
use crate::events::Scalar;

/// More names are a mistake.
const MAX_CURVES: usize = 2_000;

#[derive(Debug)]
struct Curve {
    step: i64,
    /// The first value at that step.
    bits: u64,
    has_several: bool,
    /// Whether the step before it had several values, if there was one.
    had_several: Option<bool>,
}

#[derive(Debug, Default)]
pub(super) struct Mixtures {
    curves: BTreeMap<(String, Form), Curve>,
    first: Option<String>,
}

impl Mixtures {
    pub(super) fn see(&mut self, point: &Scalar, form: Form) {
        if self.first.is_some() || self.curves.len() == MAX_CURVES || point.tag == "epoch" {
            return;
        }
        let start = |had_several| Curve {
            step: point.step,
            bits: point.value.to_bits(),
            has_several: false,
            had_several,
        };
        let key = (point.tag.clone(), form);
        let curve = self.curves.entry(key).or_insert_with(|| start(None));
        if curve.step != point.step {
            *curve = start(Some(curve.has_several));
        }
        curve.has_several |= curve.bits != point.value.to_bits();
        if curve.has_several && curve.had_several == Some(true) {
            self.first = Some(point.tag.clone());
        }
    }

    /// A curve with several values at two steps in a row, or at its last step, whose value then depends on their order.
    pub(super) fn first(&self) -> Option<&str> {
        let at_end = self.curves.iter().find(|(_, curve)| curve.has_several);
        (self.first.as_deref()).or(at_end.map(|((name, _), _)| name.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Line, LineMetrics};

    #[test]
    fn groups_that_share_a_curve_are_noticed_in_every_form() {
        for (form, is_mixed) in [
            ("epoch O site I auc 0.I", true),
            ("epoch O age<6I auc 0.I", true),
            ("epoch O loss 0.O\n  acc 0.I", true),
            ("epoch 9 site I auc 0.I", true),
            (r#"{"step": O, "site": "sI", "auc": 0.I}"#, true),
            ("{'epoch': O, 'site': 'sI', 'loss': 0.I}", true),
            ("metric: auc=0.I step=O", true),
            ("epoch O loss 0.O", false),
            ("epoch O step I loss 0.I", false),
            (r#"{"step": O, "epoch": 0.I, "loss": 0.O}"#, false),
        ] {
            let mut metrics = LineMetrics::default();
            for (outer, inner) in [("1", "1"), ("1", "2"), ("2", "1"), ("2", "2")] {
                for text in form.replace('O', outer).replace('I', inner).lines() {
                    metrics.read(Line {
                        text,
                        is_stdout: true,
                        is_redrawn: false,
                        at_ms: 0,
                    });
                }
            }
            metrics.take(u64::MAX);
            assert_eq!(metrics.disorder().is_some(), is_mixed, "{form}");
        }
    }
}
