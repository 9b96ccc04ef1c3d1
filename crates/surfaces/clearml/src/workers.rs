//! Real `clearml-agent` processes. An agent with a member's token takes only that member's tasks.

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Query};
use tracking::{Edit, Entity, Kind, Part, Status};

use crate::Error;
use crate::documents::{self, Edits, FIELDS, field, items, read_map, required, texts, time};

const PROPERTIES: &str = "clearml/runtime/";

async fn running(tracker: &Tracker) -> Result<Vec<Entity>, Error> {
    let query = Query::all(
        Kind::Worker,
        vec![Field::Status.equals(Status::Running.word())],
    );
    Ok(tracker.search(query.with(Part::metadata())).await?.entities)
}

/// Whether an agent that may take tasks of `owner` is serving the queue.
pub(crate) async fn is_served(tracker: &Tracker, queue: &str, owner: &str) -> Result<bool, Error> {
    let serves = |worker: &Entity| {
        (worker.user == owner || field(worker, "is_admin") == true)
            && texts(&field(worker, "queues")).any(|name| name == queue)
    };
    Ok(running(tracker).await?.iter().any(serves))
}

fn view(worker: &Entity) -> Value {
    let mut view = json!({
        "id": field(worker, "worker"),
        "user": {"id": worker.user, "name": worker.user},
        "queues": texts(&field(worker, "queues")).map(|name| json!({"id": name, "name": name})).collect::<Value>(),
        "register_time": time(worker.created),
        "last_activity_time": time(worker.updated),
        "last_report_time": time(worker.updated),
    });
    if let Some(task) = field(worker, "task").as_str() {
        view["task"] = json!({"id": task});
    }
    view
}

async fn get_all(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let pattern = input["worker_pattern"].as_str().unwrap_or("*");
    let prefix = pattern.strip_suffix('*');
    if prefix.unwrap_or(pattern).contains(['*', '?', '[']) {
        return Err(Error::invalid(
            "worker_pattern supports only a `*` at its end",
        ));
    }
    let matches = |view: &Value| {
        let id = view["id"].as_str().unwrap_or_default();
        prefix.map_or(id == pattern, |prefix| id.starts_with(prefix))
    };
    // Heartbeats are not stored, so muster knows only who has sent one within the timeout.
    let timeout = tracker.heartbeat_timeout().as_secs();
    if input["last_seen"]
        .as_u64()
        .is_some_and(|seconds| (1..timeout).contains(&seconds))
    {
        return Err(Error::invalid(format!(
            "unsupported value: last_seen must be at least the heartbeat timeout, {timeout} seconds"
        )));
    }
    let workers = running(tracker).await?;
    Ok(json!({"workers": workers.iter().map(view).filter(matches).collect::<Value>()}))
}

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    match action {
        "get_all" => return get_all(tracker, input).await,
        "register"
        | "unregister"
        | "status_report"
        | "get_runtime_properties"
        | "set_runtime_properties" => {}
        _ => return Err(Error::unsupported()),
    }
    let id = tracker
        .ensure(
            Kind::Worker,
            &format!("{}/{}", tracker.user(), required(input, "worker")?),
        )
        .await?;
    let change = |worker: &Entity, edits: &mut Edits<'_>| {
        let status = match action {
            "register" | "status_report" => {
                edits.copy_fields(input, &["worker", "queues"]);
                edits.set(FIELDS, "task", &input["task"]);
                edits.set(FIELDS, "is_admin", &tracker.is_admin().into());
                Status::Running
            }
            "unregister" => Status::Finished,
            _ => worker.status,
        };
        edits
            .list
            .extend((status != worker.status).then_some(Edit::Status(status)));
        for property in items(&input["runtime_properties"]) {
            edits.set(PROPERTIES, required(property, "key")?, property);
        }
        Ok(())
    };
    let worker = documents::update(tracker, Kind::Worker, &id.to_string(), change).await?;
    let task = input["task"].as_str().into_iter().flat_map(str::parse);
    task.chain([id]).for_each(|id| tracker.alive(id));
    let properties: Value = read_map(&worker, PROPERTIES)
        .into_iter()
        .map(|(_, property)| property)
        .collect();
    Ok(if action == "get_runtime_properties" {
        json!({"runtime_properties": properties})
    } else {
        json!({})
    })
}
