//! Objects of JSON as Python writes them, with NaN and the infinities as bare words.

use serde_json::{Map, Value};

use super::fields::{Fields, bare};
use super::names::{is_among, is_result, parts};

/// The names of nested objects are joined by `/`. One with a longer name is not looked into.
const MAX_PREFIX_BYTES: usize = 256;
/// What Python writes for numbers that JSON lacks.
const BARE_WORDS: [&str; 3] = ["-Infinity", "Infinity", "NaN"];
/// Marks a bare word where it was put into quotes.
const MARK: char = '\u{1}';

/// The object in a text; `None` for any other text.
#[must_use]
pub fn read(line: &str) -> Option<Map<String, Value>> {
    let object = |text: &str| match serde_json::from_str(text) {
        Ok(Value::Object(object)) => Some(object),
        Ok(_) | Err(_) => None, // No line of metrics, whatever it is.
    };
    object(line).or_else(|| object(&with_quotes(line)?))
}

/// Turns the marks of [`with_quotes`] into bare words again.
#[must_use]
pub fn without_quotes(text: String) -> String {
    BARE_WORDS.iter().fold(text, |text, word| {
        text.replace(&format!("\"\\u0001{word}\""), word)
    })
}

/// The line with bare words in quotes, if it has any outside of strings.
#[must_use]
pub fn with_quotes(line: &str) -> Option<String> {
    let (mut quoted, mut rest) = (String::with_capacity(line.len() + 16), line);
    let (mut is_string, mut is_escaped, mut found) = (false, false, false);
    while let Some(letter) = rest.chars().next() {
        let word = BARE_WORDS.iter().find(|word| rest.starts_with(**word));
        if let Some(word) = word.filter(|_| !is_string) {
            quoted.push_str(&format!("\"\\u0001{word}\""));
            rest = &rest[word.len()..];
            found = true;
            continue;
        }
        match letter {
            '"' if !is_escaped => is_string = !is_string,
            _ => {}
        }
        is_escaped = letter == '\\' && !is_escaped;
        quoted.push(letter);
        rest = &rest[letter.len_utf8()..];
    }
    found.then_some(quoted)
}

pub(super) fn whole(value: &Value) -> Option<i64> {
    let exact = value.as_f64().filter(|number| number.fract() == 0.0);
    // 2^53: beyond, a float cannot tell one step from the next.
    let exact = exact.filter(|number| number.abs() <= 9_007_199_254_740_992.0);
    #[expect(clippy::cast_possible_truncation, reason = "whole, and within 2^53")]
    let exact = exact.map(|number| number as i64);
    value.as_i64().or(exact)
}

/// Strict JSON has no NaN, so loggers quote it, and some quote every result. Other quoted digits may be an id or a date.
fn number(value: &Value, is_metric: impl FnOnce(&str) -> bool) -> Option<f64> {
    let Some(text) = value.as_str() else {
        return value.as_f64();
    };
    let text = text
        .strip_prefix(MARK)
        .or_else(|| is_metric(bare(text)).then_some(text))?;
    bare(text).parse().ok() // It is other text.
}

/// Whether the quoted value of a field has the form of a measurement, as a `float32` has after `default=str`.
fn is_measurement(name: &str, text: &str) -> bool {
    (text.contains('.') || text.contains("e-") || text == "nan") && !names_text(name)
}

/// Whether a field of this lower-case name holds text, whatever that looks like.
pub(super) fn names_text(name: &str) -> bool {
    const NAMES: &str = "version ver release python torch cuda id name tag label date time timestamp model text output answer \
        prediction pred target message msg note comment hash commit job";
    parts(name).last().is_some_and(|part| is_among(part, NAMES))
}

/// The fields of an object. Its step is among their values. Quoted numbers count if they are fractions, for results, and for the names that `is_known`.
pub(super) fn fields(object: &Map<String, Value>, is_known: &dyn Fn(&str) -> bool) -> Fields {
    let mut fields = Fields::default();
    collect(object, "", is_known, &mut fields);
    fields
}

fn collect(
    object: &Map<String, Value>,
    above: &str,
    is_known: &dyn Fn(&str) -> bool,
    fields: &mut Fields,
) {
    for (key, value) in object {
        let name = match above {
            "" => key.clone(),
            above => format!("{above}/{key}"),
        };
        let is_metric = |text: &str| {
            let lower = name.to_ascii_lowercase();
            is_known(&name) || is_result(&lower) || is_measurement(&lower, text)
        };
        if let Value::Object(inner) = value
            && name.len() <= MAX_PREFIX_BYTES
        {
            collect(inner, &name, is_known, fields);
        } else if let Some(number) = number(value, is_metric) {
            fields.values.push((name, number));
        } else {
            if fields.list.is_none() && has_fraction(value) {
                fields.list = Some(name.clone());
            }
            fields.blanks.push(name);
        }
    }
}

/// Lists of whole numbers are mostly shapes or ids.
fn has_fraction(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_fraction),
        Value::Object(members) => members.values().any(has_fraction),
        other => other.is_f64(),
    }
}
