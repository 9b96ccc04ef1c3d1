//! Results in lines that a carriage return overwrites. Those of a progress bar give no points, because which states are drawn depends on timing.

use crate::curves::names::{has_named_fraction, may_have_result};
use crate::curves::text::{TextCurves, position_in};

/// Lines that are parsed in search of the first with results.
const MAX_TRIES: usize = 200;

/// Parts of the bars of tqdm, Keras, Rich and others.
const BAR_PARTS: [&str; 10] = [
    "%|", "it [", "/s]", "it/s,", "s/it", "[=", "[>", "[.", "[#", "|#",
];

/// Whether the program itself prints it for a step, as it would with a line break.
pub(super) fn is_report(line: &str) -> bool {
    may_have_result(line.as_bytes())
        && !line.contains(|letter| ('\u{2500}'..='\u{25ff}').contains(&letter) || letter == '\u{8}')
        && !BAR_PARTS.iter().any(|part| line.contains(part))
        && position_in(line).step.is_some()
}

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

#[cfg(test)]
mod tests {
    use super::super::{Line, LineMetrics};

    #[test]
    fn an_overwritten_line_counts_if_it_states_its_step_and_is_no_bar() {
        for (text, expected) in [
            (
                "\rstep 1 loss 0.5\rstep 2 loss 0.4\rstep 3 loss 0.3\n",
                &[1, 2, 3][..],
            ),
            ("step 1 loss 0.5\rstep 2 loss 0.4\r\n", &[1, 2]),
            ("step 1 loss 0.5\rstep 2 loss 0.4\rdone\n", &[1, 2]),
            ("step 1 loss 0.5\rstep 2 loss 0.4\r", &[1, 2]),
            ("epoch 1 loss 0.5\repoch 1 loss 0.4\n", &[1]),
            ("step 1/3 [=>..] loss 0.5\rstep 2/3 [==>.] loss 0.4\n", &[2]),
            ("step 1 loss 0.5: 1it [00:01, 1.0it/s]\r", &[]),
        ] {
            let mut metrics = LineMetrics::default();
            for line in text.split_inclusive(['\r', '\n']) {
                metrics.read(Line {
                    text: line.trim_end(),
                    is_stdout: true,
                    is_redrawn: line.ends_with('\r'),
                    at_ms: 0,
                });
            }
            let points = metrics.take(u64::MAX);
            assert_eq!(
                Vec::from_iter(points.iter().map(|(point, _)| point.step)),
                expected,
                "{text:?}"
            );
        }
    }
}
