//! Finds a curve whose lines alternate between labels, such as `site=a` and `site=b`, or name several models, without repeating a step.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use crate::curves::names::{is_among, parts};
use crate::curves::text::{MAX_COUNTED_LINE_BYTES, compiled, is_noise};

/// Pairs of a curve and a field that are tracked.
const MAX_FIELDS: usize = 1_000;
/// A field with more values holds ids or samples.
const MAX_LABELS: usize = 32;
/// Fields with one of these in their name comment on a result.
const COMMENTS: &str = "best better improv sav skip overflow checkpoint stop patience done";
/// Another label in one of these fields is another result. In a field such as `stage`, it may continue the curve.
const SUBJECTS: &str = "model models arch architecture backbone network net classifier estimator method algo algorithm variant \
    dataset data corpus benchmark env environment site center hospital experiment exp config baseline name fold seed trial run";
const REMARK: &str = "preceding line";
const BLANKS: &str = "nan inf infinity none null";

/// `'site': 'a'`, `"train": false` or `site=a`.
static FIELD: LazyLock<Regex> = LazyLock::new(|| {
    compiled(r#"(?-u)\b(\w{1,40})(?:['"]: ?|=)['"]?([A-Za-z][\w/-]{0,40})(?:['",;} ]|$)"#)
});
/// `"fold": 2`.
static NUMBERED: LazyLock<Regex> =
    LazyLock::new(|| compiled(r#"(?-u)['"](fold|seed|trial|run)['"]: ?(\d{1,20})[,}]"#));
/// `Evaluating teacher` or `EMA model`.
static ANNOUNCEMENT: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?i-u)^(?:(?:evaluating|testing|validating|training)(?: [a-z][\w-]*){1,3}|[a-z][\w-]* model)[ .:]*$",
    )
});
/// `== Task A ==`.
static HEADING: LazyLock<Regex> =
    LazyLock::new(|| compiled(r"(?-u)^[=*#-]{2,} ?(\w{1,40}):? (\w{1,40}) ?[=*#-]*$"));

#[derive(Debug, Default)]
pub(super) struct Labels {
    heading: Option<[String; 2]>,
    /// The split that the previous line named, if it had no results.
    remark: Option<&'static str>,
    /// The previous line, if it announced whose results follow.
    announcement: Option<[String; 2]>,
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
        let announces = curves.is_empty() && ANNOUNCEMENT.is_match(line.trim());
        let announcement = announces.then(|| ["heading".to_owned(), format!("`{}`", line.trim())]);
        let announced = std::mem::replace(&mut self.announcement, announcement);
        let own = split_in(line);
        let above = std::mem::replace(&mut self.remark, own.filter(|_| curves.is_empty()));
        if curves.is_empty() || self.warning.is_some() || line.len() > MAX_COUNTED_LINE_BYTES {
            return;
        }
        let fields = FIELD
            .captures_iter(line)
            .chain(NUMBERED.captures_iter(line))
            .map(|found| found.extract().1.map(str::to_owned));
        let ending = ["ending".to_owned(), format!("`{}`", ending_of(line))];
        // A line with an epoch follows the evaluation of the one before.
        let remark =
            above.filter(|_| own.is_none() && !line.to_ascii_lowercase().contains("epoch"));
        let remark = remark.map(|split| [REMARK, split].map(str::to_owned));
        let fields = fields
            .chain(self.heading.clone())
            .chain(announced)
            .chain([ending])
            .chain(remark);
        for (field, label) in BTreeMap::from_iter(fields.map(<(_, _)>::from)) {
            for curve in curves {
                self.add(curve, &field, &label);
            }
        }
    }

    pub(super) fn add(&mut self, curve: &str, field: &str, label: &str) {
        if self.seen.len() == MAX_FIELDS
            || self.warning.is_some()
            || is_comment(field)
            || is_among(&label.to_ascii_lowercase(), BLANKS)
        {
            return;
        }
        let labels = self
            .seen
            .entry([curve, field].map(str::to_owned))
            .or_default();
        if labels.len() == MAX_LABELS || labels.last().is_some_and(|last| last == label) {
            return;
        }
        let lower = field.to_ascii_lowercase();
        let is_subject = field == REMARK
            || is_among(
                lower.trim_end_matches("_name").trim_end_matches("_id"),
                SUBJECTS,
            );
        let change = if labels.iter().any(|known| known == label) {
            Some(format!("alternates between {:.200}", labels.join(", ")))
        } else {
            let last = labels.last().filter(|_| is_subject);
            last.map(|last| format!("changes from {last:.80} to {label:.80}"))
        };
        self.warning = change.map(|change| {
            format!("{curve} has the values of lines whose `{field}` {change}; if they are different results, give them different names")
        });
        labels.push(label.to_owned());
    }
}

/// `None` if the line names neither of the splits for evaluation, or both.
fn split_in(line: &str) -> Option<&'static str> {
    static SPLIT: LazyLock<Regex> =
        LazyLock::new(|| compiled(r"(?i-u)\b(?:(test(?:ing)?)|val|valid(?:ation|ating)?|dev)\b"));
    let found = SPLIT.captures_iter(line);
    let mut splits = found.map(|found| found.get(1).map_or("validation", |_| "test"));
    let first = splits.next()?;
    splits.all(|other| other == first).then_some(first)
}

fn is_comment(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    COMMENTS.split(' ').any(|word| text.contains(word))
}

/// The words after the last number and its unit, as in `loss 0.5 (EMA)`, unless they are a field or a comment.
fn ending_of(line: &str) -> String {
    let rest = line
        .rsplit(char::is_numeric)
        .next()
        .unwrap_or_default()
        .to_ascii_lowercase();
    let rest = rest.split_once(' ').unwrap_or_default().1;
    if rest.contains([':', '=', '/'])
        || is_comment(line)
        || parts(rest).any(|word| is_among(word, BLANKS))
    {
        return String::new();
    }
    Vec::from_iter(parts(rest).filter(|word| word.len() > 2 && !is_noise(word))).join(" ")
}
