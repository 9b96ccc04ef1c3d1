//! Reads the conditions of a `get_all` call, and tests documents against them.

use std::cmp::Ordering;

use fancy_regex::{Regex, RegexBuilder};
use serde_json::Value;

use super::schema::{Schema, Test, is_option, top};
use super::values::{at, compare, parse_time};
use crate::Error;
use crate::documents::{entries, items, texts};

/// These test several fields, of which any or all must match.
pub(super) const ANY_FIELD: [&str; 2] = ["_any_", "_or_"];
pub(super) const ALL_FIELDS: [&str; 2] = ["_all_", "_and_"];

pub(super) enum Condition {
    All(Vec<Self>),
    Any(Vec<Self>),
    Not(Box<Self>),
    /// The path has no value.
    Missing(String),
    /// A value at the path is in one of these relations to the other.
    Compare(String, &'static [Ordering], Value),
    Matches(String, Regex),
}

const EQUAL: &[Ordering] = &[Ordering::Equal];
const AT_LEAST: &[Ordering] = &[Ordering::Greater, Ordering::Equal];
const AT_MOST: &[Ordering] = &[Ordering::Less, Ordering::Equal];
const RELATIONS: [(&str, &[Ordering]); 4] = [
    (">=", AT_LEAST),
    ("<=", AT_MOST),
    (">", &[Ordering::Greater]),
    ("<", &[Ordering::Less]),
];

impl Condition {
    /// All conditions of a call.
    pub(super) fn of(schema: Schema, input: &Value) -> Result<Self, Error> {
        let mut all = Vec::new();
        for (name, value) in
            entries(input).filter(|(name, value)| !is_option(name) && !value.is_null())
        {
            all.push(match name.as_str() {
                "filters" => {
                    let filters = known_keys(value, name, None)?.iter();
                    let filters = filters.map(|(path, filter)| {
                        schema.test_of(path).and_then(|_| of_filter(path, filter))
                    });
                    Self::All(filters.collect::<Result<_, _>>()?)
                }
                name if ANY_FIELD.contains(&name) => join(false, of_fields(schema, name, value)?),
                name if ALL_FIELDS.contains(&name) => join(true, of_fields(schema, name, value)?),
                _ if !input["filters"][name].is_null() => continue,
                path => match schema.test_of(path)? {
                    Test::Pattern => matching(path, text(value, path)?, false)?,
                    Test::Range => of_range(path, value)?,
                    Test::Equal => join(
                        false,
                        items(value).iter().map(|one| equal(path, one)).collect(),
                    ),
                    Test::List => of_list(path, items(value))?,
                },
            });
        }
        if !input["search_text"].is_null() {
            all.push(of_words(text(&input["search_text"], "search_text")?)?);
        }
        Ok(Self::All(all))
    }

    /// An error if a pattern takes too long.
    pub(super) fn holds(&self, document: &Value) -> Result<bool, Error> {
        let finds = |wanted: bool, parts: &[Self]| {
            let mut results = parts.iter().map(|part| part.holds(document));
            results
                .find(|result| !matches!(result, Ok(holds) if *holds != wanted))
                .unwrap_or(Ok(!wanted))
        };
        match self {
            Self::All(parts) => finds(false, parts),
            Self::Any(parts) => finds(true, parts),
            Self::Not(inner) => Ok(!inner.holds(document)?),
            Self::Missing(path) => Ok(at(document, path).is_empty()),
            Self::Compare(path, relations, other) => {
                let mut orders = at(document, path)
                    .into_iter()
                    .filter_map(|value| compare(value, other));
                Ok(orders.any(|order| relations.contains(&order)))
            }
            Self::Matches(path, pattern) => {
                let mut results = at(document, path)
                    .into_iter()
                    .filter_map(|value| Some(pattern.is_match(value.as_str()?)));
                let found = results
                    .find(|result| !matches!(result, Ok(false)))
                    .unwrap_or(Ok(false));
                found.map_err(|error| {
                    Error::invalid(format!("the pattern for {path} failed: {error}"))
                })
            }
        }
    }
}

/// No parts are no condition.
fn join(needs_all: bool, parts: Vec<Condition>) -> Condition {
    if needs_all || parts.is_empty() {
        Condition::All(parts)
    } else {
        Condition::Any(parts)
    }
}

fn not(condition: Condition) -> Condition {
    Condition::Not(Box::new(condition))
}

fn equal(path: &str, value: &Value) -> Condition {
    match value {
        Value::Null => Condition::Missing(path.to_owned()),
        value => Condition::Compare(path.to_owned(), EQUAL, value.clone()),
    }
}

fn text<'a>(value: &'a Value, name: &str) -> Result<&'a str, Error> {
    value
        .as_str()
        .ok_or_else(|| Error::invalid(format!("{name} takes text, not {value}")))
}

fn known_keys<'a>(
    value: &'a Value,
    name: &str,
    known: Option<&[&str]>,
) -> Result<&'a serde_json::Map<String, Value>, Error> {
    let object = value
        .as_object()
        .ok_or_else(|| Error::invalid(format!("{name} takes an object, not {value}")))?;
    match object
        .keys()
        .find(|key| known.is_some_and(|known| !known.contains(&key.as_str())))
    {
        Some(key) => Err(Error::invalid(format!(
            "unknown field or option in {name}: {key}"
        ))),
        None => Ok(object),
    }
}

fn matching(path: &str, pattern: &str, ignores_case: bool) -> Result<Condition, Error> {
    if pattern.is_empty() && !ignores_case {
        return Ok(Condition::All(Vec::new()));
    }
    // Python's `re.escape` also escapes these, which are literal anyway.
    let pattern = if pattern.contains("\\\\") {
        pattern.to_owned()
    } else {
        pattern.replace("\\<", "<").replace("\\>", ">")
    };
    let built = RegexBuilder::new(&pattern)
        .case_insensitive(ignores_case)
        .delegate_size_limit(1 << 20)
        .build();
    let built = built.map_err(|error| Error::invalid(format!("invalid pattern: {error}")))?;
    Ok(Condition::Matches(path.to_owned(), built))
}

/// `[least, greatest]`, of which one may be null, or bounds such as `>=2026-12-01`. Without a least value, a missing one matches.
fn of_range(path: &str, value: &Value) -> Result<Condition, Error> {
    let is_number = ["last_metrics", "last_iteration", "active_duration"].contains(&top(path));
    let bound = |relations, value: &Value| {
        let value = match value {
            Value::Number(_) if is_number => value.clone(),
            Value::String(text) if is_number => text.parse::<f64>().map_or_else(
                |_| value.clone(),
                |number| number.clamp(f64::MIN, f64::MAX).into(),
            ),
            other => parse_time(text(other, path)?)?,
        };
        Ok(Condition::Compare(path.to_owned(), relations, value))
    };
    let relation = |value: &Value| {
        let found = |(sign, relations): (&str, _)| {
            Some((relations, Value::from(value.as_str()?.strip_prefix(sign)?)))
        };
        RELATIONS.into_iter().find_map(found)
    };
    match items(value) {
        [Value::Null, Value::Null] => Err(Error::invalid(format!(
            "the range of {path} needs a least or a greatest value"
        ))),
        pair @ [least, greatest] if pair.iter().all(|value| relation(value).is_none()) => {
            Ok(match (least, greatest) {
                (Value::Null, _) => Condition::Any(vec![
                    bound(AT_MOST, greatest)?,
                    Condition::Missing(path.to_owned()),
                ]),
                (_, Value::Null) => bound(AT_LEAST, least)?,
                _ => Condition::All(vec![bound(AT_LEAST, least)?, bound(AT_MOST, greatest)?]),
            })
        }
        values => {
            let bounds = values.iter().map(|value| match relation(value) {
                Some((relations, value)) => bound(relations, &value),
                None if is_number => Err(Error::invalid(format!(
                    "{path} takes a least and a greatest value"
                ))),
                None => bound(EQUAL, value),
            });
            bounds.collect::<Result<_, _>>().map(Condition::All)
        }
    }
}

/// Values fall into three groups: any of them, all of them (after `__$all` or `__$and`), and none of them (after `__$not`, or with a
/// leading `-` until there is an operator). The first item decides whether every group must hold, or only one, as after `__$or`.
/// With null, a document without the field matches too.
fn of_list(path: &str, values: &[Value]) -> Result<Condition, Error> {
    let (mut any, mut all, mut none) = (Vec::new(), Vec::new(), Vec::new());
    let (mut needs_all, mut has_operator, mut negates) = (false, false, false);
    for value in values {
        let text = if value.is_null() {
            ""
        } else {
            text(value, path)?
        };
        let is_negated = std::mem::take(&mut negates);
        match (text, text.strip_prefix('-')) {
            _ if value.is_null() => {}
            ("__$nop", _) => (needs_all, has_operator) = (false, false),
            _ if text.starts_with("__$") && is_negated => {
                return Err(Error::invalid(format!("__$not in {path} needs a value")));
            }
            ("__$not", _) => negates = true,
            ("__$all" | "__$and", _) => (needs_all, has_operator) = (true, true),
            ("__$any" | "__$or", _) => (needs_all, has_operator) = (false, true),
            _ if text.starts_with("__$") => {
                return Err(Error::invalid(format!(
                    "unknown operator in {path}: {text}"
                )));
            }
            _ if is_negated => none.push(equal(path, value)),
            (_, Some("")) if !has_operator => {
                return Err(Error::invalid(format!("- in {path} needs a value")));
            }
            (_, Some(excluded)) if !has_operator => none.push(equal(path, &excluded.into())),
            _ if needs_all => all.push(equal(path, value)),
            _ => any.push(equal(path, value)),
        }
    }
    if negates {
        return Err(Error::invalid(format!("__$not in {path} needs a value")));
    }
    let groups = [
        (!any.is_empty()).then(|| Condition::Any(any)),
        (!all.is_empty()).then(|| Condition::All(all)),
        (!none.is_empty()).then(|| not(Condition::Any(none))),
    ];
    let groups: Vec<_> = groups.into_iter().flatten().collect();
    let needs_one = values
        .first()
        .is_some_and(|first| first == "__$or" || first == "__$any");
    let listed = (!groups.is_empty()).then(|| join(!needs_one, groups));
    let missing = values
        .contains(&Value::Null)
        .then(|| Condition::Missing(path.to_owned()));
    Ok(join(false, listed.into_iter().chain(missing).collect()))
}

/// `{"any": {"include": […], "exclude": […]}, "all": {…}, "op": "and"}`
fn of_filter(path: &str, filter: &Value) -> Result<Condition, Error> {
    let mut groups = Vec::new();
    for (name, group) in known_keys(filter, path, Some(&["any", "all", "op"]))? {
        if name != "op" && !group.is_null() {
            known_keys(group, path, Some(&["include", "exclude"]))?;
            let included = items(&group["include"])
                .iter()
                .map(|value| equal(path, value));
            let excluded = items(&group["exclude"])
                .iter()
                .map(|value| not(equal(path, value)));
            let parts: Vec<_> = included.chain(excluded).collect();
            groups.extend((!parts.is_empty()).then(|| join(name == "all", parts)));
        }
    }
    match filter["op"].as_str().unwrap_or("and") {
        op @ ("and" | "or") => Ok(join(op == "and", groups)),
        other => Err(Error::invalid(format!(
            "unknown operator in {path}: {other}"
        ))),
    }
}

/// `{"fields": […], "pattern": …}`, or with `datetime`.
fn of_fields(schema: Schema, name: &str, value: &Value) -> Result<Vec<Condition>, Error> {
    known_keys(value, name, Some(&["fields", "pattern", "datetime"]))?;
    let test = |path: &str| match (schema.test_of(path)?, &value["pattern"], &value["datetime"]) {
        (_, Value::String(pattern), Value::Null) => matching(path, pattern, true),
        (Test::Range, Value::Null, times) if !times.is_null() => of_range(path, times),
        _ => Err(Error::invalid(format!(
            "{name} needs either a pattern, or a datetime and fields that are times"
        ))),
    };
    texts(&value["fields"]).map(test).collect()
}

/// Any of the words, or all phrases in quotes, and no word after a `-`.
fn of_words(search: &str) -> Result<Condition, Error> {
    const FIELDS: [&str; 6] = [
        "id",
        "name",
        "comment",
        "description",
        "script.repository",
        "script.entry_point",
    ];
    let anywhere = |text: &str| {
        let tests = FIELDS.map(|path| matching(path, &fancy_regex::escape(text), true));
        tests
            .into_iter()
            .collect::<Result<_, _>>()
            .map(Condition::Any)
    };
    let (mut words, mut phrases, mut excluded) = (Vec::new(), Vec::new(), Vec::new());
    for (place, part) in search.split('"').enumerate() {
        if place % 2 == 1 {
            phrases.push(anywhere(part)?);
            continue;
        }
        for word in part.split_whitespace() {
            match word.strip_prefix('-') {
                Some(word) if !word.is_empty() => excluded.push(not(anywhere(word)?)),
                _ => words.push(anywhere(word)?),
            }
        }
    }
    excluded.push(if phrases.is_empty() {
        join(false, words)
    } else {
        Condition::All(phrases)
    });
    Ok(Condition::All(excluded))
}
