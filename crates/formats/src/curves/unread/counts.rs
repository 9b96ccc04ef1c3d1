//! Tells a whole number that is a result, as in `epoch 4: loss 0.4, errors 17`, from a count of the work done, which falls only to its start.

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;

use super::MAX_SHAPES;
use super::scan::{GROUPS, has_unit, is_counter, is_success, names_no_result};
use crate::curves::names::{is_among, parts};
use crate::curves::text::compiled;

/// These may follow the name of a counter.
const INDEX_WORDS: &str = "i id idx index no nr num number count done left";

static FIELD: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b([a-z][a-z_]+|r)(?: ?[:=] ?| )(\d+)(?:[ \t,;|]|\r?$)"));

#[derive(Debug, Default)]
pub(super) struct Counts {
    /// The first and the latest value, by the name of the field.
    values: HashMap<String, (f64, f64)>,
}

impl Counts {
    /// The first such result in a line that has a counter.
    pub(super) fn result_in<'a>(&mut self, line: &'a str, used: &[f64]) -> Option<&'a str> {
        if self.values.len() >= MAX_SHAPES {
            self.values.clear();
        }
        FIELD.captures_iter(line).find_map(|found| {
            let (name, text) = (found.get(1)?.as_str(), found.get(2)?);
            let value = text.as_str().parse().ok()?;
            if used.contains(&value)
                || is_of_counter(name) && !is_averaged(&line[..found.get(1)?.start()])
                || names_no_result(name, false, &line[..text.start()])
                || has_unit(&line[text.end()..])
            {
                return None;
            }
            let (first, latest) = self.values.entry(name.to_owned()).or_insert((value, value));
            let has_fallen = value < std::mem::replace(latest, value);
            let is_result = value < *first || value > *first && (has_fallen || is_success(name));
            is_result.then_some(text.as_str())
        })
    }
}

/// As `batch_idx` and `num_steps` are, unlike `ep_len`.
fn is_of_counter(name: &str) -> bool {
    let words = parts(name).filter(|part| !is_among(part, INDEX_WORDS));
    words
        .last()
        .is_some_and(|last| is_counter(last.trim_end_matches('s')) || is_among(last, GROUPS))
}

/// Whether the name after this text is that of a statistic, as in `mean rank`.
fn is_averaged(before: &str) -> bool {
    parts(before)
        .last()
        .is_some_and(|word| is_among(word, "mean median avg average"))
}

#[cfg(test)]
mod tests {
    use crate::curves::lines::{Line, LineMetrics};

    #[test]
    fn a_whole_number_that_counts_no_work_is_quoted() {
        for (form, values, is_quoted) in [
            ("epoch E loss 0.E5 solved: N", [12, 15, 15, 19], true),
            ("epoch E loss 0.E5 solved N/50", [7, 14, 21, 28], true),
            (
                "Episode E finished after N timesteps",
                [20, 90, 45, 150],
                true,
            ),
            ("Episode E length: N", [20, 90, 45, 150], true),
            (
                "Episode E\tLast length: N\tAverage length: 77",
                [20, 90, 45, 150],
                true,
            ),
            ("epoch E loss 0.E5 seen N", [64, 128, 64, 128], false),
        ] {
            let mut metrics = LineMetrics::default();
            for (count, value) in (1..).zip(values) {
                let text = form
                    .replace("E ", &format!("{count} "))
                    .replace("E\t", &format!("{count}\t"));
                metrics.read(Line {
                    text: &text
                        .replace(".E", &format!(".{count}"))
                        .replace('N', &value.to_string()),
                    is_stdout: true,
                    is_redrawn: false,
                    at_ms: 0,
                });
            }
            assert_eq!(!metrics.take_warnings().is_empty(), is_quoted, "{form}");
        }
    }
}
