//! Finds the printed metrics whose numbers stop, as when a logger writes NaN as `null`.

use std::collections::BTreeMap;

/// More names are a mistake.
const MAX_NAMES: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// No line had a number for it.
    Blank,
    /// Every line that named it had a number.
    Complete,
    /// It was complete, and the latest lines have none.
    Ended,
    /// Only some lines have a number, as for a periodic evaluation.
    Sparse,
}

#[derive(Debug, Default)]
pub(super) struct Gaps(BTreeMap<String, State>);

impl Gaps {
    /// Notes the fields of a line: those with a number, and the names of the others.
    pub(super) fn see(&mut self, values: &[(String, f64)], blanks: &[String]) {
        let numbers = values.iter().map(|(name, _)| (name, true));
        for (name, has_number) in numbers.chain(blanks.iter().map(|name| (name, false))) {
            let known = self.0.get(name).copied();
            let next = match (known, has_number) {
                (None | Some(State::Complete), true) => State::Complete,
                (Some(State::Complete | State::Ended), false) => State::Ended,
                (None | Some(State::Blank), false) => State::Blank,
                (Some(State::Sparse), _) | (Some(State::Blank | State::Ended), true) => {
                    State::Sparse
                }
            };
            if known != Some(next) && (known.is_some() || self.0.len() < MAX_NAMES) {
                self.0.insert(name.clone(), next);
            }
        }
    }

    pub(super) fn has_had_number(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|state| *state != State::Blank)
    }

    pub(super) fn ended(&self) -> impl Iterator<Item = &str> {
        let ended = self.0.iter().filter(|(_, state)| **state == State::Ended);
        ended.map(|(name, _)| name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Line, LineMetrics};

    /// The values of `loss`, and whether they stop.
    fn read(form: &str, values: &[&str]) -> (String, bool) {
        let mut metrics = LineMetrics::default();
        for (step, value) in values.iter().enumerate() {
            metrics.read(Line::plain(
                &form.replace('S', &step.to_string()).replace('V', value),
            ));
        }
        let points = metrics.take(u64::MAX).into_iter();
        let losses = points.filter(|(point, _)| point.tag == "loss");
        let values = Vec::from_iter(losses.map(|(point, _)| point.value.to_string()));
        (values.join(" "), metrics.ended() == ["loss"])
    }

    #[test]
    fn a_quoted_number_counts_and_a_metric_whose_numbers_stop_is_named() {
        for form in [
            r#"{"step": S, "loss": V, "id": "12"}"#,
            r#"{"epoch": S, "loss": V}"#,
            "{'step': S, 'loss': V}",
            "{'epoch': S, 'loss': V}",
            "INFO metric: loss=V step=S",
        ] {
            let quoted = read(form, &["0.5", r#""1.5""#, r#""NaN""#, r#""-inf""#]);
            assert_eq!(quoted, ("0.5 1.5 NaN -inf".to_owned(), false), "{form}");
            let ended = read(form, &["0.5", "null", "null"]);
            assert_eq!(ended, ("0.5".to_owned(), true), "{form}");
            let sparse = read(form, &["0.5", "null", "0.25", "null"]);
            assert_eq!(sparse, ("0.5 0.25".to_owned(), false), "{form}");
        }
    }
}
