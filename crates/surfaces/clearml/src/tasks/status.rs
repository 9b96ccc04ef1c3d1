//! Changes of a task's status.

use serde_json::{Value, json};
use service::Tracker;
use tracking::{Edit, Entity, Kind, Part, Section, Status};

use super::document::{ARTIFACTS, RUNTIME, view};
use crate::Error;
use crate::documents::{self, Edits, FIELDS, field, required, time, updated};

/// A field: when the task was published.
pub(super) const PUBLISHED: &str = "published";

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

pub(super) async fn change(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    let id = required(input, "task")?;
    let task = documents::get(tracker, Kind::Run, id, Part::metadata()).await?;
    check(&task, action, input)?;
    if action != "started" {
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
            "dequeue" if input["new_status"] == "in_progress" => Status::Running,
            _ => Status::Draft,
        };
        set_status(task, edits, status, input);
        match action {
            "reset" => reset(task, edits),
            "dequeue" => edits.list.push(Edit::Execution(None)),
            "delete" => edits.delete(),
            _ if action == "publish" || input["publish"] == true => {
                edits.set(FIELDS, PUBLISHED, &time(service::now()).into())
            }
            _ => {}
        }
        Ok(())
    };
    documents::update(tracker, Kind::Run, id, apply).await?;
    let mut answer = updated();
    match action {
        "delete" => answer = json!({"deleted": true}),
        "dequeue" => answer["dequeued"] = 1.into(),
        "started" => answer["started"] = 1.into(),
        _ => {}
    }
    Ok(answer)
}

fn check(task: &Entity, action: &str, input: &Value) -> Result<(), Error> {
    let is_allowed = match action {
        "dequeue" => task.status == Status::Queued,
        _ => input["force"] == true || word(task) != "published",
    };
    if is_allowed {
        Ok(())
    } else {
        Err(Error::wrong_status(format!(
            "{} is {}, so {action} is not possible",
            task.id,
            word(task)
        )))
    }
}

/// Clears the results. The SDK deletes the files itself.
fn reset(task: &Entity, edits: &mut Edits<'_>) {
    edits.list.extend([
        Edit::ClearEvents,
        Edit::Started(None),
        Edit::Execution(None),
    ]);
    edits.retain(ARTIFACTS, |key| key.starts_with("input/"));
    edits.retain(RUNTIME, |_| false);
    edits.set(
        FIELDS,
        "models",
        &json!({"input": view(task)["models"]["input"], "output": []}),
    );
}
