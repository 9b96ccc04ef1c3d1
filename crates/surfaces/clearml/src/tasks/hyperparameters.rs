//! Hyperparameters. `Args/lr` and `General/lr` are muster's parameter `lr`; other sections keep their prefix.
//!
//! The value is stored only as the parameter, so that `muster edit` changes what the task reads. An attribute of the same name
//! holds the section, name, type and description.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tracking::{Entity, Section};

use crate::Error;
use crate::documents::{Edits, entries, items, read_map, required};
use crate::tasks::document::CONFIGURATION;

const DETAILS: &str = "clearml/hyperparams/";
const GENERAL: &str = "General";

/// By section and name.
pub(super) fn view(task: &Entity) -> Value {
    view_with(task, &[])
}

/// The same, after setting these parameters. A new one may name its section, as in `Hydra/model.depth`.
pub(super) fn view_with(task: &Entity, changes: &[(String, String)]) -> Value {
    let details = read_map(task, DETAILS);
    let mut sections = json!({});
    let copies = copies_of_arguments(task, changes);
    let changes = copies
        .iter()
        .chain(changes)
        .map(|(key, value)| (key, value));
    for (key, value) in task.parameters.iter().chain(changes) {
        let is_new = !task.parameters.contains_key(key);
        let (section, name) = key
            .split_once('/')
            .filter(|_| is_new)
            .unwrap_or((GENERAL, key));
        let mut item = details
            .get(key)
            .cloned()
            .unwrap_or_else(|| json!({"section": section, "name": name}));
        let text = |name: &str| item[name].as_str().unwrap_or_default().to_owned();
        let (section, name) = (text("section"), text("name"));
        if is_new && sections[&section][&name].is_object() {
            item = sections[&section][&name].take();
        }
        item["value"] = value.as_str().into();
        sections[section][name] = item;
    }
    sections
}

/// The same changes for each section that repeats all arguments. After `task.connect(vars(args))`, its old values would replace the new ones.
fn copies_of_arguments(task: &Entity, changes: &[(String, String)]) -> Vec<(String, String)> {
    let details = read_map(task, DETAILS);
    let mut sections = BTreeMap::<&str, BTreeMap<&str, &String>>::new();
    for (key, item) in &details {
        let place = item["section"].as_str().zip(item["name"].as_str());
        if let Some((section, name)) = place.filter(|_| task.parameters.contains_key(key)) {
            sections.entry(section).or_default().insert(name, key);
        }
    }
    let arguments = sections.remove("Args").unwrap_or_default();
    let mut copies = Vec::new();
    for (section, keys) in sections {
        // A script may change some values between parsing and connecting them.
        let is_same = |(name, key): &(&&str, &&String)| {
            keys.get(*name)
                .is_some_and(|copy| task.parameters[*copy] == task.parameters[**key])
        };
        if section == GENERAL || arguments.keys().all(|name| keys.contains_key(name)) {
            for (name, key) in arguments.iter().filter(is_same) {
                let new = changes.iter().filter(|(changed, _)| changed == *key);
                copies.extend(new.map(|(_, value)| (keys[name].clone(), value.clone())));
            }
        }
    }
    copies
}

/// Warns of other parameters and configuration objects that may be copies of a changed argument, and keep its old value.
pub(crate) fn unchanged_copies(task: &Entity, changes: &[(String, String)]) -> Vec<String> {
    let (details, copies) = (read_map(task, DETAILS), copies_of_arguments(task, changes));
    let is_changed = |key: &String| changes.iter().chain(&copies).any(|(other, _)| other == key);
    let mut warnings = Vec::new();
    for (key, new) in changes {
        let argument = details.get(key).filter(|item| item["section"] == "Args");
        let name = argument.and_then(|item| item["name"].as_str());
        let Some((name, old)) = name.zip(task.parameters.get(key).filter(|old| *old != new)) else {
            continue;
        };
        for (other, value) in &task.parameters {
            if other.rsplit('/').next() == Some(name) && value == old && !is_changed(other) {
                warnings.push(format!(
                    "{other} stays {old}; if the script copies {name} there, add --param {other}={new}"
                ));
            }
        }
        for (object, item) in read_map(task, CONFIGURATION) {
            let has_it = |line: &str| {
                let (left, right) = line.split_once([':', '=']).unwrap_or_default();
                let bare = [' ', '"', '\'', ','];
                left.trim_matches(bare) == name && right.trim_matches(bare) == old
            };
            if item["value"]
                .as_str()
                .is_some_and(|text| text.lines().any(has_it))
            {
                warnings.push(format!(
                    "{name} stays {old} in the configuration object {object}, which --param does not change"
                ));
            }
        }
    }
    warnings
}

/// Warns of each `null` that [`adapt`] had to leave as text.
pub(crate) fn textual_nulls(task: &Entity, changes: &[(String, String)]) -> Vec<String> {
    let details = read_map(task, DETAILS);
    let is_text = |(key, value): &&(String, String)| {
        value == "null"
            && details
                .get(key)
                .is_some_and(|item| item["section"] != "Hydra")
    };
    (changes.iter().filter(is_text))
        .map(|(key, _)| format!("the script gets {key} as the text 'null': ClearML cannot turn a text parameter into None"))
        .collect()
}

/// Warns of changes below a key that may be an integer. The SDK stores them under that key's text, beside the old value.
pub(crate) fn integer_keys(task: &Entity, changes: &[(String, String)]) -> Vec<String> {
    let has_integer = |(key, _): &&(String, String)| {
        task.parameters.contains_key(key) && key.split('/').any(|part| part.parse::<i64>().is_ok())
    };
    (changes.iter().filter(has_integer))
        .map(|(key, _)| format!("{key} keeps its old value if the script's dict has integer keys: ClearML changes only text keys"))
        .collect()
}

/// Gives a changed parameter the name and form in which the task's script reads it.
///
/// # Errors
/// The SDK could not convert the value, and would run the script with its default instead.
pub(crate) fn adapt(task: &Entity, name: &mut String, value: &mut String) -> Result<(), String> {
    // ClearML users know `lr` as `Args/lr` or `General/lr`, and a file of parameters has dots between its levels.
    let plain = ["Args/", "General/"]
        .iter()
        .find_map(|section| name.strip_prefix(section));
    let plain = plain.unwrap_or(name);
    let known = [
        name.clone(),
        plain.to_owned(),
        plain.replace('.', "/"),
        plain.replace('-', "_"),
    ]
    .into_iter()
    .find(|key| task.parameters.contains_key(key));
    *name = known.unwrap_or_else(|| plain.to_owned());

    let details = read_map(task, DETAILS);
    let Some(item) = details.get(name).filter(|item| item["section"] != "Hydra") else {
        return Ok(());
    };
    let old = task.parameters.get(name).map_or("", String::as_str);
    let kind = item["type"].as_str().unwrap_or_default();
    // The SDK stores `None` as no text.
    if value == "null" && (kind != "str" || old.is_empty()) {
        value.clear();
    }
    let is_list = |text: &str| text.trim_start().starts_with(['[', '(']);
    let is_number = value.trim().parse::<f64>().is_ok();
    // argparse reports a bad scalar itself.
    let is_connected = item["section"] != "Args";
    let expected = match kind {
        _ if value.is_empty() => return Ok(()),
        "int" if is_connected && value.trim().parse::<i128>().is_err() => "an integer",
        "float" if is_connected && !is_number => "a number",
        "bool" if !is_number && !["true", "false"].contains(&value.to_lowercase().trim()) => {
            "true or false"
        }
        _ if kind != "str"
            && (is_list(old) || ["list", "tuple"].contains(&kind))
            && !is_list(value)
            && (is_connected || value.contains([',', ' '])) =>
        {
            "a list in brackets"
        }
        _ => return Ok(()),
    };
    Err(format!(
        "its script would not use {name}={value}: it expects {expected}, like {old}"
    ))
}

/// Refuses a change of a parameter that the script connects with `ignore_remote_overrides=True`, unless that flag is changed too.
///
/// # Errors
/// The script would run with its own value.
pub(crate) fn check_overridable(task: &Entity, changes: &[(String, String)]) -> Result<(), String> {
    let details = read_map(task, DETAILS);
    let is_flag = |item: &Value| item["name"] == "_ignore_remote_overrides_";
    for (flag, item) in details.iter().filter(|(_, item)| is_flag(item)) {
        let changed = changes
            .iter()
            .rfind(|(name, _)| name == flag)
            .map(|(_, value)| value);
        let value = changed.or(task.parameters.get(flag));
        if !value.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            continue;
        }
        // The flag of a connected argument parser is alone in the general section.
        let is_alone = details
            .values()
            .all(|other| is_flag(other) || other["section"] != item["section"]);
        let section = if is_alone && item["section"] == GENERAL {
            &json!("Args")
        } else {
            &item["section"]
        };
        let is_ignored = |name: &str| {
            name != flag
                && details
                    .get(name)
                    .is_some_and(|own| own["section"] == *section)
        };
        if let Some((name, value)) = changes.iter().find(|(name, _)| is_ignored(name)) {
            return Err(format!(
                "its script would not use {name}={value}: it ignores remote overrides, unless you add --param {flag}=false"
            ));
        }
    }
    Ok(())
}

pub(super) fn replace(edits: &mut Edits<'_>, sections: &Value) {
    let mut by_key = BTreeMap::new();
    for (section, names) in entries(sections) {
        for (name, item) in entries(names) {
            let is_plain =
                section == "Args" || section == GENERAL && sections["Args"][name].is_null();
            // `General/train/lr` must not take the name of `lr` in the section `train`.
            let is_taken = name
                .match_indices('/')
                .any(|(at, _)| !sections[&name[..at]][&name[at + 1..]].is_null());
            let mut key = if is_plain && !is_taken {
                name.clone()
            } else {
                format!("{section}/{name}")
            }
            .replace(char::is_control, " ");
            while by_key.contains_key(&key) {
                key.push('\'');
            }
            let value = match &item["value"] {
                Value::Null => String::new(),
                Value::String(text) => text.clone(),
                other => other.to_string(),
            };
            let details = json!({"section": section, "name": name, "type": item["type"], "description": item["description"]});
            by_key.insert(key, (value, details));
        }
    }
    for dropped in edits
        .before
        .into_iter()
        .flat_map(|task| task.parameters.keys())
        .filter(|key| !by_key.contains_key(*key))
    {
        // A parameter that ClearML never wrote belongs to the job's submission or to another client.
        if edits
            .before
            .is_some_and(|task| task.attributes.contains_key(&format!("{DETAILS}{dropped}")))
        {
            edits.set_text(Section::Parameter, dropped.clone(), None);
        }
    }
    edits.retain(DETAILS, |key| by_key.contains_key(key));
    for (key, (value, details)) in by_key {
        edits.set(DETAILS, &key, &details);
        edits.set_text(Section::Parameter, key, Some(value));
    }
}

/// `tasks.edit_hyper_params` and `tasks.delete_hyper_params`.
pub(super) fn edit_some(
    task: &Entity,
    edits: &mut Edits<'_>,
    delete: bool,
    input: &Value,
) -> Result<(), Error> {
    let mut sections = if input["replace_hyperparams"] == "all" {
        json!({})
    } else {
        view(task)
    };
    let changed = items(&input["hyperparams"]);
    for item in changed.iter().filter(|item| {
        input["replace_hyperparams"] == "section" || delete && item["name"].is_null()
    }) {
        sections[required(item, "section")?] = json!({});
    }
    for item in changed.iter().filter(|item| !item["name"].is_null()) {
        let (section, name) = (
            &mut sections[required(item, "section")?],
            required(item, "name")?,
        );
        match delete {
            true => drop(section.as_object_mut().and_then(|names| names.remove(name))),
            false => section[name] = item.clone(),
        }
    }
    replace(edits, &sections);
    Ok(())
}
