//! Queues. A queue's id is its name. Its tasks run on muster's nodes, unless a `clearml-agent` is serving it.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use service::{ErrorKind, ServiceError, Tracker};
use tracking::query::{Field, Order, Query};
use tracking::{Edit, Entity, Kind, Part, Section, Status};
use types::Timestamp;

use crate::documents::{self, Edits, required, time};
use crate::tasks::set_status;
use crate::{Error, execution, query, workers};

pub(crate) const DEFAULT: &str = "default";
/// Where the SDK puts the controllers of pipelines. They mostly wait, and must not keep their own steps from starting.
const SERVICES: &str = "services";
const SERVICE_CPU_MILLI: u64 = 100;
/// Attribute of a task: when it was enqueued.
const ENQUEUED: &str = "clearml/enqueued";

/// The scheduler's queues, and those that only ClearML clients know.
async fn names(tracker: &Tracker) -> Result<BTreeSet<String>, Error> {
    let own = tracker
        .search(Query::all(Kind::Queue, Vec::new()))
        .await?
        .entities;
    let scheduler = tracker.scheduler_queues().await?;
    Ok(own
        .into_iter()
        .map(|queue| queue.name)
        .chain(scheduler)
        .chain([SERVICES.to_owned()])
        .collect())
}

async fn check_exists(tracker: &Tracker, name: &str) -> Result<(), Error> {
    if names(tracker).await?.contains(name) {
        return Ok(());
    }
    let error = ServiceError::new(
        ErrorKind::NotFound,
        "unknown-queue",
        format!("there is no queue {name:?}"),
    );
    Err(error.hint("`muster queue create` creates one").into())
}

/// Oldest first.
async fn waiting(tracker: &Tracker, queue: &str) -> Result<Vec<Entity>, Error> {
    let filters = vec![
        Field::Status.equals(Status::Queued.word()),
        Field::Attribute(Entity::QUEUE.to_owned()).equals(queue),
    ];
    let mut query =
        Query::all(Kind::Run, filters).with(vec![Part::Attributes(ENQUEUED.to_owned())]);
    query.order = vec![
        Order::by(Field::Attribute(ENQUEUED.to_owned()), false),
        Order::by(Field::Position, false),
    ];
    Ok(tracker.search(query).await?.entities)
}

fn entry(task: &Entity) -> Value {
    json!({"task": task.id, "added": time(task.attribute(ENQUEUED).parse().map_or(task.last_update(), Timestamp))})
}

async fn view(tracker: &Tracker, name: &str, with_entries: bool) -> Result<Value, Error> {
    let entries: Value = if with_entries {
        waiting(tracker, name).await?.iter().map(entry).collect()
    } else {
        json!([])
    };
    Ok(
        json!({"id": name, "name": name, "tags": [], "system_tags": Vec::from_iter((name == DEFAULT).then_some(DEFAULT)), "entries": entries}),
    )
}

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    match action {
        "get_default" => Ok(json!({"id": DEFAULT, "name": DEFAULT})),
        "create" => {
            let name = required(input, "name")?;
            tracker.ensure(Kind::Queue, name).await?;
            Ok(json!({"id": name}))
        }
        "get_all" => {
            let mut queues = Vec::new();
            for name in names(tracker).await? {
                queues.push(view(tracker, &name, query::uses(input, &["entries"])).await?);
            }
            query::answer(("queues", query::schema::QUEUES), input, queues)
        }
        "get_by_id" => {
            let name = required(input, "queue")?;
            check_exists(tracker, name).await?;
            Ok(json!({"queue": view(tracker, name, true).await?}))
        }
        "get_num_entries" => {
            Ok(json!({"num": waiting(tracker, required(input, "queue")?).await?.len()}))
        }
        "get_next_task" => take_next(tracker, input).await,
        _ => Err(Error::unsupported()),
    }
}

/// Marks the task as running in the same step, so that it is requeued even if the agent dies before it starts it.
async fn take_next(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let is_available = |task: &Entity| {
        task.status == Status::Queued
            && task.execution.is_none()
            && (tracker.is_admin() || task.user == tracker.user())
    };
    for candidate in waiting(tracker, required(input, "queue")?).await? {
        if !is_available(&candidate) {
            continue;
        }
        let take = |task: &Entity, edits: &mut Edits<'_>| {
            if is_available(task) {
                set_status(task, edits, Status::Running, &Value::Null);
                edits.list.extend(
                    (!task.attributes.contains_key(Entity::REQUEUES))
                        .then(|| Edit::attribute(Entity::REQUEUES, "0")),
                );
            }
            Ok(())
        };
        let before = documents::update(tracker, Kind::Run, &candidate.id.to_string(), take).await?;
        if is_available(&before) {
            let mut answer = json!({"entry": entry(&before)});
            if input["get_task_info"] == true {
                answer["task_info"] = json!({"company": documents::COMPANY, "user": before.user});
            }
            return Ok(answer);
        }
    }
    Ok(json!({}))
}

pub(crate) async fn enqueue(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let queue = input["queue"]
        .as_str()
        .or(input["queue_name"].as_str())
        .unwrap_or(DEFAULT);
    check_exists(tracker, queue).await?;
    let task = documents::get(
        tracker,
        Kind::Run,
        required(input, "task")?,
        Part::metadata(),
    )
    .await?;
    if !matches!(
        task.status,
        Status::Draft | Status::Stopped | Status::Failed
    ) {
        return Err(Error::wrong_status(format!(
            "{} is {}: only a draft, stopped or failed task can be enqueued",
            task.id,
            task.status.word()
        )));
    }
    // Its last job may still be waiting for an abort callback.
    tracker.stop_execution(&task).await?;
    let mut edits = Edits::of(&task);
    set_status(&task, &mut edits, Status::Queued, input);
    // The SDK resets and reuses its last task if that still has this tag.
    let system_tags = documents::field(&task, "system_tags");
    let kept = documents::texts(&system_tags).filter(|tag| *tag != "development");
    edits.set(documents::FIELDS, "system_tags", &kept.collect());
    edits.list.extend([
        Edit::Execution(None),
        Edit::unset(Section::Attribute, Entity::INSTALLED),
        Edit::attribute(Entity::QUEUE, queue),
        Edit::attribute(ENQUEUED, service::now().0.to_string()),
    ]);
    let earlier = task
        .execution
        .map(|job| format!("{}{job} ", task.attribute(Entity::EARLIER_JOBS)));
    edits
        .list
        .extend(earlier.map(|jobs| Edit::attribute(Entity::EARLIER_JOBS, jobs)));
    if workers::is_served(tracker, queue, &task.user).await? {
        tracker.edit(task.id, edits.list).await?;
    } else {
        let (request, code) = execution::job_of(&task)?;
        let mut request = tracker.in_queue(request, queue).await?;
        request.resources.cpu_milli = request
            .resources
            .cpu_milli
            .or((queue == SERVICES).then_some(SERVICE_CPU_MILLI));
        tracker.submit(&task, request, code, edits.list).await?;
    }
    Ok(json!({"queued": 1, "updated": 1, "fields": {}, "queue_watched": true}))
}
