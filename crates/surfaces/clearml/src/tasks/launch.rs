//! `tasks.adopt`, a call that ClearML does not have. `launch.py` uses it to find its task, and to record what it prepared.

use serde_json::{Value, json};
use service::Tracker;
use tracking::{Edit, Entity, Id, Kind, Part};

use super::document::{SCRIPT, edit};
use super::{hyperparameters, template};
use crate::documents::{self, Edits, read_map, required};
use crate::{Error, queues};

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
        copy_into(tracker, &original, job).await?;
    }

    let record = |own: &Entity, edits: &mut Edits<'_>| {
        if input["commit"].is_string() && commit_of(own).is_empty() {
            edits.set(SCRIPT, "version_num", &input["commit"]);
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

/// Makes a job a copy of `original` with its submitted parameters, unless it is one already.
pub(crate) async fn copy_into(tracker: &Tracker, original: &Entity, job: Id) -> Result<(), Error> {
    let parameters = tracker.submitted_values(job).await?;
    let copy = |own: &Entity, edits: &mut Edits<'_>| {
        if own.attribute(Entity::QUEUE).is_empty() {
            copy_task(original, &parameters, edits);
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
    let queue = original
        .attributes
        .get(Entity::QUEUE)
        .map_or(queues::DEFAULT, String::as_str);
    edits.list.extend([
        Edit::attribute(Entity::CLIENT, "clearml"),
        Edit::attribute(Entity::QUEUE, queue),
    ]);
    let installed = original.attributes.get(Entity::INSTALLED);
    edits
        .list
        .extend(installed.map(|text| Edit::attribute(Entity::INSTALLED, text)));
}
