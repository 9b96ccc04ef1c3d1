//! The `get_all` calls. The index narrows a search by ids and exact names; the rest is evaluated on the documents.

use std::cmp::Ordering;

use regex::{Regex, RegexBuilder};
use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Filter, Query};
use tracking::{Entity, Kind, Part};

use crate::Error;
use crate::documents::{DELETED, entries, items, texts};

/// Parameters that are not conditions on a field.
const OPTIONS: [&str; 19] = [
    "method",
    "only_fields",
    "order_by",
    "page",
    "page_size",
    "size",
    "scroll_id",
    "refresh_scroll",
    "search_hidden",
    "shallow_search",
    "include_subprojects",
    "allow_public",
    "check_own_contents",
    "max_task_entries",
    "last_seen",
    "_all_",
    "_any_",
    "search_text",
    "filters",
];

/// The value at a dotted path.
fn at<'a>(document: &'a Value, path: &str) -> &'a Value {
    path.split('.').fold(document, |value, name| &value[name])
}

fn conditions(input: &Value) -> impl Iterator<Item = (&String, &Value)> {
    entries(input)
        .filter(|(name, value)| !OPTIONS.contains(&name.as_str()) && !items(value).is_empty())
}

/// Whether the call returns, tests or sorts by one of these top-level fields.
pub(crate) fn uses(input: &Value, fields: &[&str]) -> bool {
    let patterns = ["_all_", "_any_"]
        .into_iter()
        .flat_map(|name| texts(&input[name]["fields"]));
    let mut paths = texts(&input["only_fields"])
        .chain(texts(&input["order_by"]))
        .chain(patterns)
        .chain(conditions(input).map(|(name, _)| name.as_str()));
    items(&input["only_fields"]).is_empty()
        || paths.any(|path| {
            path.trim_start_matches('-')
                .split('.')
                .next()
                .is_some_and(|top| fields.contains(&top))
        })
}

/// The text that a pattern such as `^a\-b$` matches, if there is only one.
fn literal(pattern: &str) -> Option<String> {
    let mut characters = pattern.strip_prefix('^')?.strip_suffix('$')?.chars();
    let mut text = String::new();
    while let Some(character) = characters.next() {
        text.push(match character {
            '\\' => characters
                .next()
                .filter(|escaped| !escaped.is_alphanumeric())?,
            special if ".*+?()[]{}|^$".contains(special) => return None,
            plain => plain,
        });
    }
    Some(text)
}

/// Loads the candidates of a call. `references` are the fields that hold ids of other entities.
pub(crate) async fn candidates(
    tracker: &Tracker,
    kind: Kind,
    input: &Value,
    references: &[(&str, Field)],
    parts: Vec<Part>,
) -> Result<Vec<Entity>, Error> {
    let plain = |(name, field): &(&str, Field)| -> Option<Filter> {
        let values = items(&input[*name]);
        let is_plain = |value: &Value| {
            value
                .as_str()
                .is_some_and(|text| !text.starts_with(['-', '_']))
        };
        (!values.is_empty() && values.iter().all(is_plain))
            .then(|| field.clone().among(texts(&input[*name])))
    };
    let mut filters: Vec<_> = [("id", Field::Id)]
        .iter()
        .chain(references)
        .filter_map(plain)
        .collect();
    filters.extend(
        input["name"]
            .as_str()
            .and_then(literal)
            .map(|name| Field::Name.equals(name)),
    );
    Ok(tracker
        .search(Query::all(kind, filters).with(parts))
        .await?
        .entities)
}

fn pattern(text: &str) -> Result<Regex, Error> {
    let built = RegexBuilder::new(text)
        .case_insensitive(literal(text).is_none())
        .size_limit(1 << 20)
        .build();
    built.map_err(|error| Error::invalid(format!("invalid pattern: {error}")))
}

/// A list matches if any value does, or all after `__$all`. A value after `__$not` or `-` must be absent.
fn matches_list(actual: &Value, wanted: &[Value]) -> bool {
    let has = |value: &Value| {
        items(actual).contains(value) || value.is_null() && items(actual).is_empty()
    };
    let (mut needs_all, mut negates, mut any) = (false, false, None);
    for value in wanted {
        let text = value.as_str().unwrap_or_default();
        let holds = match (text, text.strip_prefix('-')) {
            ("__$all" | "__$and", _) => {
                needs_all = true;
                true
            }
            ("__$any" | "__$or", _) => {
                needs_all = false;
                true
            }
            ("__$not", _) => {
                negates = true;
                true
            }
            _ if std::mem::take(&mut negates) => !has(value),
            (_, Some(excluded)) => !has(&excluded.into()),
            _ if text.starts_with(['<', '>']) => in_range(actual, text),
            _ if needs_all => has(value),
            _ => {
                any = Some(any == Some(true) || has(value));
                true
            }
        };
        if !holds {
            return false;
        }
    }
    any != Some(false)
}

/// A bound such as `>=2026-12-01T10:00:00`; times in UTC compare as text.
fn in_range(actual: &Value, bound: &str) -> bool {
    let limit = bound.trim_start_matches(['<', '>', '=']);
    match actual
        .as_str()
        .map(|actual| actual.cmp(limit.trim().replace(' ', "T").as_str()))
    {
        Some(Ordering::Equal) => bound.contains('='),
        Some(order) => order.is_gt() == bound.starts_with('>'),
        None => false,
    }
}

fn compare(one: &Value, other: &Value) -> Ordering {
    let numbers = one
        .as_f64()
        .partial_cmp(&other.as_f64())
        .unwrap_or(Ordering::Equal);
    numbers.then(one.as_str().cmp(&other.as_str()))
}

fn retain_matches(input: &Value, documents: &mut Vec<Value>) -> Result<(), Error> {
    let shows_hidden = input["search_hidden"] == true
        || !items(&input["id"]).is_empty()
        || input["name"].as_str().and_then(literal).is_some();
    documents.retain(|document| {
        document[DELETED] != true
            && (shows_hidden || texts(&document["system_tags"]).all(|tag| tag != "hidden"))
    });
    let finds =
        |pattern: &Regex, value: &Value| value.as_str().is_some_and(|text| pattern.is_match(text));
    for (name, wanted) in conditions(input) {
        match wanted.as_str().filter(|_| {
            matches!(
                name.as_str(),
                "name" | "comment" | "description" | "basename"
            )
        }) {
            Some(text) => pattern(text)
                .map(|pattern| documents.retain(|document| finds(&pattern, &document[name])))?,
            None => documents.retain(|document| matches_list(at(document, name), items(wanted))),
        }
    }
    for (name, needs_all) in [("_all_", true), ("_any_", false)] {
        if let Some(pattern) = input[name]["pattern"].as_str().map(pattern).transpose()? {
            let fields = &input[name]["fields"];
            documents.retain(|document| {
                texts(fields).any(|path| finds(&pattern, at(document, path)) != needs_all)
                    != needs_all
            });
        }
    }
    if let Some(text) = input["search_text"].as_str() {
        let words = pattern(
            &text
                .split_whitespace()
                .map(regex::escape)
                .collect::<Vec<_>>()
                .join("|"),
        )?;
        documents.retain(|document| {
            ["id", "name", "comment"]
                .into_iter()
                .any(|name| finds(&words, &document[name]))
        });
    }
    Ok(())
}

/// Filters, sorts, pages and projects documents as the call asks.
pub(crate) fn select(input: &Value, mut documents: Vec<Value>) -> Result<Vec<Value>, Error> {
    retain_matches(input, &mut documents)?;
    for key in items(&input["order_by"])
        .iter()
        .rev()
        .filter_map(Value::as_str)
    {
        let path = key.trim_start_matches('-');
        documents.sort_by(|one, other| {
            let (one, other) = (at(one, path), at(other, path));
            one.is_null().cmp(&other.is_null()).then(if key == path {
                compare(one, other)
            } else {
                compare(other, one)
            })
        });
    }
    let count = |name: &str| {
        input[name]
            .as_u64()
            .and_then(|count| usize::try_from(count).into_iter().next())
    };
    let size = count("page_size").or(count("size")).unwrap_or(usize::MAX);
    let page = documents
        .into_iter()
        .skip(count("page").unwrap_or(0).saturating_mul(size))
        .take(size);
    Ok(page
        .map(|document| project(document, &input["only_fields"]))
        .collect())
}

fn project(document: Value, fields: &Value) -> Value {
    if items(fields).is_empty() {
        return document;
    }
    let mut projected = json!({"id": document["id"]});
    for path in texts(fields) {
        copy_path(&document, &mut projected, path);
    }
    projected
}

/// The objects on the way to a missing field are kept, as the SDK reads `task.runtime.get(…)` without a check.
fn copy_path(from: &Value, to: &mut Value, path: &str) {
    match path.split_once('.') {
        Some((name, rest)) if from[name].is_object() => {
            if to[name].is_null() {
                to[name] = json!({});
            }
            copy_path(&from[name], &mut to[name], rest);
        }
        None if !from[path].is_null() => to[path] = from[path].clone(),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(input: &Value) -> String {
        let documents = vec![
            json!({"id": "a", "name": "ds-1", "system_tags": ["dataset"], "runtime": {"hash": "x"}, "score": 1}),
            json!({"id": "b", "name": "DS-10", "system_tags": ["dataset", "archived"], "score": 10}),
            json!({"id": "c", "name": "train", "system_tags": []}),
            json!({"id": "d", "name": "step", "system_tags": ["hidden"], "score": 2}),
        ];
        select(input, documents)
            .unwrap()
            .iter()
            .map(|one| one["id"].as_str().unwrap().to_owned())
            .collect()
    }

    #[test]
    fn a_projection_keeps_the_parent_of_a_missing_field() {
        let document = json!({"id": "a", "name": "n", "runtime": {"hash": "x"}});
        let fields = json!(["runtime.version", "name.first", "other.field"]);
        assert_eq!(
            project(document, &fields),
            json!({"id": "a", "runtime": {}})
        );
    }

    #[test]
    fn conditions_select_as_the_sdk_expects() {
        for (input, expected) in [
            (json!({"name": r"^ds\-1$"}), "a"),
            (json!({"name": "ds"}), "ab"),
            (
                json!({"system_tags": ["__$all", "dataset", "__$not", "archived"]}),
                "a",
            ),
            (
                json!({"system_tags": ["-archived"], "search_hidden": true}),
                "acd",
            ),
            (
                json!({"_all_": {"fields": ["runtime.hash"], "pattern": "^x$"}}),
                "a",
            ),
            (
                json!({"order_by": ["-score"], "search_hidden": true}),
                "bdac",
            ),
            (json!({"page": 1, "page_size": 2}), "c"),
        ] {
            assert_eq!(ids(&input), expected, "{input}");
        }
    }
}
