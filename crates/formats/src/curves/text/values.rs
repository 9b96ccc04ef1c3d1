//! The names and values of results in one line.

use std::sync::LazyLock;

use regex::Regex;

use super::{NOISE, compiled};
use crate::curves::names::{is_among, is_result, is_split, parts};

/// Without a counter, a line with more numbers lists settings.
const MAX_VALUES_WITHOUT_COUNTER: usize = 8;
/// After one of these, a name is part of a sentence.
const PROSE: &str = "with the to from of at and a an in for than by on is was if";
const RATES: [&str; 2] = ["lr", "learning_rate"];

static VALUE: LazyLock<Regex> = LazyLock::new(|| {
    compiled(
        r"(?-u)\b(?<name>[a-z][\w@/.()'-]*(?: +[a-z][\w@/.()'-]*)*?)(?:[ \t]*[:=][ \t]*|[ \t]+)(?:tensor\(|np\.float\d+\(|\[ *)?(?:\d+/\d+ (?:\(|= ))?(?<value>[-+]?(?:(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|nan\b|inf\b))",
    )
});

/// A result as it is written.
struct Written<'a> {
    name: String,
    value: f64,
    /// The last split that the line named before it, and whether that stands for all results after it.
    split: Option<(&'a str, bool)>,
}

/// Gives a name without a split that of the results before it, as in `valid loss 5.5, ppl 254`, unless the line also has that name.
///
/// Where other results come first, as in `loss 1, val loss 2, acc 3`, a split in one name describes only names that are repeated.
fn with_splits(written: &[Written<'_>]) -> Vec<(String, f64)> {
    let name = |at: usize, one: &Written<'_>| {
        let has_split = RATES.contains(&one.name.as_str()) || parts(&one.name).any(is_split);
        let (split, is_label) = one.split.filter(|_| !has_split)?;
        let name = format!("{split}_{}", one.name);
        let is_repeated = written[..at].iter().any(|other| other.name == one.name);
        ((is_label || is_repeated) && written.iter().all(|other| other.name != name))
            .then_some(name)
    };
    let named = written.iter().enumerate();
    Vec::from_iter(
        named.map(|(at, one)| (name(at, one).unwrap_or_else(|| one.name.clone()), one.value)),
    )
}

/// The results of a line, and the words that tell its kind: those before the first result, and a split after the last.
pub(super) fn values_in(line: &str, has_counter: bool) -> (Vec<(String, f64)>, Vec<String>) {
    let (mut values, mut words, mut split, mut end, mut count) =
        (Vec::new(), Vec::new(), None, 0, 0);
    let mut result_end = 0;
    for found in VALUE.captures_iter(line) {
        let whole = found.get(0).expect("a match has group 0");
        let (before, after) = (&line[end..whole.start()], &line[whole.end()..]);
        // In `0.11 loss 91.5 accuracy`, each value stands before its name.
        let previous = before
            .strip_suffix(' ')
            .and_then(|text| text.rsplit(' ').next());
        let follows_number =
            previous.is_some_and(|word| word.contains('.') && word.parse::<f64>().is_ok());
        if count == 0 && follows_number && !whole.as_str().contains([':', '=']) {
            return (Vec::new(), Vec::new());
        }
        (end, count) = (whole.end(), count + 1);
        for word in parts(before).filter(|word| {
            word.starts_with(char::is_alphabetic) && word.len() > 1 && !is_among(word, NOISE)
        }) {
            if is_split(word) {
                // Training is what a plain name means.
                split = (!word.starts_with("train")).then_some((word, true));
            }
            words.extend(values.is_empty().then(|| word.to_owned()));
        }
        let written = found.name("name").map_or("", |name| name.as_str());
        // In `0.8 (val) acc: 0.1`, the brackets belong to the value before.
        let closed = written
            .split_once(") ")
            .filter(|(label, _)| !label.contains('('));
        let written = closed.map_or(written, |(_, rest)| rest);
        // `min` is a unit after a number that is no result, and otherwise a minimum.
        let gap = line[result_end..whole.start()].trim_end();
        let is_unit = gap.ends_with(|letter: char| letter.is_ascii_digit());
        let written = (written.strip_prefix("min ").filter(|_| is_unit)).unwrap_or(written);
        let own_split = written.split(' ').find(|word| is_split(word));
        split = own_split.map(|word| (word, values.is_empty())).or(split);
        let text = &found["value"];
        let is_whole =
            text.bytes().all(|byte| byte.is_ascii_digit()) && !after.trim_start().starts_with('%');
        let is_option = before.ends_with("--") || before.ends_with(['\'', '"', '/', '.']);
        let is_in_list = line[..end - text.len()].trim_end().ends_with('[')
            && !after.trim_start_matches([' ', '%']).starts_with(']');
        let is_value = !is_option && !is_in_list && stands_alone(after);
        let name = name_of(written, has_counter).filter(|_| is_value && (has_counter || !is_whole));
        if let Some((name, value)) = name.zip(text.parse().ok()) {
            result_end = end;
            values.push(Written { name, value, split });
        }
    }
    let rest = &line[end..];
    let mut values = with_splits(&values);
    words.extend(trailing_split(rest).filter(|_| split.is_none()));
    let has_result = values
        .iter()
        .any(|(name, _)| !RATES.contains(&name.as_str()));
    // A name without a value at the end shows that each value stands before its name.
    let is_reversed = rest.starts_with(' ')
        && !rest.trim().contains(' ')
        && is_among(rest.trim(), "loss acc accuracy");
    if !has_result || is_reversed || !has_counter && count > MAX_VALUES_WITHOUT_COUNTER {
        values.clear();
    }
    if !has_counter {
        values.retain(|(name, _)| !RATES.contains(&name.as_str()));
    }
    (values, words)
}

/// The split in the text after the last number, such as `(validation)` or `on the dev set`.
fn trailing_split(rest: &str) -> Option<String> {
    let mut words = parts(rest).filter(|word| !is_among(word, "on the set data split"));
    let only = words.next().filter(|_| words.next().is_none())?;
    // A remark such as `, validating...` announces what comes next.
    let is_label = is_split(only)
        && !only.starts_with("train")
        && !rest.contains("...")
        && !rest.contains(['=', ':']);
    is_label.then(|| only.to_owned())
}

/// Whether a number is complete, and neither has a unit nor is part of a fraction, a list or a change.
fn stands_alone(after: &str) -> bool {
    let mut letters = after.chars();
    let goes_on = match (letters.next(), letters.next()) {
        (Some(',' | '.' | '-' | ':'), Some(next)) => next.is_ascii_digit(),
        (Some(first), _) => first.is_alphanumeric() || first == '_',
        (None, _) => false,
    };
    !goes_on
        && !["/", "* ", "->", "-->", "=>", "\u{2192}"]
            .iter()
            .any(|sign| after.trim_start().starts_with(sign))
}

/// The name of a result among the words before a number.
fn name_of(written: &str, has_counter: bool) -> Option<String> {
    let mut words: Vec<&str> = written
        .split(' ')
        .filter(|word| !word.is_empty() && (*word == "min" || !is_among(word, NOISE)))
        .collect();
    words.pop_if(|word| ["is", "of", "was"].contains(word));
    if let Some(at) = words.iter().rposition(|word| is_among(word, PROSE)) {
        words.drain(..=at);
        words.retain(|_| has_counter);
    }
    let name = words.join("_");
    // One short word may follow, as in `loss d` or `accuracy val`.
    let ends_in_result = match words[..] {
        [.., last] if is_result(last) => true,
        [.., result, last] => {
            is_result(result) && (last.len() <= 3 || is_split(last) || last == "estimate")
        }
        _ => false,
    };
    let is_code = !has_counter && ["return", "error", "err"].contains(&name.as_str());
    (ends_in_result && words.len() <= 4 && is_result(&name) && !is_code
        || RATES.contains(&name.as_str()))
    .then_some(name)
}
