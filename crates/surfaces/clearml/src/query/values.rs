//! Finds, orders and copies the values of documents.

use std::cmp::Ordering;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::Error;
use crate::documents::{items, time};

/// The keys along a path. A key's own `.`, `$`, `__` and `%` are escaped in it.
fn keys(path: &str) -> Vec<String> {
    let unescape = |part: &str| {
        part.replace("%2E", ".")
            .replace("%24", "$")
            .replace("%_", "_")
    };
    let key = |part: &str| part.split("%%").map(unescape).collect::<Vec<_>>().join("%");
    path.split('.').map(key).collect()
}

/// The values at a path. Each item of a list on the way counts.
pub(super) fn at<'a>(document: &'a Value, path: &str) -> Vec<&'a Value> {
    keys(path).iter().fold(vec![document], |values, key| {
        values
            .into_iter()
            .flat_map(|value| items(&value[key]))
            .collect()
    })
}

/// A time in the form that documents have, so that it compares as text. One without an offset is in UTC.
pub(super) fn parse_time(text: &str) -> Result<Value, Error> {
    let text = text.trim();
    let local = |_| {
        Ok::<_, jiff::Error>(
            text.parse::<DateTime>()?
                .to_zoned_datetime(TimeZone::UTC)?
                .timestamp(),
        )
    };
    let parsed = text.parse::<jiff::Timestamp>().or_else(local);
    let parsed = parsed
        .map_err(|error| Error::invalid(format!("{text:?} is not a time in ISO 8601: {error}")))?;
    Ok(time(types::Timestamp(
        parsed.as_millisecond().try_into().unwrap_or(0),
    ))
    .into())
}

/// The order of two values of one type.
pub(super) fn compare(one: &Value, other: &Value) -> Option<Ordering> {
    match (one, other) {
        (Value::String(one), Value::String(other)) => Some(one.cmp(other)),
        (Value::Bool(one), Value::Bool(other)) => Some(one.cmp(other)),
        _ => one.as_f64()?.partial_cmp(&other.as_f64()?),
    }
}

/// What a document is sorted by.
#[derive(Debug, PartialEq, PartialOrd)]
pub(super) enum SortKey {
    Number(f64),
    /// Runs of other characters, each with the length and digits of the number after it.
    Natural(Vec<(String, usize, String)>),
    Text(String),
    Other,
}

impl SortKey {
    /// Parameters are text, but sort as numbers if they are. `None` for a missing value, which comes last in both directions.
    pub(super) fn of(document: &Value, path: &str, descending: bool) -> Option<Self> {
        let is_parameter = path.starts_with("hyperparams.") || path.starts_with("metadata.");
        let keys = at(document, path)
            .into_iter()
            .filter(|value| *value != "" || is_parameter);
        let keys = keys.map(|value| {
            let value = if is_parameter && value.is_object() {
                &value["value"]
            } else {
                value
            };
            match value {
                Value::String(text) if is_parameter => Self::of_parameter(text),
                Value::String(text) => Self::Text(text.clone()),
                Value::Bool(flag) => Self::Number(u8::from(*flag).into()),
                other => other.as_f64().map_or(Self::Other, Self::Number),
            }
        });
        // Of a list, the item that would come first.
        keys.reduce(|best, key| {
            if (key > best) == descending {
                key
            } else {
                best
            }
        })
    }

    fn of_parameter(text: &str) -> Self {
        if let Some(number) = text
            .parse()
            .into_iter()
            .find(|number: &f64| number.is_finite())
        {
            return Self::Number(number);
        }
        let (mut rest, mut runs) = (text, Vec::new());
        while !rest.is_empty() {
            let (words, after) = rest.split_at(
                rest.find(|one: char| one.is_ascii_digit())
                    .unwrap_or(rest.len()),
            );
            let (digits, after) = after.split_at(
                after
                    .find(|one: char| !one.is_ascii_digit())
                    .unwrap_or(after.len()),
            );
            let digits = digits.trim_start_matches('0');
            runs.push((words.to_lowercase(), digits.len(), digits.to_owned()));
            rest = after;
        }
        Self::Natural(runs)
    }
}

/// The fields that `paths` name, or all but those with a leading `-`.
pub(super) fn project(document: Value, paths: &[&str]) -> Value {
    let (excluded, included): (Vec<&str>, Vec<_>) =
        paths.iter().partition(|path| path.starts_with('-'));
    let mut projected = document;
    if !included.is_empty() {
        let mut chosen = json!({"id": projected["id"]});
        included
            .iter()
            .for_each(|path| copy(&projected, &mut chosen, &keys(path)));
        projected = chosen;
    }
    excluded
        .iter()
        .for_each(|path| remove(&mut projected, &keys(&path[1..])));
    projected
}

/// The objects on the way to a missing field are kept, as the SDK reads `task.runtime.get(…)` without a check.
fn copy(from: &Value, to: &mut Value, path: &[String]) {
    let [key, rest @ ..] = path else {
        return;
    };
    match &from[key] {
        Value::Null => {}
        value if rest.is_empty() => to[key] = value.clone(),
        value @ Value::Object(_) => {
            if to[key].is_null() {
                to[key] = json!({});
            }
            copy(value, &mut to[key], rest);
        }
        Value::Array(list) => {
            if to[key].is_null() {
                to[key] = list.iter().map(|_| json!({})).collect();
            }
            (0..)
                .zip(list)
                .for_each(|(place, item): (usize, _)| copy(item, &mut to[key][place], rest));
        }
        _ => {}
    }
}

fn remove(from: &mut Value, path: &[String]) {
    match (from, path) {
        (Value::Array(list), _) => list.iter_mut().for_each(|item| remove(item, path)),
        (Value::Object(fields), [key]) => drop(fields.remove(key)),
        (Value::Object(fields), [key, rest @ ..]) => fields
            .get_mut(key)
            .into_iter()
            .for_each(|value| remove(value, rest)),
        _ => {}
    }
}
