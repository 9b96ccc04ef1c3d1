//! Finds curves that get several values at their steps, as those of two sites or splits do if nothing tells their lines apart.

use std::collections::BTreeMap;

use super::lines::Form;
use crate::events::Scalar;

/// More names are a mistake.
const MAX_CURVES: usize = 2_000;

#[derive(Debug, Default)]
pub(super) struct Mixtures {
    /// The last step and value of each curve.
    last: BTreeMap<(String, Form), (i64, u64)>,
    /// The curves that got different values at one step.
    pub(super) mixed: BTreeMap<String, Form>,
    /// The first curve whose steps went back.
    pub(super) restarted: Option<String>,
}

impl Mixtures {
    pub(super) fn see(&mut self, point: &Scalar, form: Form) {
        if self.last.len() == MAX_CURVES || point.tag.eq_ignore_ascii_case("epoch") {
            return;
        }
        let bits = point.value.to_bits();
        let last = (self.last).insert((point.tag.clone(), form), (point.step, bits));
        if last.is_some_and(|(step, _)| step > point.step) {
            self.restarted.get_or_insert_with(|| point.tag.clone());
        }
        if last.is_some_and(|(step, last_bits)| step == point.step && last_bits != bits) {
            let known = self.mixed.entry(point.tag.clone()).or_insert(form);
            *known = form.max(*known);
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::LineMetrics;

    #[test]
    fn a_long_list_names_plain_curves_first_and_counts_the_rest() {
        let names = Vec::from_iter((10..99).map(|number| format!("best/map@{number}")));
        let list = crate::curves::names::listed(names.iter().map(String::as_str).chain(["recall"]));
        assert!(list.starts_with("recall, best/map@10, "), "{list}");
        assert!(list.ends_with("best/map@39 and 59 more"), "{list}");
    }

    #[test]
    fn results_below_remarks_on_different_splits_are_noticed() {
        for (last, count) in [("test", 1), ("val", 0)] {
            let log = format!(
                "epoch 1 loss 2\nLoaded 5 validation samples\nacc: 0.5\nepoch 2 loss 1\nLoaded 9 {last} samples\nacc: 0.75\n"
            );
            let mut metrics = LineMetrics::default();
            metrics.read_text(&log);
            assert_eq!(metrics.disorder().len(), count, "{last}");
        }
    }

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
            (r#"{"step": OI, "model": "netOI", "auc": 0.I}"#, true),
            (r#"{"step": OI, "fold": OI, "auc": 0.I}"#, true),
            (r#"{"step": OI, "stage": "sO", "auc": 0.I}"#, false),
            ("epoch OI\nEvaluating netI\nacc 0.I", true),
            ("epoch OI\nEvaluating net\nacc 0.I", false),
            ("epoch O loss 0.O", false),
            ("epoch O step I loss 0.I", false),
            (r#"{"step": O, "epoch": 0.I, "loss": 0.O}"#, false),
        ] {
            let mut metrics = LineMetrics::default();
            for (outer, inner) in [("1", "1"), ("1", "2"), ("2", "1"), ("2", "2")] {
                metrics.read_text(&form.replace('O', outer).replace('I', inner));
            }
            metrics.take(u64::MAX);
            assert_eq!(metrics.disorder().len(), usize::from(is_mixed), "{form}");
        }
    }
}
