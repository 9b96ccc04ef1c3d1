//! Calls that ClearML does not have. With them, `launch.py` finds its task, records what it prepared, and learns of the task's end.

use serde_json::{Value, json};
use service::Tracker;
use tracking::{Edit, Entity, Id, Kind, Part, Status};

use super::document::{RUNTIME, SCRIPT, edit};
use super::{hyperparameters, template};
use crate::documents::{self, Edits, read_map, required};
use crate::{Error, queues};

/// An attribute: the job whose launcher polls [`supervise`].
const SUPERVISED_BY: &str = "supervised_by";
/// As in the agent's default settings.
const MAX_CALLBACK_SECONDS: f64 = 1_800.0;

/// A job that `muster rerun` or `muster clone` made becomes a copy of the task, so that it does not write into the original. The
/// answer has the task to report to, and the commit and packages of an earlier attempt or of the original.
pub(super) async fn adopt(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let job = tracker
        .job()
        .ok_or_else(|| Error::invalid("only a job can adopt a task"))?;
    let original = documents::get(
        tracker,
        Kind::Run,
        required(input, "task")?,
        Part::metadata(),
    )
    .await?;
    let id = if original.execution == Some(job) {
        original.id
    } else {
        job
    };
    if id == job && id != original.id {
        copy_into(tracker, &original, job, original.attribute(Entity::QUEUE)).await?;
    }

    let record = |own: &Entity, edits: &mut Edits<'_>| {
        if input["commit"].is_string() && commit_of(own).is_empty() {
            edits.set(SCRIPT, "version_num", &input["commit"]);
        }
        if input["supervises"] == true {
            edits
                .list
                .push(Edit::attribute(SUPERVISED_BY, job.to_string()));
        }
        let installed = input["installed"].as_str();
        edits
            .list
            .extend(installed.map(|text| Edit::attribute(Entity::INSTALLED, text)));
        Ok(())
    };
    let own = documents::update(tracker, Kind::Run, &id.to_string(), record).await?;
    Ok(json!({"id": id, "commit": commit_of(&own), "installed": own.attribute(Entity::INSTALLED)}))
}

/// Stops the calling job if its task was marked as stopped. A job fails only by its exit code, so the launcher handles a failed task.
pub(super) async fn supervise(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let parts = vec![Part::Attributes(RUNTIME.to_owned())];
    let task = documents::get(tracker, Kind::Run, required(input, "task")?, parts).await?;
    let waited_seconds = task
        .ended
        .map_or(0, |at| service::now().0.saturating_sub(at.0) / 1_000);
    let is_due = input["has_exited"] == true
        || callback_seconds(&task).is_none_or(|limit| {
            f64::from(u32::try_from(waited_seconds).unwrap_or(u32::MAX)) > limit
        });
    let job = tracker
        .job()
        .filter(|job| is_due && task.execution == Some(*job));
    if let Some(job) = job.filter(|_| task.status == Status::Stopped) {
        tracker.stop_job(job).await?;
    }
    Ok(json!({"failed": job.is_some() && task.status == Status::Failed}))
}

/// How long the task's abort callback may take, if it has one to run. The SDK starts it when its next poll sees the new status.
fn callback_seconds(task: &Entity) -> Option<f64> {
    let runtime = Value::from(read_map(task, RUNTIME));
    let timeout = runtime["_abort_callback_timeout"]
        .as_f64()
        .filter(|seconds| *seconds > 0.0)?;
    let poll = runtime["_abort_poll_freq"].as_f64().unwrap_or_default();
    (runtime["_abort_callback_completed"] != 1)
        .then_some((timeout + poll).min(MAX_CALLBACK_SECONDS))
}

/// Whether the task's launcher, which polls [`supervise`], ends its job after this change of status.
pub(super) fn is_ended_by_launcher(task: &Entity, action: &str) -> bool {
    let is_current = |job: Id| task.attribute(SUPERVISED_BY) == job.to_string();
    let is_supervised = task.status != Status::Queued && task.execution.is_some_and(is_current);
    is_supervised
        && (action == "failed"
            || matches!(action, "stop" | "stopped") && callback_seconds(task).is_some())
}

/// Makes a job a copy of `original` with its submitted parameters, unless it is one already. `queue` gave it its resources.
pub(crate) async fn copy_into(
    tracker: &Tracker,
    original: &Entity,
    job: Id,
    queue: &str,
) -> Result<(), Error> {
    let parameters = tracker.submitted_values(job).await?;
    let scheduled = tracker.queue_of(job).await?;
    let is_only_of_tasks = !queue.is_empty()
        && !tracker
            .scheduler_queues()
            .await?
            .iter()
            .any(|name| name == queue);
    let queue = if is_only_of_tasks && scheduled == queues::DEFAULT {
        queue
    } else {
        &scheduled
    };
    let copy = |own: &Entity, edits: &mut Edits<'_>| {
        if own.attribute(Entity::QUEUE).is_empty() {
            copy_task(original, &parameters, edits);
            edits.list.push(Edit::attribute(Entity::QUEUE, queue));
        }
        Ok(())
    };
    documents::update(tracker, Kind::Run, &job.to_string(), copy)
        .await
        .map(drop)
}

fn commit_of(task: &Entity) -> String {
    let script = Value::from(read_map(task, SCRIPT));
    script["version_num"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

fn copy_task(original: &Entity, parameters: &[(String, String)], edits: &mut Edits<'_>) {
    let mut copy = template(original);
    // The job has its own name, and names its origin itself.
    copy["name"] = Value::Null;
    copy["parent"] = Value::Null;
    copy["hyperparams"] = hyperparameters::view_with(original, parameters);
    edit(edits, &copy);
    edits.list.push(Edit::attribute(Entity::CLIENT, "clearml"));
    let installed = original.attributes.get(Entity::INSTALLED);
    edits
        .list
        .extend(installed.map(|text| Edit::attribute(Entity::INSTALLED, text)));
}
