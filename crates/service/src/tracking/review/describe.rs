//! The old and new values of an edit, as the audit log shows them.

use ::tracking::{Edit, Entity, Kind, Section, Status};

use super::Before;
use crate::records::registered::{SOURCE, title};
use crate::tracking::registry::ALIAS;

/// Characters of one value, and bytes of all, in an audit entry.
const MAX_VALUE_CHARACTERS: usize = 200;
const MAX_DESCRIPTION_BYTES: usize = 128 << 10;

/// The attributes of a run that only describe its state. Every other that a client sets says what it ran or produced.
const ANNOTATIONS: [&str; 7] = [
    "clearml/enqueued",
    "clearml/fields/deleted",
    "clearml/fields/published",
    "clearml/fields/status_",
    "clearml/fields/system_tags",
    "clearml/hyperparams/",
    "clearml/runtime/",
];

/// muster's own attributes have other prefixes.
pub(super) fn is_of_client(attribute: &str) -> bool {
    attribute.starts_with("clearml/") || attribute.starts_with("mlflow/")
}

fn is_annotation(attribute: &str) -> bool {
    ANNOTATIONS
        .iter()
        .any(|prefix| attribute.starts_with(prefix))
}

/// Long values are shown from just before their first difference.
pub(in crate::tracking) fn quoted(values: &[Option<String>; 2]) -> [String; 2] {
    const CONTEXT: usize = 40;
    let [old, new] = values
        .each_ref()
        .map(|value| value.as_deref().unwrap_or_default().chars());
    let common = old.zip(new).take_while(|(old, new)| old == new).count();
    let skipped = if common + CONTEXT > MAX_VALUE_CHARACTERS {
        common - CONTEXT
    } else {
        0
    };
    values.each_ref().map(|value| {
        let Some(value) = value else {
            return "none".to_owned();
        };
        let shown: String = value
            .chars()
            .skip(skipped)
            .take(MAX_VALUE_CHARACTERS)
            .collect();
        match shown.len() == value.len() {
            true => format!("{value:?}"),
            false => format!(
                "{shown:?} (from character {} of {} bytes)",
                skipped + 1,
                value.len()
            ),
        }
    })
}

/// Joins the parts of a description, and counts those that do not fit.
pub(in crate::tracking) fn joined(parts: impl Iterator<Item = String>) -> String {
    let (mut text, mut more) = (String::new(), 0);
    for part in parts {
        match text.len() {
            0 => text = part,
            1..MAX_DESCRIPTION_BYTES => text.extend(["; ", &part]),
            _ => more += 1,
        }
    }
    if more > 0 {
        format!("{text}; and {more} more")
    } else {
        text
    }
}

fn last_values(run: &Entity) -> String {
    joined(run.metrics.iter().map(|(name, summary)| {
        format!(
            "{name} = {} ({} to {})",
            summary.last.value(),
            summary.min(),
            summary.max()
        )
    }))
}

fn attribute_title(entity: &Entity, name: &str) -> String {
    match name.strip_prefix(ALIAS) {
        Some(alias) => format!("version of {}@{alias}", entity.name),
        None if entity.kind == Kind::ModelVersion => format!("{name} of {}", title(entity)),
        None => format!("{name} of {}", entity.name),
    }
}

/// ClearML's `execute_remotely` finishes its task, stops it, and then enqueues or resets it. That changes no result if there is none yet.
fn is_handed_over(before: &Before, edit: &Edit) -> bool {
    let run = &before.entity;
    let is_step = matches!(
        (run.status, edit),
        (Status::Finished, Edit::Status(Status::Stopped))
            | (
                Status::Stopped,
                Edit::Status(Status::Queued | Status::Draft) | Edit::ClearEvents
            )
    );
    let has_outputs = ["clearml/artifacts/", "clearml/fields/models"]
        .iter()
        .any(|prefix| run.attributes_under(prefix).next().is_some());
    let has_metrics = run
        .metrics
        .keys()
        .any(|name| !name.starts_with(":monitor:"));
    is_step
        && run.attribute(Entity::CLIENT) == "clearml"
        && run.execution.is_none()
        && !has_outputs
        && !has_metrics
}

/// What an edit changes, and whether that is a result of the run.
pub(super) fn describe(before: &Before, edit: &Edit) -> Option<(String, bool)> {
    let entity = &before.entity;
    let is_settled = before.is_over() || entity.kind != Kind::Run;
    let has_ended_before = is_settled || entity.attributes.contains_key(Entity::EDITED);
    let (what, values, is_result) = match edit {
        Edit::Remove if entity.kind == Kind::RegisteredModel => {
            let aliases = entity
                .attributes_under(ALIAS)
                .map(|(alias, version)| format!("@{alias} was version {version}"));
            return Some((
                joined([entity.name.clone()].into_iter().chain(aliases)),
                false,
            ));
        }
        Edit::Remove if entity.kind == Kind::ModelVersion => {
            let text = format!(
                "{}, with the source {:?}",
                title(entity),
                entity.attribute(SOURCE)
            );
            return Some((text, false));
        }
        Edit::Status(new)
            if *new != entity.status
                && entity.status != Status::Queued
                && (is_settled || new.is_final()) =>
        {
            let mut text = format!("status: {} -> {}", entity.status.word(), new.word());
            // The log files of a job that still runs have not been read to their ends.
            if has_ended_before || before.execution.is_none() {
                text = format!("{text}, with the last values [{}]", last_values(entity));
            }
            return Some((text, !is_handed_over(before, edit)));
        }
        Edit::ClearEvents => {
            return Some((
                format!("cleared [{}]", last_values(entity)),
                !is_handed_over(before, edit),
            ));
        }
        Edit::Set(Section::Parameter, name, new) => {
            let values = [entity.parameters.get(name).cloned(), new.clone()];
            (format!("parameter {name}"), values, true)
        }
        Edit::File(path, new) => {
            let files = [entity.files.get(path), new.as_ref()];
            (
                format!("file {path}"),
                texts(files.map(|file| Some(file?.hash))),
                true,
            )
        }
        Edit::Ended(Some(new)) if before.is_over() => {
            let times = [entity.ended.map(|at| at.0), Some(new.0)];
            ("end time".to_owned(), texts(times), false)
        }
        _ if has_ended_before => later_change(entity, edit)?,
        _ => return None,
    };
    // Until a run has ended once, new values are its record, and only replacements are changes.
    if values[0] == values[1] || !has_ended_before && values[0].is_none() {
        return None;
    }
    let [old, new] = quoted(&values);
    Some((format!("{what}: {old} -> {new}"), is_result))
}

/// What counts as a change only once a run has ended: its title, the old and new value, and whether it is a result.
fn later_change(entity: &Entity, edit: &Edit) -> Option<(String, [Option<String>; 2], bool)> {
    let is_run = entity.kind == Kind::Run;
    let (what, values, is_result) = match edit {
        Edit::Name(new) => ("name", texts([Some(&entity.name), Some(new)]), false),
        Edit::Notes(new) => ("notes", texts([Some(&entity.notes), Some(new)]), false),
        Edit::Project(new) => ("project", texts([entity.project, *new]), false),
        // The parent decides which job's result a run is.
        Edit::Parent(new) => ("parent", texts([entity.parent, *new]), is_run),
        Edit::Started(new) => {
            let times = [entity.started, *new].map(|at| Some(at?.0));
            ("start time", texts(times), false)
        }
        Edit::Set(Section::Tag, name, new) => {
            let values = [entity.tags.get(name).cloned(), new.clone()];
            // These say who ran which code.
            let is_origin = name == "mlflow.user" || name.starts_with("mlflow.source.");
            return Some((format!("tag {name}"), values, is_run && is_origin));
        }
        Edit::Set(Section::Attribute, name, new) if !is_run || is_of_client(name) => {
            let values = [entity.attributes.get(name).cloned(), new.clone()];
            return Some((
                attribute_title(entity, name),
                values,
                is_run && !is_annotation(name),
            ));
        }
        _ => return None,
    };
    Some((what.to_owned(), values, is_result))
}

fn texts(values: [Option<impl ToString>; 2]) -> [Option<String>; 2] {
    values.map(|value| value.map(|value| value.to_string()))
}
