//! The `get_all` calls. The index narrows a search by ids and exact names; the rest is evaluated on the documents.

mod condition;
pub(crate) mod schema;
#[cfg(test)]
mod tests;
mod values;

use std::cmp::Ordering;

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Filter, Query};
use tracking::{Entity, Kind, Part};

use self::condition::{ALL_FIELDS, ANY_FIELD, Condition};
use self::schema::{Schema, top};
use self::values::{SortKey, project};
use crate::Error;
use crate::documents::{DELETED, entries, items, texts};

/// A scroll id is this and the number of documents that were returned, so that any node can continue.
const SCROLL: &str = "position-";

fn projection(input: &Value) -> Vec<&str> {
    let name = if items(&input["projection"]).is_empty() {
        "only_fields"
    } else {
        "projection"
    };
    texts(&input[name]).collect()
}

/// The fields of a document that the call asks for.
pub(crate) fn requested(input: &Value, document: Value) -> Value {
    project(document, &projection(input))
}

/// Whether the call returns, tests or sorts by one of these top-level fields.
pub(crate) fn uses(input: &Value, fields: &[&str]) -> bool {
    let returned = projection(input);
    let several = ANY_FIELD
        .into_iter()
        .chain(ALL_FIELDS)
        .flat_map(|name| texts(&input[name]["fields"]));
    let tested = entries(input)
        .chain(entries(&input["filters"]))
        .map(|(name, _)| name.as_str());
    let searched = input["search_text"].as_str().map(|_| "script");
    let mut paths = (returned.iter().copied())
        .chain(texts(&input["order_by"]))
        .chain(several)
        .chain(tested)
        .chain(searched);
    returned.iter().all(|path| path.starts_with('-'))
        || paths.any(|path| fields.contains(&top(path)))
}

/// The text that a pattern such as `^a\-b$` matches, if there is only one.
fn literal(pattern: &str) -> Option<String> {
    let mut characters = pattern.strip_circumfix('^', '$')?.chars();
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
        (!values.is_empty() && input["filters"][*name].is_null() && values.iter().all(is_plain))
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

fn count(input: &Value, name: &str, least: u64) -> Result<Option<usize>, Error> {
    match (&input[name], input[name].as_u64()) {
        (Value::Null, _) => Ok(None),
        (_, Some(count)) if count >= least => Ok(Some(count.try_into().unwrap_or(usize::MAX))),
        (other, _) => Err(Error::invalid(format!(
            "{name} must be an integer of at least {least}, not {other}"
        ))),
    }
}

/// How many documents are skipped, and how many are returned at most.
fn window(input: &Value) -> Result<(usize, usize), Error> {
    let size = count(input, "size", 1)?;
    if input.get("scroll_id").is_none() && input["start"].is_null() {
        let size = count(input, "page_size", 1)?.or(size).unwrap_or(usize::MAX);
        return Ok((
            count(input, "page", 0)?.unwrap_or(0).saturating_mul(size),
            size,
        ));
    }
    let size = size.ok_or_else(|| Error::invalid("scrolling needs a size"))?;
    let position = match input["scroll_id"].as_str().filter(|id| !id.is_empty()) {
        Some(id) => {
            let position = id
                .strip_prefix(SCROLL)
                .and_then(|number| number.parse().into_iter().next());
            position.ok_or_else(|| Error::invalid(format!("unknown scroll id: {id}")))?
        }
        None => count(input, "start", 0)?.unwrap_or(0),
    };
    Ok(if input["refresh_scroll"] == true {
        (0, size.max(position))
    } else {
        (position, size)
    })
}

/// Turns the documents of `get_all` into those of `get_all_ex`, whose references are objects.
pub(crate) fn expand_references(input: &Value, documents: &mut Value) -> Result<(), Error> {
    const REFERENCES: [&str; 5] = ["user", "company", "project", "parent", "task"];
    let mut paths = projection(input).into_iter();
    if let Some(path) = paths.find(|path| path.contains('.') && REFERENCES.contains(&top(path))) {
        return Err(Error::invalid(format!(
            "muster does not return the fields of referenced documents: {path}"
        )));
    }
    for document in documents.as_array_mut().into_iter().flatten() {
        for name in REFERENCES {
            if let Some(id) = document.get_mut(name).filter(|id| id.is_string()) {
                *id = json!({"id": id});
            }
        }
    }
    Ok(())
}

fn sort(documents: &mut Vec<Value>, order: &str) {
    let (path, descending) = (order.trim_start_matches('-'), order.starts_with('-'));
    let mut keyed: Vec<_> = (documents.drain(..))
        .map(|document| (SortKey::of(&document, path, descending), document))
        .collect();
    keyed.sort_by(|(one, _), (other, _)| {
        let order = one.partial_cmp(other).unwrap_or(Ordering::Equal);
        one.is_none()
            .cmp(&other.is_none())
            .then(if descending { order.reverse() } else { order })
    });
    documents.extend(keyed.into_iter().map(|(_, document)| document));
}

/// The answer to a call: the documents, filtered, sorted, paged and projected, in the field `name`.
pub(crate) fn answer(
    (name, schema): (&str, Schema),
    input: &Value,
    all: impl IntoIterator<Item = Value>,
) -> Result<Value, Error> {
    let (condition, (start, size), returned) = (
        Condition::of(schema, input)?,
        window(input)?,
        projection(input),
    );
    // muster does not rank the results of a text search.
    let orders: Vec<_> = texts(&input["order_by"])
        .filter(|order| *order != "@text_score")
        .collect();
    returned.iter().try_for_each(|path| schema.check(path))?;
    for path in &orders {
        schema.test_of(path)?;
    }
    let shows_hidden =
        !schema.hides || input["search_hidden"] == true || !items(&input["id"]).is_empty();
    let mut documents = Vec::new();
    for document in all {
        let is_shown = shows_hidden || texts(&document["system_tags"]).all(|tag| tag != "hidden");
        if is_shown && document[DELETED] != true && condition.holds(&document)? {
            documents.push(document);
        }
    }
    orders
        .iter()
        .rev()
        .for_each(|order| sort(&mut documents, order));
    let page: Vec<_> = documents
        .into_iter()
        .skip(start)
        .take(size)
        .map(|document| project(document, &returned))
        .collect();
    let mut answer = json!({});
    if input.get("scroll_id").is_some() {
        answer["scroll_id"] = format!("{SCROLL}{}", start.saturating_add(page.len())).into();
    }
    answer[name] = page.into();
    Ok(answer)
}
