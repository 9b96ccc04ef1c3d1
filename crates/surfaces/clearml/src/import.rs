//! Translates the documents of a ClearML server for an import.

use std::collections::BTreeMap;

use api::{ImportKind, ImportRequest};
use serde_json::Value;
use service::{Imported, ServiceError, Tracker};
use tracking::events::Event;
use tracking::query::{Field, Query};
use tracking::{Edit, Entity, Id, Kind, Status};
use types::Timestamp;

use crate::documents::{Edits, FIELDS, field, items, texts};
use crate::{events, models, projects, tasks};

/// The fields of a call that may hold ids.
/// Not `tasks`: the answers to such calls repeat each id, and the SDK looks for the one that it sent.
const ID_FIELDS: [&str; 8] = [
    "id",
    "ids",
    "task",
    "model",
    "project",
    "parent",
    "new_task_project",
    "new_task_parent",
];

/// A project, task or model as muster stores it. The document's `user` is a name, and its URLs are those of this cluster.
///
/// # Errors
/// The service fails.
pub async fn item(tracker: &Tracker, request: &ImportRequest) -> Result<Imported, ServiceError> {
    let mut document = request.document.clone();
    let text = |name: &str| document[name].as_str().unwrap_or_default().to_owned();
    let mut item = Imported {
        source_id: text("id"),
        user: text("user"),
        created: time(&document["created"]),
        updated: time(&document["last_update"]),
        ..Imported::default()
    };
    if !document.is_object() {
        return Ok(item); // The service refuses it for its id.
    }
    document["project"] = request.project.clone().into();

    let mut edits = Edits::new_entity();
    let mut references = Vec::new();
    for (name, value) in document.as_object_mut().into_iter().flatten() {
        match (request.kind, name.as_str()) {
            (ImportKind::Run, "parent") | (ImportKind::Model, "task") => {
                references.push((Kind::Run, value))
            }
            (ImportKind::Model, "parent") => references.push((Kind::Model, value)),
            (ImportKind::Run, "models") => {
                let lists = value
                    .as_object_mut()
                    .into_iter()
                    .flat_map(|lists| lists.values_mut());
                let entries = lists.filter_map(Value::as_array_mut).flatten();
                references.extend(
                    entries.filter_map(|entry| Some((Kind::Model, entry.get_mut("model")?))),
                );
            }
            _ => {}
        }
    }
    for (kind, reference) in references {
        item.unresolved += usize::from(!resolve(tracker, &[kind], reference).await?);
    }
    match request.kind {
        ImportKind::Run => {
            item.skipped = left_behind(tracker, &document).await?;
            task(&mut edits, &mut document);
        }
        ImportKind::Model => {
            item.kind = Kind::Model;
            models::edit(&mut edits, &document);
        }
        ImportKind::Project | ImportKind::RegisteredModel | ImportKind::ModelVersion => {
            item.kind = Kind::Project;
            projects::edit(&mut edits, &document);
        }
    }
    item.edits = edits.list;
    Ok(item)
}

/// What differs from the source although the task is imported.
async fn left_behind(tracker: &Tracker, document: &Value) -> Result<Vec<String>, ServiceError> {
    let links = document["runtime"]["ds_link_count"]
        .as_u64()
        .filter(|count| *count > 0);
    let mut notes =
        Vec::from_iter(links.map(|count| {
            format!("the {count} external files of this Dataset, which remain links")
        }));
    let query = Query::all(
        Kind::Model,
        vec![Field::Parent.equals(document["id"].as_str().unwrap_or_default())],
    );
    let outputs = items(&document["models"]["output"]);
    for model in tracker.search(query).await?.entities {
        if outputs
            .iter()
            .all(|entry| entry["model"] != model.id.to_string())
        {
            notes.push(format!(
                "the removal of its model {}, which the source no longer lists",
                model.id
            ));
        }
    }
    Ok(notes)
}

fn task(edits: &mut Edits<'_>, document: &mut Value) {
    document["output_dest"] = document["output"]["destination"].clone();
    tasks::document::edit(edits, document);
    edits.copy_fields(document, &["status_reason", "status_message"]);
    // It also counts the iterations of plots and samples.
    edits.set(
        FIELDS,
        tasks::document::MODEL_ITERATION,
        &document["last_iteration"],
    );
    let status = match document["status"].as_str().unwrap_or_default() {
        // A queued task is still waiting at the source, and must not run twice.
        "created" | "queued" => Status::Draft,
        "completed" | "closed" | "publishing" | "published" => Status::Finished,
        "failed" => Status::Failed,
        "stopped" => Status::Stopped,
        _ => Status::Lost,
    };
    if document["status"] == "published" {
        let at = document.get("published").or(document.get("status_changed"));
        edits.set(FIELDS, tasks::PUBLISHED, at.unwrap_or(&document["created"]));
    }
    let ended = match status {
        Status::Draft => None,
        Status::Lost => time(&document["last_update"]),
        _ => time(&document["completed"]).or(time(&document["status_changed"])),
    };
    edits.list.extend([
        Edit::Status(status),
        Edit::Started(time(&document["started"])),
        Edit::Ended(ended),
    ]);
}

/// The events of a task or model, and why any were left out.
#[must_use]
pub fn events(documents: &[Value]) -> (Vec<Event>, Vec<String>) {
    let mut skipped = Vec::new();
    let translated = documents.iter().filter_map(|document| {
        let event = events::event_of(document);
        if event.is_none() {
            let (kind, metric) = (&document["type"], &document["metric"]);
            skipped.push(format!("an event of the type {kind} for {metric}, which is unsupported or over a size limit"));
        }
        event
    });
    (translated.collect(), skipped)
}

/// Replaces the ids of imported projects, tasks and models in the input of a call.
pub(crate) async fn resolve_ids(tracker: &Tracker, input: &mut Value) -> Result<(), ServiceError> {
    for name in ID_FIELDS {
        let ids = match input.get_mut(name) {
            Some(Value::Array(ids)) => ids.as_mut_slice(),
            Some(id) => std::slice::from_mut(id),
            None => continue,
        };
        for id in ids {
            resolve(tracker, &[Kind::Run, Kind::Model, Kind::Project], id).await?;
        }
    }
    Ok(())
}

/// Gives imported Datasets their old ids in `documents`. Their stored state names them so, and the SDK looks itself up in it.
pub(crate) fn restore_dataset_ids(tasks: &[Entity], documents: &mut Value) {
    let is_imported_dataset = |task: &&Entity| {
        task.attributes.contains_key(Entity::SOURCE_ID)
            && texts(&field(task, "system_tags")).any(|tag| tag == "dataset")
    };
    let old_ids = tasks
        .iter()
        .filter(is_imported_dataset)
        .map(|task| (task.id.to_string(), task.attribute(Entity::SOURCE_ID)));
    let old_ids = BTreeMap::from_iter(old_ids);
    for document in documents.as_array_mut().into_iter().flatten() {
        if let Some(old) = document["id"].as_str().and_then(|id| old_ids.get(id)) {
            document["id"] = (*old).into();
        }
    }
}

/// The id of a task or model, which an SDK keeps using in the form that it was given.
pub(crate) async fn own_id(tracker: &Tracker, text: &str) -> Result<Option<Id>, ServiceError> {
    let mut id = Value::from(text);
    resolve(tracker, &[Kind::Run, Kind::Model], &mut id).await?;
    Ok(id.as_str().and_then(|id| id.parse().into_iter().next()))
}

/// The imported task or model in whose directory, `NAME.ID/` with the id of the source, a path is, and the rest of the path.
///
/// # Errors
/// The service fails.
pub async fn owner<'a>(
    tracker: &Tracker,
    path: &'a str,
) -> Result<Option<(Id, &'a str)>, ServiceError> {
    let directories = path
        .match_indices('/')
        .filter_map(|(slash, _)| Some((path[..slash].rsplit_once('.')?.1, slash)));
    for (text, slash) in directories.filter(|(text, _)| text.len() == 32).take(4) {
        if let Some(id) = own_id(tracker, text).await? {
            return Ok(Some((id, &path[slash + 1..])));
        }
    }
    Ok(None)
}

/// Replaces an id of the source by that of the imported entity. False if there is none; an empty reference needs none.
async fn resolve(
    tracker: &Tracker,
    kinds: &[Kind],
    reference: &mut Value,
) -> Result<bool, ServiceError> {
    let Some(id) = reference.as_str().filter(|id| !id.is_empty()) else {
        return Ok(true);
    };
    for kind in kinds {
        if let Some(entity) = tracker.imported(*kind, id, Vec::new()).await? {
            *reference = entity.id.to_string().into();
            return Ok(true);
        }
    }
    Ok(false)
}

/// Older servers leave out the offset, which is that of UTC.
fn time(value: &Value) -> Option<Timestamp> {
    let text = value.as_str()?;
    let time: jiff::Timestamp = text
        .parse()
        .or_else(|_| format!("{text}Z").parse())
        .into_iter()
        .next()?;
    u64::try_from(time.as_millisecond())
        .into_iter()
        .next()
        .map(Timestamp)
}
