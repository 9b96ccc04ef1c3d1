//! Names and numbers in a line of text.

use std::borrow::Cow;

use super::lines::PREFIX;
use super::names::{is_among, is_result, is_split, parts};

const STEP: &str = "step";

/// The numeric fields of one line.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub(super) step: Option<i64>,
    /// The step as it was written, if it had a fraction.
    pub(super) fractional_step: Option<f64>,
    pub(super) values: Vec<(String, f64)>,
    /// The names of the fields that have no number.
    pub(super) blanks: Vec<String>,
    /// The first of those that has several.
    pub(super) list: Option<String>,
}

impl Fields {
    pub(super) fn of<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let (mut fields, mut has_bad_step) = (Self::default(), false);
        for (name, text) in pairs {
            let text = bare(text);
            if name == STEP {
                fields.step = step_of(text);
                fields.fractional_step = text
                    .parse()
                    .into_iter()
                    .find(|step: &f64| step.fract().abs() > 0.0);
                has_bad_step = fields.step.is_none();
            } else if let Ok(value) = text.parse() {
                fields.values.push((name.to_owned(), value));
            } else {
                fields.blanks.push(name.to_owned());
            }
        }
        if has_bad_step {
            // Only lines that name no step are counted: these values would land at another one.
            fields.values.clear();
            fields.blanks.push(STEP.to_owned());
        }
        fields
    }
}

/// `3`, `3.0`, `3/100`, `1,000`, `1.5k`, `2M` or `1e+06`.
fn step_of(text: &str) -> Option<i64> {
    let text = text.split('/').next()?.replace([',', '_'], "");
    let text = text.replace(['k', 'K'], "e3").replace('M', "e6");
    text.parse()
        .or_else(|_| {
            text.parse::<f64>()
                .map(f64::trunc)
                .unwrap_or(f64::NAN)
                .to_string()
                .parse()
        })
        .ok()
}

/// Strips quotes, punctuation and wrappers such as `tensor(0.5)` or `np.float64(0.5)`.
pub(super) fn bare(text: &str) -> &str {
    const AROUND: [char; 7] = [' ', '\'', '"', ',', ';', ')', '%'];
    let wrapped = text.split_once('(').filter(|(name, _)| {
        is_among(name, "tensor metatensor array Array") || name.starts_with("np.")
    });
    let Some((_, inner)) = wrapped else {
        return text.trim_matches(AROUND);
    };
    let inner = inner.trim_matches(AROUND);
    let element = (inner.strip_prefix('[')).and_then(|rest| rest.strip_suffix(']'));
    element.unwrap_or(inner)
}

/// The words after each `metric:`, which may follow a logging prefix, a progress bar, or another process's unfinished line.
pub(super) fn metric_lines(line: &str) -> Vec<Fields> {
    let mut starts = Vec::new();
    for (at, _) in line.match_indices(PREFIX) {
        let before = line[..at].chars().next_back().unwrap_or(' ');
        let follows_value = before.is_ascii_digit() && !starts.is_empty();
        starts.extend((follows_value || !before.is_alphanumeric() && before != '_').then_some(at));
    }
    let ends = starts.iter().skip(1).copied().chain([line.len()]);
    let fields = |(start, end): (&usize, usize)| {
        let words = line[start + PREFIX.len()..end].split_ascii_whitespace();
        Fields::of(words.map(|word| word.split_once('=').unwrap_or((word, ""))))
    };
    starts.iter().zip(ends).map(fields).collect()
}

/// A dict as the Hugging Face Trainer prints it: `{'loss': '2.31', 'epoch': 0.5}`.
pub(super) fn python_dict(line: &str) -> Option<Fields> {
    let (_, items) = line.strip_suffix('}')?.split_once("{'")?;
    let pairs = items.split(", '").filter_map(|item| item.split_once("': "));
    // The names in a nested dict start with those of the dicts around them.
    let (mut path, mut named) = (Vec::new(), Vec::new());
    for (mut name, mut value) in pairs {
        while let Some((inner, rest)) = value
            .strip_prefix("{'")
            .and_then(|rest| rest.split_once("': "))
        {
            path.push(name);
            (name, value) = (inner, rest);
        }
        let number = value
            .split(',')
            .next()
            .unwrap_or(value)
            .trim_end_matches('}');
        named.push(([&path[..], &[name]].concat().join("/"), number));
        let closed = value
            .matches('}')
            .count()
            .saturating_sub(value.matches('{').count());
        path.truncate(path.len().saturating_sub(closed));
    }
    let fields = Fields::of(named.iter().map(|(name, number)| (name.as_str(), *number)));
    Some(fields)
}

/// Whether these values are results. Printed settings may have an epoch, and a weight that is named like a result, such as `dice`.
pub(super) fn are_results(values: &[(String, f64)]) -> bool {
    let has = |test: fn(&str) -> bool| values.iter().any(|(name, _)| test(name));
    has(|name| name.ends_with("loss"))
        || has(|name| name.eq_ignore_ascii_case("epoch")) && has(is_measured)
}

/// A precision may be a number of bits.
fn is_measured(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name.starts_with("eval_")
        || is_among(&name, "loss acc accuracy auc f1 mrr")
        || is_result(&name) && (name.contains('@') || name.contains("loss"))
        || is_result(&name) && parts(&name).any(is_split) && !name.contains("precision")
}

/// Removes the control sequences of colours and nested progress bars.
pub(super) fn without_escapes(line: &str) -> Cow<'_, str> {
    let Some((first, rest)) = line.split_once("\u{1b}[") else {
        return Cow::Borrowed(line);
    };
    let parts = rest.split("\u{1b}[");
    let texts = parts.map(|part| {
        part.split_once(|c: char| c.is_ascii_alphabetic())
            .map_or("", |(_, text)| text)
    });
    Cow::Owned(std::iter::once(first).chain(texts).collect())
}
