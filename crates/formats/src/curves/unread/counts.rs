//! Tells a whole number that is a result, as in `epoch 4: loss 0.4, errors 17`, from a count of the work done, which never falls below its start.

use std::collections::HashMap;
use std::sync::LazyLock;

use regex::Regex;

use super::{GROUPS, MAX_SHAPES, has_unit, is_counter, names_no_result};
use crate::curves::names::{is_among, parts};
use crate::curves::text::compiled;

static FIELD: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)\b([a-z][a-z_]+)(?: ?[:=] ?| )(\d+)(?:[ \t,;|]|\r?$)"));

#[derive(Debug, Default)]
pub(super) struct Counts {
    /// By the name of the field.
    first: HashMap<String, f64>,
}

impl Counts {
    /// The first such result in a line that has a counter.
    pub(super) fn result_in<'a>(&mut self, line: &'a str, used: &[f64]) -> Option<&'a str> {
        if self.first.len() >= MAX_SHAPES {
            self.first.clear();
        }
        FIELD.captures_iter(line).find_map(|found| {
            let (name, text) = (found.get(1)?.as_str(), found.get(2)?);
            let value = text.as_str().parse().ok()?;
            let counts =
                |part: &str| is_counter(part.trim_end_matches('s')) || is_among(part, GROUPS);
            if used.contains(&value)
                || parts(name).any(counts)
                || names_no_result(name, false, &line[..text.start()])
                || has_unit(&line[text.end()..])
            {
                return None;
            }
            let first = *self.first.entry(name.to_owned()).or_insert(value);
            (value < first || value > first && name.ends_with("correct")).then_some(text.as_str())
        })
    }
}
