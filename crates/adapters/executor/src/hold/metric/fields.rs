//! Names and numbers in a line of text.

use std::borrow::Cow;

pub(super) const PREFIX: &str = "metric:";
const STEP: &str = "step";

/// The numeric fields of one line.
#[derive(Debug, Default)]
pub(super) struct Fields {
    pub(super) step: Option<i64>,
    pub(super) values: Vec<(String, f64)>,
    /// Some field was skipped.
    pub(super) has_odd: bool,
}

impl Fields {
    pub(super) fn of<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let mut fields = Self::default();
        for (name, text) in pairs {
            let text = bare(text);
            if name == STEP {
                // `3`, `3.0` or `3/100`. Without a step the lines are counted.
                fields.step = text
                    .split(['/', '.'])
                    .next()
                    .and_then(|step| step.parse().ok());
                fields.has_odd |= fields.step.is_none();
            } else if let Ok(value) = text.parse() {
                fields.values.push((name.to_owned(), value));
            } else {
                fields.has_odd = true;
            }
        }
        fields
    }
}

/// Strips quotes, punctuation and wrappers such as `tensor(0.5)` or `np.float64(0.5)`.
fn bare(text: &str) -> &str {
    let wrapped = text
        .split_once('(')
        .filter(|(name, _)| name == &"tensor" || name.starts_with("np."));
    let text = wrapped.map_or(text, |(_, inner)| inner);
    text.trim_matches([' ', '\'', '"', ',', ';', ')', '%'])
}

/// The words after `metric:`, which may follow a logging prefix or a progress bar.
pub(super) fn metric_line(line: &str) -> Option<Fields> {
    let starts_word =
        |(at, _): &(usize, &str)| !line[..*at].ends_with(|c: char| c.is_alphanumeric() || c == '_');
    let (at, _) = line.match_indices(PREFIX).find(starts_word)?;
    let words = line[at + PREFIX.len()..].split_ascii_whitespace();
    Some(Fields::of(
        words.map(|word| word.split_once('=').unwrap_or((word, ""))),
    ))
}

/// A dict as the Hugging Face Trainer prints it: `{'loss': '2.31', 'epoch': 0.5}`. Printed settings have no loss, step or
/// evaluation result.
pub(super) fn python_dict(line: &str) -> Option<Fields> {
    let (_, items) = line.strip_suffix('}')?.split_once("{'")?;
    let pairs = items.split(", '").filter_map(|item| item.split_once("': "));
    let fields =
        Fields::of(pairs.map(|(name, value)| (name, value.split(',').next().unwrap_or(value))));
    let has = |test: fn(&str) -> bool| fields.values.iter().any(|(name, _)| test(name));
    let is_result = has(|name| name.ends_with("loss"))
        || (has(|name| name == "epoch") && has(|name| name.starts_with("eval_")));
    (fields.step.is_some() || is_result).then_some(fields)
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
