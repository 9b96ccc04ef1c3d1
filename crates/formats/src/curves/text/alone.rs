//! Counters on a line of their own, such as `Episode: 100` above the results of that episode.
//!
//! A list of settings has such lines too, so one with `:` or `=` counts only once its number has risen, or if it is 0 or 1.

use std::sync::LazyLock;

use regex::bytes::Regex;

static LINE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(
        r"(?i-u)^[ \t*#=\[<>|-]*(?:running |starting )?(epoch|round number|round|episode|iteration|iter|generation|step *:) *#? *([:=]?) *(\d{1,15})(?: */ *(\d+))?[ \t*#=\]<>|:.-]*$",
    )
    .expect("the tests compile it")
});

pub(in crate::curves) fn is_lone_counter(line: &[u8]) -> bool {
    LINE.is_match(line)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Counter {
    Epoch(i64),
    Step(i64),
}

#[derive(Debug, Default)]
pub(super) struct LoneCounters {
    /// The name and number of the last such line.
    last: Option<(String, i64)>,
    /// That line did not count.
    was_skipped: bool,
    /// The first curve that got a point without a counter since then.
    misplaced: Option<String>,
    pub(super) warning: Option<String>,
}

impl LoneCounters {
    /// The counter of a lower-case line that has nothing else.
    pub(super) fn read(&mut self, line: &str) -> Option<Counter> {
        let found = LINE.captures(line.as_bytes())?;
        let group = |number| found.get(number).map_or("", |group| &line[group.range()]);
        let (name, value) = (group(1), group(3).parse().expect("it has few digits"));
        let previous = self.last.replace((name.to_owned(), value));
        let previous = previous.filter(|(last, _)| last == name).map(|last| last.1);
        let has_risen = previous.is_some_and(|previous| previous < value);

        if let Some((curve, previous)) = self.misplaced.take().zip(previous).filter(|_| has_risen) {
            self.warning.get_or_insert_with(|| format!(
                "the first line with the counter {previous} looked like a setting, so the point of {curve} below it has another step; print the counter beside the results"
            ));
        }
        let is_setting = group(4).is_empty() && (!group(2).is_empty() || name.ends_with(':'));
        self.was_skipped = is_setting && value > 1 && !has_risen;
        (!self.was_skipped).then_some(match name {
            "epoch" | "round" | "round number" => Counter::Epoch(value),
            _ => Counter::Step(value),
        })
    }

    /// Whether the last such line counted.
    pub(super) const fn has_counted(&self) -> bool {
        self.last.is_some() && !self.was_skipped
    }

    /// For a point whose line has no counter.
    pub(super) fn see_point(&mut self, curve: &str) {
        if self.was_skipped {
            self.misplaced.get_or_insert_with(|| curve.to_owned());
        }
    }
}
