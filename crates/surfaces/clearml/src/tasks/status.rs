//! Changes of a task's status.

use serde_json::{Value, json};
use service::Tracker;
use tracking::{Edit, Entity, Id, Kind, Part, Section, Status};

use super::document::{ARTIFACTS, MODEL_ITERATION, RUNTIME, remove_models};
use super::launch::is_ended_by_launcher;
use super::rules::check_change;
use crate::documents::{self, Edits, FIELDS, field, required, time, updated};
use crate::{Error, models};

/// A field: when the task was published.
pub(crate) const PUBLISHED: &str = "published";

/// A lost task stays in progress, because the SDK ends its process when it reads any other status, and a laptop may wake up.
pub(super) fn word(task: &Entity) -> &'static str {
    match task.status {
        Status::Draft => "created",
        Status::Queued => "queued",
        Status::Running | Status::Lost => "in_progress",
        _ if field(task, PUBLISHED).is_string() => "published",
        Status::Finished => "completed",
        Status::Failed => "failed",
        Status::Stopped => "stopped",
    }
}

/// Sets the status with its times, and the reason and message of `input`.
pub(crate) fn set_status(task: &Entity, edits: &mut Edits<'_>, status: Status, input: &Value) {
    let now = Some(service::now());
    let text = |name: &str| input[name].as_str().filter(|text| !text.is_empty());
    for name in ["status_reason", "status_message"] {
        edits.set(FIELDS, name, &text(name).into());
    }
    let reason = text("status_message")
        .or(text("status_reason"))
        .filter(|_| matches!(status, Status::Failed | Status::Stopped));
    edits.set_text(
        Section::Attribute,
        Entity::REASON.to_owned(),
        reason.map(|text| text.chars().take(200).collect()),
    );
    if status == task.status {
        return;
    }
    edits.list.extend([
        Edit::Status(status),
        Edit::Ended(now.filter(|_| status.is_final())),
    ]);
    if status == Status::Running && task.started.is_none() {
        edits.list.push(Edit::Started(now));
    }
    if status != Status::Running {
        edits.set_text(Section::Attribute, Entity::REQUEUES.to_owned(), None);
    }
    if !status.is_final() {
        edits.set(FIELDS, PUBLISHED, &Value::Null);
    }
}

fn publishes(action: &str, input: &Value) -> bool {
    action == "publish"
        || input["publish"] == true
        || action == "dequeue" && input["new_status"] == "published"
}

pub(super) async fn change(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    let (task, answer) = change_task(tracker, action, input).await?;
    if publishes(action, input) && input["publish_model"] != false {
        models::publish_last_output(tracker, &task).await?;
    }
    Ok(answer)
}

/// Returns the task as it was, and the answer.
async fn change_task(
    tracker: &Tracker,
    action: &str,
    input: &Value,
) -> Result<(Entity, Value), Error> {
    let id = required(input, "task")?;
    let task = documents::get(tracker, Kind::Run, id, Part::metadata()).await?;
    check_change(tracker, &task, action, input)?;
    dequeued_status(input)?;
    let removes = matches!(action, "reset" | "delete");
    let unused = if removes {
        models::unused_outputs(tracker, &task, input).await?
    } else {
        Vec::new()
    };
    if action != "started" && !is_ended_by_launcher(&task, action) {
        tracker.stop_execution(&task).await?;
    }
    let apply = |task: &Entity, edits: &mut Edits<'_>| {
        let status = match action {
            "started" => Status::Running,
            "completed" => Status::Finished,
            "failed" => Status::Failed,
            // The agent that runs it ends it when it reads this message.
            "stop"
                if task.status == Status::Running
                    && task.attributes.contains_key(Entity::REQUEUES) =>
            {
                edits.set(FIELDS, "status_message", &json!("stopping"));
                return Ok(());
            }
            "publish" | "delete" if task.status.is_final() => task.status,
            "stop" | "stopped" | "publish" | "delete" => Status::Stopped,
            "dequeue" => dequeued_status(input)?,
            _ => Status::Draft,
        };
        set_status(task, edits, status, input);
        edits
            .list
            .extend((action == "dequeue").then_some(Edit::Execution(None)));
        match action {
            "reset" => reset(task, edits),
            "delete" => edits.delete(),
            _ if publishes(action, input) => {
                edits.set(FIELDS, PUBLISHED, &time(service::now()).into());
                // This closes its journals, so that the next event is checked.
                edits.list.push(Edit::Status(status));
            }
            _ => edits.set(FIELDS, PUBLISHED, &Value::Null),
        }
        Ok(())
    };
    documents::update(tracker, Kind::Run, id, apply).await?;
    for model in &unused {
        models::hide(tracker, model).await?;
    }
    let mut answer = updated();
    match action {
        "delete" => {
            let [children, models] = models::dependents(tracker, task.id).await?;
            answer =
                json!({"deleted": true, "updated_children": children, "updated_models": models});
        }
        "dequeue" => answer["dequeued"] = 1.into(),
        "started" => answer["started"] = 1.into(),
        _ => {}
    }
    if removes {
        answer["deleted_models"] = unused.len().into();
    }
    Ok((task, answer))
}

fn dequeued_status(input: &Value) -> Result<Status, Error> {
    Ok(match input["new_status"].as_str().unwrap_or_default() {
        "" | "created" => Status::Draft,
        "in_progress" => Status::Running,
        "stopped" => Status::Stopped,
        "failed" => Status::Failed,
        "completed" | "published" => Status::Finished,
        other => {
            return Err(Error::invalid(format!(
                "a task cannot be dequeued as {other}"
            )));
        }
    })
}

/// Publishes the task without its models.
pub(crate) async fn publish(tracker: &Tracker, task: Id, force: bool) -> Result<(), Error> {
    Box::pin(change_task(
        tracker,
        "publish",
        &json!({"task": task, "force": force}),
    ))
    .await
    .map(drop)
}

/// The task must be loaded with its fields.
pub(crate) fn is_published(task: &Entity) -> bool {
    word(task) == "published"
}

/// Clears the results. The SDK deletes the files itself.
fn reset(task: &Entity, edits: &mut Edits<'_>) {
    edits.list.extend([
        Edit::ClearEvents,
        Edit::Started(None),
        Edit::Execution(None),
        Edit::unset(Section::Attribute, Entity::EARLIER_JOBS),
    ]);
    edits.retain(ARTIFACTS, |key| key.starts_with("input/"));
    edits.retain(RUNTIME, |_| false);
    edits.set(FIELDS, MODEL_ITERATION, &Value::Null);
    remove_models(task, edits, |kind, _| kind == "output");
}
