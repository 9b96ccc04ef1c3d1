//! The points of ordinary lines, held until the job's end shows whether a better source of the same name has their values.

use std::collections::BTreeMap;

use types::{MetricPoint, RecordBody};

/// Of all metrics together; 16 MB.
const MAX_POINTS: usize = 1_000_000;

#[derive(Debug, Default)]
pub(super) struct Printed {
    /// Steps and value bits. `None` if some did not fit, since part of a curve would show a wrong last value.
    by_name: BTreeMap<String, Option<Vec<(i64, u64)>>>,
    count: usize,
}

impl Printed {
    pub(super) fn add(&mut self, name: &str, step: i64, value_bits: u64) {
        if !self.by_name.contains_key(name) && self.by_name.len() < MetricPoint::MAX_NAMES {
            self.by_name.insert(name.to_owned(), Some(Vec::new()));
        }
        let Some(curve) = self.by_name.get_mut(name) else {
            return;
        };
        if self.count == MAX_POINTS {
            self.count -= curve.take().map_or(0, |points| points.len());
        }
        if let Some(points) = curve {
            points.push((step, value_bits));
            self.count += 1;
        }
    }

    /// The whole curve of `name` as records of `new_name`.
    pub(super) fn take(&mut self, name: &str, new_name: &str) -> Option<Vec<RecordBody>> {
        let points = self.by_name.remove(name)??.into_iter();
        let record = |(step, value_bits)| RecordBody::Scalar {
            name: new_name.to_owned(),
            step,
            value_bits,
        };
        Some(points.map(record).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_curve_that_does_not_fit_is_dropped_whole() {
        let mut printed = Printed::default();
        printed.add("acc", 1, 0);
        for step in (0..).take(MAX_POINTS + 1) {
            printed.add("loss", step, 0);
        }
        printed.add("acc", 2, 0);
        assert_eq!(printed.take("loss", "printed/loss"), None);
        assert_eq!(printed.take("acc", "printed/acc").unwrap().len(), 2);
    }
}
