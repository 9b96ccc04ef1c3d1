//! What tracking clients recorded of a run's code, packages, configuration and data.

use std::collections::BTreeMap;

use ::tracking::{Entity, Part};
use serde_json::Value;
use types::BlobHash;

const CONFIGURATION: &str = "clearml/configuration/";
/// Followed by `NAME/DIGEST`.
const DATASET: &str = "mlflow/input/";
/// Each title, with the field of a `ClearML` script and the tag of an MLflow run that hold it.
const CODE: [(&str, &str, Option<&str>); 5] = [
    ("script", "entry_point", Some("mlflow.source.name")),
    ("script directory", "working_dir", None),
    (
        "repository",
        "repository",
        Some("mlflow.source.git.repoURL"),
    ),
    ("commit", "version_num", Some("mlflow.source.git.commit")),
    ("uncommitted changes", "diff", None),
];
/// A longer value does not fit into a table.
const MAX_SHOWN_BYTES: usize = 100;

/// What [`details`] reads, beside the tags.
pub(super) fn parts() -> Vec<Part> {
    let prefixes = [Entity::SCRIPT, CONFIGURATION, DATASET];
    prefixes
        .map(|prefix| Part::Attributes(prefix.to_owned()))
        .into()
}

pub(super) fn details(run: &Entity) -> Vec<(String, String)> {
    let json = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
    let script = |field: &str| json(run.attribute(&format!("{}{field}", Entity::SCRIPT)));
    let mut details = Vec::new();
    for (title, field, tag) in CODE {
        let tag = tag.and_then(|name| run.tags.get(name).cloned());
        details.push((
            title.to_owned(),
            tag.unwrap_or_else(|| text_of(&script(field))),
        ));
    }

    let mut lists = BTreeMap::<String, Vec<String>>::new();
    let requirements = ["pip", "conda"].map(|tool| text_of(&script("requirements")[tool]));
    for line in requirements
        .iter()
        .flat_map(|list| list.lines())
        .map(str::trim)
    {
        let name = line.split([' ', '=', '<', '>', '~', '!']).next();
        if let Some(name) = name.filter(|name| !name.is_empty() && !name.starts_with('#')) {
            let list = lists.entry(format!("requirement {name}")).or_default();
            list.push(line.to_owned());
        }
    }
    for (input, stored) in run.attributes_under(DATASET) {
        let (name, digest) = input.rsplit_once('/').unwrap_or((input, ""));
        let list = lists.entry(format!("input {name}")).or_default();
        let stored = json(stored);
        let mut tags = stored["tags"].as_array().into_iter().flatten();
        list.push(match tags.find(|tag| tag["key"] == "mlflow.data.context") {
            Some(context) => format!("{digest} ({})", text_of(&context["value"])),
            None => digest.to_owned(),
        });
    }
    details.extend(
        lists
            .into_iter()
            .map(|(title, list)| (title, list.join(", "))),
    );

    for (name, object) in run.attributes_under(CONFIGURATION) {
        details.push((
            format!("configuration {name}"),
            text_of(&json(object)["value"]),
        ));
    }
    details.retain(|(_, value)| !value.is_empty());
    Vec::from_iter(
        details
            .into_iter()
            .map(|(title, value)| (title, shortened(value))),
    )
}

/// `ClearML` sends requirements as one text or as a list of lines.
fn text_of(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(lines) => Vec::from_iter(lines.iter().map(text_of)).join("\n"),
        other => other.to_string(),
    }
}

fn shortened(value: String) -> String {
    if value.len() <= MAX_SHOWN_BYTES && !value.contains(char::is_control) {
        return value;
    }
    let hash = BlobHash::of(value.as_bytes()).to_string();
    format!("{} bytes, hash {}", value.len(), &hash[..12])
}
