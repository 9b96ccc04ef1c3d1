//! Models. Their weights are a file of the task that saved them, or any other URI.

mod lifecycle;

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::Field;
use tracking::{Edit, Entity, Kind, Part, Status};

use crate::documents::{
    self, Edits, document, items, read_map, reference, required, texts, updated,
};
use crate::tasks::document::note_iteration;
use crate::{Error, events, projects, query};

pub(crate) use self::lifecycle::{dependents, hide, publish_last_output, unused_outputs};

const METADATA: &str = "clearml/metadata/";

fn view(model: &Entity) -> Value {
    let defaults = json!({
        "task": model.parent,
        "ready": model.status == Status::Finished,
        "design": {},
        "labels": {},
        "metadata": read_map(model, METADATA),
        "last_metrics": events::last_metrics(model),
    });
    document(model, defaults)
}

pub(crate) fn edit(edits: &mut Edits<'_>, input: &Value) {
    edits.common(input);
    edits.copy_fields(input, &["uri", "framework", "design", "labels", "parent"]);
    edits.replace(METADATA, &input["metadata"]);
    edits
        .list
        .extend(reference(&input["task"]).map(Edit::Parent));
    edits.list.extend(input["ready"].as_bool().map(|ready| {
        Edit::Status(if ready {
            Status::Finished
        } else {
            Status::Running
        })
    }));
}

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    match action {
        "create" => {
            required(input, "name")?;
            let mut edits = Edits::new_entity();
            // It is published unless the call says otherwise.
            edits.list.extend(
                input["ready"]
                    .is_null()
                    .then_some(Edit::Status(Status::Finished)),
            );
            edit(&mut edits, input);
            Ok(json!({"id": tracker.create(Kind::Model, edits.list).await?, "created": true}))
        }
        "get_by_id" => Ok(
            json!({"model": view(&documents::get(tracker, Kind::Model, required(input, "model")?, Part::details()).await?)}),
        ),
        "get_all" => {
            let input = &projects::with_subprojects(tracker, input).await?;
            let references = [("task", Field::Parent), ("project", Field::ProjectId)];
            let models =
                query::candidates(tracker, Kind::Model, input, &references, Part::details())
                    .await?;
            let own = models
                .iter()
                .filter(|model| model.attribute(Entity::CLIENT) == "clearml");
            query::answer(("models", query::schema::MODELS), input, own.map(view))
        }
        "archive_many" | "unarchive_many" => {
            for id in texts(&input["ids"]) {
                let model = documents::get(tracker, Kind::Model, id, Vec::new()).await?;
                tracker
                    .edit(model.id, vec![Edit::Archived(action == "archive_many")])
                    .await?;
            }
            Ok(
                json!({"succeeded": texts(&input["ids"]).map(|id| json!({"id": id})).collect::<Value>(), "failed": []}),
            )
        }
        "set_ready" => lifecycle::publish(tracker, input).await,
        "delete" => lifecycle::delete(tracker, input).await,
        "edit" | "update" | "add_or_update_metadata" | "delete_metadata" => {
            documents::update(
                tracker,
                Kind::Model,
                required(input, "model")?,
                |_, edits| change(edits, action, input),
            )
            .await?;
            if let Some(task) = input["task"]
                .as_str()
                .filter(|_| input["iteration"].as_i64() > Some(0))
            {
                let raise = |task: &Entity, edits: &mut Edits<'_>| {
                    note_iteration(task, edits, input);
                    Ok(())
                };
                documents::update(tracker, Kind::Run, task, raise).await?;
            }
            Ok(updated())
        }
        _ => Err(Error::unsupported()),
    }
}

fn change(edits: &mut Edits<'_>, action: &str, input: &Value) -> Result<(), Error> {
    match action {
        "delete_metadata" => edits.retain(METADATA, |key| {
            texts(&input["keys"]).all(|named| named != key)
        }),
        "add_or_update_metadata" => {
            let metadata = items(&input["metadata"]);
            if input["replace_metadata"] == true {
                edits.retain(METADATA, |key| {
                    metadata.iter().any(|item| item["key"] == key)
                });
            }
            for item in metadata {
                edits.set(METADATA, required(item, "key")?, item);
            }
        }
        _ => edit(edits, input),
    }
    // The SDK sends `ready: false` with every `models.update`.
    edits
        .list
        .retain(|edit| action != "update" || *edit != Edit::Status(Status::Running));
    Ok(())
}
