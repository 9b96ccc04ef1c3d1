//! The matches of the user's own patterns.

use super::LineMetrics;
use crate::curves::fields::Fields;
use crate::curves::text::plain_number;

pub(super) const COUNTED_REDRAWS: &str = "--metric-pattern has no `step` and matches a progress bar, so its steps count how often the bar was drawn";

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
            let numbers = Vec::from_iter(groups.iter().map(|(_, text)| plain_number(text)));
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
        self.has_counted_redraws |=
            is_redrawn && text.contains("%|") && found.iter().any(|fields| fields.step.is_none());
        found
    }
}
