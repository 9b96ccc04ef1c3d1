//! Regular expressions that find metrics in console output.

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::LazyLock;

use regex::{Regex, RegexBuilder};

const STEP: &str = "step";
const MAX_COMPILED_BYTES: usize = 4 << 20;

/// A regular expression whose named groups are metrics. The group `step` is their step.
#[derive(Clone, Debug)]
pub struct MetricPattern(Regex);

/// The text is not a usable pattern.
#[derive(Debug, thiserror::Error)]
pub enum MetricPatternError {
    /// It does not compile.
    #[error("invalid metric pattern: {0}")]
    Syntax(#[from] regex::Error),
    /// It would match without recording anything.
    #[error(
        r"the metric pattern names no metric; use named groups, as in 'iter (?<step>\d+): loss (?<loss>\S+)'"
    )]
    NoMetric,
}

impl FromStr for MetricPattern {
    type Err = MetricPatternError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let regex = RegexBuilder::new(text)
            .size_limit(MAX_COMPILED_BYTES)
            .build()?;
        match regex.capture_names().flatten().any(|name| name != STEP) {
            true => Ok(Self(regex)),
            false => Err(MetricPatternError::NoMetric),
        }
    }
}

impl MetricPattern {
    pub(crate) fn has_step(&self) -> bool {
        self.0.capture_names().any(|name| name == Some(STEP))
    }

    /// The name and text of each named group of the first match.
    #[must_use]
    pub fn fields<'a>(&'a self, line: &'a str) -> Vec<(&'a str, &'a str)> {
        let Some(found) = self.0.captures(line) else {
            return Vec::new();
        };
        let field = |name| Some((name, with_exponent(line, found.name(name)?)));
        self.0.capture_names().flatten().filter_map(field).collect()
    }

    /// The first group that has only a part of a number: its name, that part and the whole number.
    pub(crate) fn cut_number<'a>(&'a self, line: &'a str) -> Option<(&'a str, &'a str, &'a str)> {
        static NUMBER: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r"(?-u)\d+(?:,\d{3}\b)*(?:\.\d+)?").expect("the tests compile it")
        });
        let found = self.0.captures(line)?;
        let is_taken = |at: usize| {
            let mut groups = found.iter().skip(1).flatten();
            groups.any(|group| group.range().contains(&at))
        };
        self.0.capture_names().flatten().find_map(|name| {
            let group = found.name(name)?;
            let mut numbers = NUMBER.find_iter(line);
            let number =
                numbers.find(|one| one.start() < group.end() && group.start() < one.end())?;
            // In `1,200`, another group may take the rest. A fraction of zeros changes no value.
            let digits = number.as_str().trim_end_matches('0').strip_suffix('.');
            let end = number.start() + digits.unwrap_or(number.as_str()).len();
            let is_lost = |at: usize| line.as_bytes()[at].is_ascii_digit() && !is_taken(at);
            (number.start()..end)
                .any(is_lost)
                .then(|| (name, group.as_str(), number.as_str()))
        })
    }

    /// Whether a line would match if its numbers had no sign or exponent, and were finite.
    pub(crate) fn matches_with_plain_numbers(&self, line: &str) -> bool {
        static UNUSUAL: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r"(?i-u)(^|[\s:=(\[,])(?:-?(?:[\d.]+e[-+]?\d+|nan|inf)|-[\d.]+)\b")
                .expect("the tests compile it")
        });
        matches!(UNUSUAL.replace_all(line, "${1}0.5"), Cow::Owned(plain) if self.0.is_match(&plain))
    }
}

/// `[\d.]+` stops before the exponent with which Python prints small numbers, and the rest would be wrong by orders of magnitude.
fn with_exponent<'a>(line: &'a str, group: regex::Match<'a>) -> &'a str {
    let digits = match &line.as_bytes()[group.end()..] {
        [b'e' | b'E', b'-' | b'+', rest @ ..] => {
            rest.iter().take_while(|byte| byte.is_ascii_digit()).count()
        }
        _ => 0,
    };
    match digits {
        0 => group.as_str(),
        _ => &line[group.start()..group.end() + "e-".len() + digits],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_needs_a_named_metric() {
        let pattern: MetricPattern = r"iter (?P<step>\d+): loss (?<loss>[\d.]+)".parse().unwrap();
        assert_eq!(
            pattern.fields("iter 40: loss 2.31, 5ms"),
            [("step", "40"), ("loss", "2.31")]
        );
        assert_eq!(pattern.fields("iter 4: loss 5e-08,")[1].1, "5e-08");
        for bad in [r"loss (\S+)", r"(?<step>\d+)", "(?<loss>"] {
            assert!(bad.parse::<MetricPattern>().is_err(), "{bad}");
        }
    }
}
