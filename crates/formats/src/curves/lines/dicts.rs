//! The names and steps of the results in a dict or a JSON object.

use super::{Form, LineMetrics, MAX_COUNTED};
use crate::curves::fields::{self, Fields};
use crate::curves::kinds::{in_split, own_label};
use crate::curves::steps::Position;
use crate::curves::text::position_in;
use crate::curves::trainer::{Logged, is_evaluation};
use crate::curves::{names, tables};
use crate::events::Scalar;

impl LineMetrics {
    pub(super) fn read_dict(&mut self, text: &str, at_ms: u64) -> Option<bool> {
        let Fields {
            step,
            values,
            blanks,
            ..
        } = fields::python_dict(text)?;
        self.gaps.see(&values, &blanks);
        let (before, items) = text.split_once("{'")?;
        let mut own = tables::position(&values).0;
        // Except at its start, the Trainer's epoch is a float or a string, and its steps come from its progress bar.
        let epoch = items
            .split_once("epoch': ")
            .and_then(|(_, rest)| rest.split([',', '}']).next());
        let is_start = epoch == Some("0") && is_evaluation(&values);
        let is_fraction = epoch.is_some_and(|epoch| epoch.parse::<i64>().is_err());
        let is_of_trainer = (is_start || is_fraction) && own.step.is_none();
        let is_result = fields::are_results(&values);
        if own == Position::default() || is_of_trainer {
            own = position_in(before);
        }
        let is_labelled = !before.is_empty()
            && values.iter().any(|(name, _)| names::is_result(name))
            && position_in(before) != Position::default();

        if step.is_none() && !is_result && !is_labelled {
            return None;
        }
        let used = Vec::from_iter(values.iter().map(|(_, value)| *value));
        self.text.unread.see(&text[before.len()..], &used, true);

        // The names of points with a step are those of release 0.2, whatever line is above them.
        let label = step.map_or_else(|| self.label_of(before), |_| own_label(before));
        let values = (self.kinds).named(if is_of_trainer { "" } else { &label }, values);
        if let Some(step) = step {
            self.add_stated(&label, text, values, step);
            return Some(true);
        }
        let mut values = in_split(&label, text, values);
        // The Trainer names a test `eval_loss` too.
        if is_of_trainer
            && is_evaluation(&values)
            && names::parts(&label).any(|word| word == "test")
        {
            for (name, _) in values
                .iter_mut()
                .filter(|(name, _)| name.starts_with("eval_"))
            {
                name.insert_str(0, "test/");
            }
        }
        if is_of_trainer && values.iter().any(|(name, _)| name == "epoch") {
            self.trainer.add_line(Logged {
                values,
                at_ms,
                is_start,
            });
        } else if let Some(step) = self.steps.of(own) {
            self.add_at_position(values, (own, step), Form::Counted);
        } else {
            self.has_counted_dicts |= self.text.has_counters() || self.trainer.has_started();
            self.trainer.see_uncounted(&values);
            self.add(values, None, Form::Counted);
        }
        Some(true)
    }

    /// What describes a dict: the text between any results and the dict, or else a heading.
    pub(super) fn label_of(&mut self, before: &str) -> String {
        let label = own_label(before);
        let heading = self
            .text
            .headings
            .take_unused()
            .filter(|_| before.trim().is_empty());
        heading.unwrap_or(label)
    }

    /// Release 0.2 named these values without their split, and stop rules and filters use those names. So the first split with a name
    /// also gives the plain one, in a form that yields to the lines of training.
    pub(super) fn add_stated(
        &mut self,
        label: &str,
        text: &str,
        values: Vec<(String, f64)>,
        step: i64,
    ) {
        let named = in_split(label, text, values.clone());
        for ((plain, value), (name, _)) in values.into_iter().zip(&named) {
            if plain != *name && self.first_splits.len() < MAX_COUNTED {
                let first = self.first_splits.entry(plain.clone());
                if first.or_insert_with(|| name.clone()) == name {
                    self.found
                        .push((Scalar::new(plain, step, value), Form::Counted));
                }
            }
        }
        self.text.see_stated_step(Some(step));
        self.add_at(named, step, Form::Stated);
    }

    /// Epochs that start over are those of another training or a final test, and begin a curve such as `loss/2`.
    pub(super) fn add_at_position(
        &mut self,
        values: Vec<(String, f64)>,
        (own, step): (Position, i64),
        form: Form,
    ) {
        self.text.see_stated_step(Some(step));
        for (name, value) in values {
            let is_by_epoch = own.step.is_none() && !name.eq_ignore_ascii_case("epoch");
            let point = is_by_epoch.then(|| self.by_epoch.add(&name, &[], Some(step), value));
            let point = point
                .flatten()
                .unwrap_or_else(|| Scalar::new(name, step, value));
            self.found.push((point, form));
        }
    }
}
