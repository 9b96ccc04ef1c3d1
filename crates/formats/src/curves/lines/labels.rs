//! Finds a curve whose lines alternate between labels, such as `site=a` and `site=b`, without repeating a step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use crate::curves::names::is_among;
use crate::curves::text::{MAX_COUNTED_LINE_BYTES, compiled};

/// Pairs of a curve and a field that are tracked.
const MAX_FIELDS: usize = 1_000;
/// A field with more values holds ids or samples.
const MAX_LABELS: usize = 32;
/// Fields with one of these in their name comment on a result.
const COMMENTS: [&str; 5] = ["best", "improv", "save", "skip", "overflow"];

/// `'site': 'a'`, `"train": false` or `site=a`.
static FIELD: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r#"(?-u)\b(\w{1,40})(?:['"]: ?|=)['"]?([A-Za-z][\w/-]{0,40})(?:['",;} ]|$)"#)
});
/// `== Task A ==`.
static HEADING: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^[=*#-]{2,} ?(\w{1,40}):? (\w{1,40}) ?[=*#-]*$"));

#[derive(Debug, Default)]
pub(super) struct Labels {
    heading: Option<[String; 2]>,
    /// By curve and field, the labels in the order of their first use.
    seen: BTreeMap<[String; 2], Vec<String>>,
    pub(super) warning: Option<String>,
}

impl Labels {
    /// `curves` got points from `line`.
    pub(super) fn see(&mut self, line: &str, curves: &BTreeSet<&str>) {
        if line.starts_with(['=', '*', '#', '-'])
            && let Some(found) = HEADING.captures(line.trim())
        {
            self.heading = Some(found.extract().1.map(str::to_owned));
        }
        if curves.is_empty() || self.warning.is_some() || line.len() > MAX_COUNTED_LINE_BYTES {
            return;
        }
        let fields = FIELD
            .captures_iter(line)
            .map(|found| found.extract().1.map(str::to_owned));
        let fields = fields.chain(self.heading.clone()).filter(|[field, label]| {
            !COMMENTS.iter().any(|word| field.contains(word))
                && !is_among(&label.to_ascii_lowercase(), "nan inf infinity none null")
        });
        for (field, label) in BTreeMap::from_iter(fields.map(<(_, _)>::from)) {
            for curve in curves {
                self.add(curve, &field, &label);
            }
        }
    }

    fn add(&mut self, curve: &str, field: &str, label: &str) {
        if self.seen.len() == MAX_FIELDS {
            return;
        }
        let labels = self
            .seen
            .entry([curve, field].map(str::to_owned))
            .or_default();
        if labels.len() == MAX_LABELS || labels.last().is_some_and(|last| last == label) {
            return;
        }
        if labels.iter().any(|known| known == label) {
            self.warning = Some(format!(
                "{curve} has the values of lines whose `{field}` alternates between {:.200}; if they are different results, give them different names, or use --metric-pattern",
                labels.join(", ")
            ));
        }
        labels.push(label.to_owned());
    }
}
