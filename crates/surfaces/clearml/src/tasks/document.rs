//! A task as a JSON document, and the edits that an incoming one implies.

use serde_json::{Value, json};
use tracking::{Edit, Entity, Status};

use super::{hyperparameters, status};
use crate::documents::{Edits, FIELDS, document, entries, field, items, read_map, reference, time};
use crate::{Error, events};

pub(crate) const SCRIPT: &str = Entity::SCRIPT;
pub(super) const CONFIGURATION: &str = "clearml/configuration/";
pub(super) const ARTIFACTS: &str = "clearml/artifacts/";
pub(super) const RUNTIME: &str = "clearml/runtime/";
const EXECUTION: &str = "clearml/execution/";
/// A field: the highest iteration at which the task saved a model.
pub(crate) const MODEL_ITERATION: &str = "model_iteration";

/// Raises the task's last iteration to that of a call about its model.
pub(crate) fn note_iteration(task: &Entity, edits: &mut Edits<'_>, input: &Value) {
    if input["iteration"].as_i64() > field(task, MODEL_ITERATION).as_i64().or(Some(0)) {
        edits.set(FIELDS, MODEL_ITERATION, &input["iteration"]);
    }
}

pub(crate) fn view(task: &Entity) -> Value {
    let mut execution = read_map(task, EXECUTION);
    execution.entry("parameters").or_insert(json!({}));
    execution.insert(
        "artifacts".to_owned(),
        read_map(task, ARTIFACTS)
            .into_iter()
            .map(|(key, mut artifact)| {
                if artifact.is_object() && artifact["mode"].is_null() {
                    artifact["mode"] = key.split('/').next().into();
                }
                artifact
            })
            .collect(),
    );
    execution.extend(
        task.attributes
            .get(Entity::QUEUE)
            .map(|queue| ("queue".to_owned(), json!(queue))),
    );
    let mut script = read_map(task, SCRIPT);
    script.entry("requirements").or_insert(json!({}));
    let defaults = json!({
        "type": "training",
        "status": status::word(task),
        "status_message": "",
        "status_reason": "",
        "status_changed": time(task.ended.or(task.started).unwrap_or(if task.status == Status::Draft { task.created } else { task.last_update() })),
        "started": task.started.map(time),
        "completed": task.ended.filter(|_| task.status != Status::Lost).map(time),
        "active_duration": task.started.map(|started| task.ended.unwrap_or_else(service::now).since(started).0 / 1_000),
        "parent": task.parent,
        "output": {"destination": field(task, "output_dest")},
        "execution": execution,
        "script": script,
        "container": {},
        "hyperparams": hyperparameters::view(task),
        "configuration": read_map(task, CONFIGURATION),
        "runtime": read_map(task, RUNTIME),
        "models": {"input": [], "output": []},
        "last_metrics": events::last_metrics(task),
        "last_iteration": task.metrics.iter().filter(|(name, _)| !name.starts_with(":monitor:")).map(|(_, one)| one.last.step).fold(field(task, MODEL_ITERATION).as_i64().unwrap_or(0), i64::max),
    });
    let mut view = document(task, defaults);
    if status::is_published(task) {
        view["status_changed"] = view[status::PUBLISHED].clone();
    }
    for name in ["output_dest", MODEL_ITERATION] {
        view.as_object_mut().and_then(|fields| fields.remove(name));
    }
    view
}

/// Applies the fields of `tasks.create` and `tasks.edit`.
pub(crate) fn edit(edits: &mut Edits<'_>, input: &Value) {
    edits.common(input);
    edits.copy_fields(input, &["type", "container", "output_dest"]);
    let parent = reference(&input["parent"])
        .filter(|parent| *parent != edits.before.and_then(|task| task.parent));
    edits.list.extend(parent.map(Edit::Parent));
    edits.merge(SCRIPT, &input["script"]);
    let configuration = |task: &Entity| read_map(task, CONFIGURATION).into();
    let objects = with_legacy(
        &input["configuration"],
        edits.before.map(configuration),
        &input["execution"]["model_desc"],
        None,
    );
    edits.replace(CONFIGURATION, &objects);
    // Merged, because an agent and its task write different keys at the same time.
    edits.merge(RUNTIME, &input["runtime"]);
    if input["models"].is_object() {
        let known = edits
            .before
            .map(|task| field(task, "models"))
            .unwrap_or_default();
        let list = |kind: &str| items(input["models"].get(kind).unwrap_or(&known[kind])).to_vec();
        edits.set(
            FIELDS,
            "models",
            &json!({"input": list("input"), "output": list("output")}),
        );
    }
    let sections = with_legacy(
        &input["hyperparams"],
        edits.before.map(hyperparameters::view),
        &input["execution"]["parameters"],
        Some("Args"),
    );
    if sections.is_object() {
        hyperparameters::replace(edits, &sections);
    }
    for (name, value) in entries(&input["execution"]) {
        match name.as_str() {
            "queue" => {}
            "parameters" | "model_desc" => edits.set(EXECUTION, name, &Value::Null),
            "artifacts" => {
                let by_key = items(value)
                    .iter()
                    .map(|artifact| (artifact_key(artifact), artifact.clone()));
                edits.replace(ARTIFACTS, &Value::Object(by_key.collect()));
            }
            _ => edits.set(EXECUTION, name, value),
        }
    }
}

/// Adds the values of a field of `execution` that older clients use to the `given` items of its successor, or else to the `stored` ones.
fn with_legacy(
    given: &Value,
    stored: Option<Value>,
    legacy: &Value,
    section: Option<&str>,
) -> Value {
    if entries(legacy).next().is_none() {
        return given.clone();
    }
    let mut all = stored
        .filter(|_| entries(given).next().is_none())
        .unwrap_or_else(|| given.clone());
    for (name, value) in entries(legacy) {
        let (section, name) = match name.split_once('/') {
            Some(("TF_DEFINE", name)) if section.is_some() => (Some("TF_DEFINE"), name),
            _ => (section, name.as_str()),
        };
        let text = value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned);
        let item = section
            .into_iter()
            .chain([name])
            .fold(&mut all, |object, key| {
                if !object.is_object() {
                    *object = json!({});
                }
                &mut object[key]
            });
        *item = json!({"name": name, "type": "legacy", "value": text});
    }
    all
}

pub(super) fn artifact_key(artifact: &Value) -> String {
    format!(
        "{}/{}",
        artifact["mode"].as_str().unwrap_or("output"),
        artifact["key"].as_str().unwrap_or_default()
    )
}

pub(super) fn add_model(
    task: &Entity,
    edits: &mut Edits<'_>,
    kind: &str,
    model: &Value,
) -> Result<(), Error> {
    if !matches!(kind, "input" | "output") {
        return Err(Error::invalid(
            "the type of a task's model is input or output",
        ));
    }
    let mut models = view(task)["models"].take();
    let mut list = items(&models[kind]).to_vec();
    match list.iter_mut().find(|other| other["name"] == model["name"]) {
        Some(other) => other.clone_from(model),
        None => list.push(model.clone()),
    }
    models[kind] = list.into();
    edits.set(FIELDS, "models", &models);
    Ok(())
}

/// Removes the entries of a task's `input` and `output` models that `is_removed` accepts.
pub(crate) fn remove_models(
    task: &Entity,
    edits: &mut Edits<'_>,
    is_removed: impl Fn(&str, &Value) -> bool,
) {
    let models = field(task, "models");
    let kept = |kind: &str| -> Value {
        items(&models[kind])
            .iter()
            .filter(|model| !is_removed(kind, model))
            .cloned()
            .collect()
    };
    if !models.is_null() {
        edits.set(
            FIELDS,
            "models",
            &json!({"input": kept("input"), "output": kept("output")}),
        );
    }
}
