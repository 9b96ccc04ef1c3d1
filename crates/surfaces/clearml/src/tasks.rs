//! The calls that create, read and edit tasks.

pub(crate) mod document;
pub(crate) mod hyperparameters;
mod launch;
mod rules;
mod status;

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::Field;
use tracking::{Edit, Entity, Kind, Part, Section, Status};

use self::document::{ARTIFACTS, CONFIGURATION, SCRIPT, edit, view};
pub(crate) use self::launch::copy_into;
pub(crate) use self::status::{PUBLISHED, is_published, publish, set_status};
use crate::documents::{self, Edits, FIELDS, entries, items, required, texts, updated};
use crate::{Error, events, import, projects, query, queues};

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    match action {
        "create" => return create(tracker, input).await,
        "get_all" => return get_all(tracker, input).await,
        "get_hyper_params" => return get_hyperparameters(tracker, input).await,
        "get_by_id" => {
            let task = documents::get(
                tracker,
                Kind::Run,
                required(input, "task")?,
                Part::details(),
            )
            .await?;
            let mut document = view(&task);
            events::add_statistics(tracker, &task, &mut document["last_metrics"]).await;
            return Ok(json!({"task": query::requested(input, document)}));
        }
        "ping" => {
            let task =
                documents::get(tracker, Kind::Run, required(input, "task")?, Vec::new()).await?;
            if tracker.is_admin() || task.user == tracker.user() {
                tracker.alive(task.id);
                // It moves `last_update`, except for running tasks, whose heartbeats stay out of the log.
                if task.status == Status::Draft {
                    tracker
                        .edit(task.id, vec![Edit::Started(task.started)])
                        .await?;
                }
            }
        }
        "validate" => return required(input, "name").map(|_| json!({})),
        "clone" => return make_clone(tracker, input).await,
        "adopt" => return launch::adopt(tracker, input).await,
        "supervise" => return launch::supervise(tracker, input).await,
        "enqueue" => return queues::enqueue(tracker, input).await,
        "started" | "completed" | "failed" | "stopped" | "stop" | "publish" | "reset"
        | "dequeue" | "delete" => {
            return status::change(tracker, action, input).await;
        }
        "edit"
        | "update"
        | "set_requirements"
        | "edit_hyper_params"
        | "delete_hyper_params"
        | "edit_configuration"
        | "delete_configuration"
        | "add_or_update_artifacts"
        | "delete_artifacts"
        | "add_or_update_model"
        | "delete_models" => {
            documents::update(
                tracker,
                Kind::Run,
                required(input, "task")?,
                |task, edits| {
                    rules::check_edit(tracker, task, action, input)
                        .and_then(|()| change(task, edits, action, input))
                },
            )
            .await?;
        }
        _ => return Err(Error::unsupported()),
    }
    Ok(
        if action.starts_with("delete") && action != "delete_models" {
            json!({"deleted": 1})
        } else {
            updated()
        },
    )
}

fn change(task: &Entity, edits: &mut Edits<'_>, action: &str, input: &Value) -> Result<(), Error> {
    match action {
        "set_requirements" => edits.set(SCRIPT, "requirements", &input["requirements"]),
        "edit_hyper_params" | "delete_hyper_params" => {
            hyperparameters::edit_some(task, edits, action == "delete_hyper_params", input)?
        }
        "edit_configuration" => {
            let objects = items(&input["configuration"]);
            if input["replace_configuration"] == true {
                edits.retain(CONFIGURATION, |name| {
                    objects.iter().any(|object| object["name"] == name)
                });
            }
            for object in objects {
                edits.set(CONFIGURATION, required(object, "name")?, object);
            }
        }
        "delete_configuration" => texts(&input["configuration"])
            .for_each(|name| edits.set(CONFIGURATION, name, &Value::Null)),
        "add_or_update_artifacts" | "delete_artifacts" => {
            for artifact in items(&input["artifacts"]) {
                edits.set(
                    ARTIFACTS,
                    &document::artifact_key(artifact),
                    if action == "delete_artifacts" {
                        &Value::Null
                    } else {
                        artifact
                    },
                );
            }
        }
        "add_or_update_model" => {
            let model =
                json!({"name": required(input, "name")?, "model": required(input, "model")?});
            document::add_model(task, edits, required(input, "type")?, &model)?;
            document::note_iteration(task, edits, input);
        }
        "delete_models" => {
            let is_named = |kind: &str, model: &Value| {
                items(&input["models"])
                    .iter()
                    .any(|one| one["type"] == kind && one["name"] == model["name"])
            };
            document::remove_models(task, edits, is_named);
        }
        _ => edit(edits, input),
    }
    if action == "update" {
        edits.copy_fields(input, &["status_message"]);
    }
    Ok(())
}

async fn create(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let name = required(input, "name")?;
    let mut edits = Edits::new_entity();
    // A job's experiment may still have the script of an earlier attempt.
    edits.list.push(Edit::Set(
        Section::Attribute,
        format!("{SCRIPT}entry_point"),
        None,
    ));
    edit(&mut edits, input);
    // Only `Task.init` tags a task so. Datasets, pipeline steps and `Task.create` are tasks of their own.
    let id = match texts(&input["system_tags"]).any(|tag| tag == "development") {
        true => tracker.create_run(name, edits.list).await?,
        false => tracker.create(Kind::Run, edits.list).await?,
    };
    Ok(json!({"id": id}))
}

/// The inputs of a task, without its results.
fn template(task: &Entity) -> Value {
    let mut copy = view(task);
    let inputs = items(&copy["execution"]["artifacts"])
        .iter()
        .filter(|artifact| artifact["mode"] == "input");
    copy["execution"]["artifacts"] = inputs.cloned().collect();
    copy["models"]["output"] = json!([]);
    copy["runtime"] = json!({});
    copy["output_dest"] = copy["output"]["destination"].clone();
    copy["system_tags"] = texts(&copy["system_tags"])
        .filter(|tag| !matches!(*tag, "archived" | "development"))
        .collect();
    copy["parent"] = json!(task.parent.unwrap_or(task.id));
    copy
}

async fn make_clone(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let mut copy = template(
        &documents::get(
            tracker,
            Kind::Run,
            required(input, "task")?,
            Part::metadata(),
        )
        .await?,
    );
    // An empty value leaves the original's.
    let is_empty = |value: &Value| [Value::Null, json!(""), json!([]), json!({})].contains(value);
    for (name, value) in entries(input).filter(|(_, value)| !is_empty(value)) {
        match name.strip_prefix("new_task_") {
            Some("input_models") => copy["models"]["input"] = value.clone(),
            Some(field) => copy[field] = value.clone(),
            None => {}
        }
    }
    for (name, value) in entries(&input["execution_overrides"]) {
        if !(copy["execution"].is_object() || copy["execution"].is_null()) {
            return Err(Error::invalid("new_task_execution must be an object"));
        }
        copy["execution"][name] = value.clone();
    }
    if let Some(name) = input["new_project_name"].as_str() {
        copy["project"] = json!(tracker.ensure(Kind::Project, name).await?);
    }
    if input["validate_references"] == true || !is_empty(&input["new_task_input_models"]) {
        for model in items(&copy["models"]["input"]) {
            documents::get(tracker, Kind::Model, required(model, "model")?, Vec::new()).await?;
        }
    }
    let mut edits = Edits::new_entity();
    edit(&mut edits, &copy);
    Ok(json!({"id": tracker.create(Kind::Run, edits.list).await?}))
}

async fn get_all(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    // `clearml-agent` takes an id of fewer than 30 characters for a name, and resolves it with exactly this call.
    if input["only_fields"] == json!(["name", "id"])
        && let Some(id) = input["name"].as_str().and_then(|name| name.parse().ok())
        && tracker.exists(id).await?
    {
        return Ok(json!({"tasks": [{"id": id, "name": id}]}));
    }
    let input = &projects::with_subprojects(tracker, input).await?;
    // Every running task polls its own status this way, so large sections are loaded only when the call uses them.
    let mut parts = match query::uses(
        input,
        &[
            "script",
            "execution",
            "hyperparams",
            "configuration",
            "runtime",
        ],
    ) {
        true => Part::metadata(),
        false => vec![
            Part::Tags,
            Part::Attributes(FIELDS.to_owned()),
            Part::Attributes(Entity::SOURCE_ID.to_owned()),
        ],
    };
    parts.extend(query::uses(input, &["last_metrics", "last_iteration"]).then_some(Part::Metrics));
    let references = [
        ("parent", Field::Parent),
        ("project", Field::ProjectId),
        ("user", Field::User),
    ];
    let tasks = query::candidates(tracker, Kind::Run, input, &references, parts).await?;
    let mut answer = query::answer(
        ("tasks", query::schema::TASKS),
        input,
        tasks.iter().map(view),
    )?;
    import::restore_dataset_ids(&tasks, &mut answer["tasks"]);
    Ok(answer)
}

async fn get_hyperparameters(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let mut tasks = Vec::new();
    for id in texts(&input["tasks"]) {
        let sections =
            hyperparameters::view(&documents::get(tracker, Kind::Run, id, Part::metadata()).await?);
        let all: Value = entries(&sections)
            .flat_map(|(_, section)| entries(section))
            .map(|(_, item)| item.clone())
            .collect();
        tasks.push(json!({"task": id, "hyperparams": all}));
    }
    Ok(json!({"params": tasks}))
}
