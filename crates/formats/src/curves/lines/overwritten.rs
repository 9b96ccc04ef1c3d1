//! Notices results in lines that a carriage return overwrites. They give no points, because which states are drawn depends on timing.

use crate::curves::names::{has_named_fraction, may_have_result};
use crate::curves::text::TextCurves;

/// Lines that are parsed in search of the first with results.
const MAX_TRIES: usize = 200;

#[derive(Debug, Default)]
pub(super) struct Overwritten {
    tries: usize,
    /// The results of the first such line.
    pub(super) names: Vec<String>,
}

impl Overwritten {
    pub(super) fn see(&mut self, line: &str) {
        if line.is_empty() || !self.names.is_empty() || self.tries == MAX_TRIES {
            return;
        }
        // Each state of a bar has a rate, such as `1.5it/s`.
        let has_value = || {
            has_named_fraction(line.as_bytes())
                || line.matches('.').count() > usize::from(line.contains("%|"))
        };
        if may_have_result(line.as_bytes()) && has_value() {
            self.tries += 1;
            let points = TextCurves::default().read(line.replace("%|", " 100%|").trim_start());
            let names = points.into_iter().map(|point| point.tag);
            self.names = names.filter(|name| name != "lr").collect();
        }
    }
}
