//! Tells a count of correct samples, as in `Test: 9001 / 10000`, from progress, which has the same form.

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;

use super::MAX_SHAPES;
use super::scan::{is_counter, is_success};
use crate::curves::names::{is_result, parts};
use crate::curves::text::compiled;

static RATIO: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r"(?-u)(?:^|[ \t:=(])(\d+) ?(?:/|of |out of ) ?(\d+)(?:[ \t,;)]|\.?\r?$)")
});

#[derive(Debug, Default)]
pub(super) struct Ratios {
    /// The first and the latest count, by the words before the ratio and its total.
    counts: HashMap<(String, u64), (u64, u64)>,
}

impl Ratios {
    /// The first count in `line` that is no progress, which advances by at least its first value.
    pub(super) fn result_in<'a>(&mut self, line: &'a str, used: &[f64]) -> Option<&'a str> {
        if self.counts.len() >= MAX_SHAPES {
            self.counts.clear();
        }
        RATIO.captures_iter(line).find_map(|found| {
            let text = found.get(1)?;
            let (count, total): (u64, u64) = (found[1].parse().ok()?, found[2].parse().ok()?);
            let before = &line[..text.start()];
            let name = parts(before).last().unwrap_or_default();
            // Beside a result, a ratio without a name of its own is the line's step.
            let is_unnamed = !name.starts_with(char::is_alphabetic) || name.starts_with("train");
            let is_of_counter = name == "it"
                || is_counter(name.trim_end_matches('s'))
                || is_unnamed && !used.is_empty();
            let share = found[1].parse::<f64>().ok()? / found[2].parse::<f64>().ok()?;
            let is_share =
                |value: &f64| (value - share).abs() < 0.01 || (value / 100.0 - share).abs() < 0.01;
            if is_of_counter || count > total || used.iter().any(is_share) {
                return None;
            }
            if is_result(name) || is_success(name) {
                return Some(text.as_str());
            }
            let words = before.replace(|letter: char| !letter.is_alphabetic(), "");
            let (first, latest) = self.counts.entry((words, total)).or_insert((count, count));
            let change = std::mem::replace(latest, count).abs_diff(count);
            (count != *first && count != total && (1..*first).contains(&change))
                .then_some(text.as_str())
        })
    }
}
