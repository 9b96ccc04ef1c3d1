//! Holds back a warning about printed numbers, since a log file or a tracking client may still give them a curve.

use std::collections::BTreeMap;

/// `TensorBoard`'s writers flush every two minutes.
const TIMEOUT_MS: u64 = 130_000;
/// A warning quotes one of the first lines of its kind, or a final result, which is the last point. Among all points, some would match by chance.
const FIRST_POINTS: usize = 3;
const MAX_CURVES: usize = 100;

#[derive(Debug)]
struct Warning {
    text: String,
    /// As printed.
    numbers: Vec<String>,
    since_ms: Option<u64>,
}

#[derive(Debug, Default)]
pub(in crate::curves) struct Pending {
    warnings: Vec<Warning>,
    logged: BTreeMap<String, Vec<f64>>,
}

impl Pending {
    pub(super) fn add(&mut self, text: String, numbers: &[&str]) {
        let numbers = Vec::from_iter(numbers.iter().map(|number| (*number).to_owned()));
        self.warnings.push(Warning {
            text,
            numbers,
            since_ms: None,
        });
    }

    pub(in crate::curves) fn see_logged(&mut self, name: &str, value: f64) {
        if let Some(values) = self.logged.get_mut(name) {
            values.truncate(FIRST_POINTS);
            values.push(value);
        } else if self.logged.len() < MAX_CURVES {
            self.logged.insert(name.to_owned(), vec![value]);
        }
    }

    /// Whether a log file or a client has a curve of this name, which replaces that of ordinary lines.
    pub(in crate::curves) fn has_curve(&self, name: &str) -> bool {
        self.logged.contains_key(name)
    }

    /// The warnings that are due and still hold. At `u64::MAX` all are due.
    pub(in crate::curves) fn take(&mut self, now_ms: u64) -> Vec<String> {
        let is_due = |one: &mut Warning| {
            one.since_ms
                .get_or_insert(now_ms)
                .saturating_add(TIMEOUT_MS)
                <= now_ms
        };
        let is_logged = |text: &String| {
            self.logged
                .values()
                .flatten()
                .any(|value| is_printed_as(*value, text))
        };
        let due = self.warnings.extract_if(.., is_due);
        Vec::from_iter(
            due.filter(|one| !one.numbers.iter().all(is_logged))
                .map(|one| one.text),
        )
    }
}

/// The value may have been logged with only 32 bits.
fn is_printed_as(value: f64, text: &str) -> bool {
    let mantissa = text.split('e').next().unwrap_or(text);
    let decimals = mantissa.split_once('.').map_or(0, |(_, rest)| rest.len());
    format!("{value:.decimals$}") == text
        || text.contains('e') && format!("{value:.decimals$e}").parse::<f64>() == text.parse()
        || text
            .parse()
            .is_ok_and(|number: f64| (number - value).abs() <= number.abs() * 2e-7)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_warning_waits_and_is_dropped_only_if_all_its_numbers_start_or_end_curves() {
        let mut pending = Pending::default();
        pending.add("logged".to_owned(), &["0.7614"]);
        pending.add("partly".to_owned(), &["0.7614", "0.7615"]);
        pending.add("exponent".to_owned(), &["7.6142e-01"]);
        pending.add("other exponent".to_owned(), &["7.6142e-02"]);
        pending.add("final".to_owned(), &["0.9125"]);
        pending.add("by chance".to_owned(), &["0.8125"]);
        assert!(pending.take(5).is_empty());
        for value in [0.761_418, 0.77, 0.78, 0.8125, 0.912_54] {
            pending.see_logged("auc", value);
        }
        assert_eq!(
            pending.take(5 + TIMEOUT_MS),
            ["partly", "other exponent", "by chance"]
        );
    }
}
