//! Publishing and deleting models, on their own and with their task.

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{self, Field, Filter, Operator, Query};
use tracking::{Edit, Entity, Id, Kind, Part, Status};

use crate::Error;
use crate::documents::{self, DELETED, Edits, FIELDS, field, items, required, updated};
use crate::tasks::{self, document::remove_models, is_published};

/// ClearML's subcodes.
const ALREADY_READY: u16 = 203;
const IN_USE: u16 = 205;
const TASK_IS_PUBLISHED: u16 = 206;

/// Those that no client has deleted, with their fields.
async fn existing(tracker: &Tracker, kind: Kind, filter: Filter) -> Result<Vec<Entity>, Error> {
    let query = Query::all(kind, vec![filter]).with(
        [FIELDS, Entity::CLIENT]
            .map(|name| Part::Attributes(name.to_owned()))
            .into(),
    );
    let mut found = tracker.search(query).await?.entities;
    found.retain(|entity| field(entity, DELETED) != true);
    Ok(found)
}

async fn task_of(tracker: &Tracker, model: &Entity) -> Result<Option<Entity>, Error> {
    match model.parent {
        Some(task) => Ok(existing(tracker, Kind::Run, Field::Id.equals(task))
            .await?
            .pop()),
        None => Ok(None),
    }
}

fn outputs_of(task: &Entity) -> Vec<String> {
    let models = field(task, "models");
    items(&models["output"])
        .iter()
        .filter_map(|model| Some(model["model"].as_str()?.to_owned()))
        .collect()
}

/// Whether a task has it as an input.
async fn is_in_use(tracker: &Tracker, model: Id) -> Result<bool, Error> {
    let pattern = vec![query::Value::Text(format!("%{model}%"))];
    let mentions = Filter::Test(
        Field::Attribute(format!("{FIELDS}models")),
        Operator::Like,
        pattern,
    );
    let uses = |task: &Entity| {
        items(&field(task, "models")["input"])
            .iter()
            .any(|input| input["model"] == model.to_string())
    };
    Ok(existing(tracker, Kind::Run, mentions)
        .await?
        .iter()
        .any(uses))
}

pub(super) async fn publish(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let model = documents::get(tracker, Kind::Model, required(input, "model")?, Vec::new()).await?;
    if model.status == Status::Finished {
        return Err(Error::with_subcode(
            ALREADY_READY,
            format!("{} is published already", model.id),
        ));
    }
    let task = task_of(tracker, &model).await?;
    if let Some(task) = task.filter(|task| input["publish_task"] != false && !is_published(task)) {
        tasks::publish(tracker, task.id, input["force_publish_task"] == true).await?;
    }
    tracker
        .edit(model.id, vec![Edit::Status(Status::Finished)])
        .await?;
    Ok(updated())
}

pub(crate) async fn publish_last_output(tracker: &Tracker, task: &Entity) -> Result<(), Error> {
    let Some(last) = outputs_of(task).pop() else {
        return Ok(());
    };
    for model in existing(tracker, Kind::Model, Field::Id.equals(last)).await? {
        if model.status != Status::Finished {
            tracker
                .edit(model.id, vec![Edit::Status(Status::Finished)])
                .await?;
        }
    }
    Ok(())
}

pub(super) async fn delete(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let model = documents::get(tracker, Kind::Model, required(input, "model")?, Vec::new()).await?;
    let (id, is_forced) = (model.id, input["force"] == true);
    if !is_forced && is_in_use(tracker, id).await? {
        return Err(Error::with_subcode(
            IN_USE,
            format!("{id} is the input of a task: deleting it needs force"),
        ));
    }
    let task = task_of(tracker, &model).await?;
    if !is_forced && task.as_ref().is_some_and(is_published) {
        return Err(Error::with_subcode(
            TASK_IS_PUBLISHED,
            format!("the task of {id} is published: deleting it needs force"),
        ));
    }
    hide(tracker, &model).await?;
    if let Some(task) = task.filter(|task| !is_published(task)) {
        let remove = |task: &Entity, edits: &mut Edits<'_>| {
            remove_models(task, edits, |kind, entry| {
                kind == "output" && entry["model"] == id.to_string()
            });
            Ok(())
        };
        documents::update(tracker, Kind::Run, &task.id.to_string(), remove).await?;
    }
    Ok(json!({"deleted": true, "url": field(&model, "uri")}))
}

pub(crate) async fn hide(tracker: &Tracker, model: &Entity) -> Result<(), Error> {
    let mut edits = Edits::of(model);
    edits.delete();
    Ok(tracker.edit(model.id, edits.list).await?)
}

/// How many tasks and models name this task as their parent.
pub(crate) async fn dependents(tracker: &Tracker, task: Id) -> Result<[usize; 2], Error> {
    let children = existing(tracker, Kind::Run, Field::Parent.equals(task)).await?;
    let models = existing(tracker, Kind::Model, Field::Parent.equals(task)).await?;
    Ok([children.len(), models.len()])
}

/// The models that go when their task is reset or deleted. An error if something published depends on the task.
pub(crate) async fn unused_outputs(
    tracker: &Tracker,
    task: &Entity,
    input: &Value,
) -> Result<Vec<Entity>, Error> {
    let mut models = existing(tracker, Kind::Model, Field::Parent.equals(task.id)).await?;
    models.retain(|model| model.attribute(Entity::CLIENT) == "clearml");
    if input["force"] != true {
        let children = existing(tracker, Kind::Run, Field::Parent.equals(task.id)).await?;
        if children.iter().any(is_published)
            || models.iter().any(|model| model.status == Status::Finished)
        {
            return Err(Error::undeletable(format!(
                "{} has a published model or child: this needs force",
                task.id
            )));
        }
    }
    let mut unused = Vec::new();
    for model in models
        .into_iter()
        .filter(|_| input["delete_output_models"] != false)
    {
        if model.status != Status::Finished && !is_in_use(tracker, model.id).await? {
            unused.push(model);
        }
    }
    Ok(unused)
}
