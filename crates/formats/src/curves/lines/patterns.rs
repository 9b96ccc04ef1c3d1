//! The matches of the user's own patterns.

use std::collections::BTreeSet;

use super::LineMetrics;
use crate::curves::fields::Fields;
use crate::curves::names::listed;
use crate::curves::text::{TextCurves, plain_number};

pub(super) const COUNTED_REDRAWS: &str = "--metric-pattern has no `step` and matches a progress bar, so its steps count how often the bar was drawn";

/// The curves that are lost because there are patterns.
#[derive(Debug, Default)]
pub(super) struct Replaced {
    reader: Box<TextCurves>,
    names: BTreeSet<String>,
}

impl Replaced {
    /// The patterns have `found` these fields in the line.
    pub(super) fn see(&mut self, line: &str, found: &[Fields]) {
        let taken = || found.iter().flat_map(|fields| &fields.values);
        let points = self.reader.read(line).into_iter();
        let missed = points
            .filter(|point| taken().all(|(_, value)| value.to_bits() != point.value.to_bits()));
        self.names.extend(missed.map(|point| point.tag));
    }

    pub(super) fn warning(&self) -> Option<String> {
        let names = listed(self.names.iter().map(String::as_str));
        (!names.is_empty()).then(|| format!("--metric-pattern replaces the reading of ordinary lines, so the printed {names} give no points; add patterns for those"))
    }
}

impl LineMetrics {
    /// The fields of each pattern that gives a value.
    pub(super) fn matches(&mut self, text: &str, is_redrawn: bool) -> Vec<Fields> {
        let mut found = Vec::new();
        for pattern in &self.patterns {
            let groups = pattern.fields(text);
            if groups.is_empty()
                && self.unparsed.is_none()
                && pattern.matches_with_plain_numbers(text)
            {
                self.unparsed = Some(format!(
                    r"--metric-pattern misses `{text:.160}`, because of a sign, an exponent or a NaN; \S+ matches every number"
                ));
            }
            if self.unparsed.is_none() {
                self.unparsed = pattern.cut_number(text).map(|(name, part, whole)| {
                    format!(r"--metric-pattern takes only `{part}` of `{whole}` as {name}; \S+ matches every number, and .*? skips less than .*")
                });
            }
            let numbers = Vec::from_iter(
                groups
                    .iter()
                    .map(|(_, text)| plain_number(text.trim_end_matches(['.', ',', ';']))),
            );
            let names = groups.iter().map(|(name, _)| *name);
            let fields = Fields::of(names.zip(numbers.iter().map(String::as_str)));
            let is_unparsed = |(name, text): &&(&str, &str)| {
                !text.is_empty() && fields.blanks.iter().any(|blank| blank == name)
            };
            if let Some((name, text)) = groups.iter().find(is_unparsed) {
                self.unparsed.get_or_insert_with(|| {
                    format!("--metric-pattern found `{text:.40}` as {name}, which is no number and gives no point")
                });
            }
            found.extend(Some(fields).filter(|fields| !fields.values.is_empty()));
        }
        if !found.is_empty() && !is_redrawn && !self.has_only_patterns {
            self.replaced.see(text, &found);
        }
        self.has_counted_redraws |=
            is_redrawn && text.contains("%|") && found.iter().any(|fields| fields.step.is_none());
        found
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Line, LineMetrics};

    #[test]
    fn a_pattern_with_a_step_is_not_called_counted_in_a_later_attempt() {
        let mut earlier = crate::curves::lines::Counting::default();
        earlier.follow("x".to_owned(), 5);
        let pattern = r"(?<step>\d) (?<x>\S+)".parse().unwrap();
        let metrics = LineMetrics::only_patterns(vec![pattern]).counting(earlier);
        assert_eq!(metrics.disorder(), [""; 0]);
    }

    #[test]
    fn results_beside_a_match_and_counted_steps_are_named() {
        let patterns = vec![r"loss (?<own>\S+)".parse().unwrap()];
        for (mut metrics, expected) in [
            (
                LineMetrics::new(patterns.clone(), false),
                "the printed acc give",
            ),
            (LineMetrics::only_patterns(patterns), "numbered from 0"),
            (
                LineMetrics::only_patterns(vec![r"0.(?<step>\d) acc (?<acc>.*)".parse().unwrap()]),
                "go back",
            ),
        ] {
            for text in ["step 5 loss 0.5 acc 0.1", "step 9 loss 0.4 acc 0.2"] {
                metrics.read(Line::plain(text));
            }
            assert_eq!(metrics.take(u64::MAX).len(), 2);
            assert!(metrics.disorder()[0].contains(expected));
        }
    }
}
