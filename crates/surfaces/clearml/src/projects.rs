//! Projects. A name such as `a/b` implies the project `a`.

use std::time::Duration;

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{self, Field, Filter, Operator, Query};
use tracking::{Entity, Kind, Part, Status};

use crate::documents::{self, Edits, document, required, updated};
use crate::tasks::document::SCRIPT;
use crate::{Error, filters};

fn view(project: &Entity) -> Value {
    document(
        project,
        json!({"description": project.notes, "basename": project.name.rsplit('/').next()}),
    )
}

fn edit(edits: &mut Edits<'_>, input: &Value) {
    edits.common(&json!({"name": input["name"], "comment": input["description"], "tags": input["tags"], "system_tags": input["system_tags"]}));
    edits.copy_fields(input, &["default_output_destination"]);
}

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    match action {
        "get_all" => {
            let projects =
                filters::candidates(tracker, Kind::Project, input, &[], Part::metadata()).await?;
            Ok(json!({"projects": filters::select(input, projects.iter().map(view).collect())?}))
        }
        "get_by_id" => {
            let id = required(input, "project")?;
            let project = documents::get(tracker, Kind::Project, id, Part::metadata()).await?;
            await_git_detection(tracker, id).await?;
            Ok(json!({"project": view(&project)}))
        }
        "create" => {
            let name = required(input, "name")?.trim_matches('/');
            for (slash, _) in name.match_indices('/').take(16) {
                tracker.ensure(Kind::Project, &name[..slash]).await?;
            }
            // Not an error if it exists: the first jobs of a sweep all create it at once.
            let id = tracker.ensure(Kind::Project, name).await?;
            let details = json!({
                "description": input["description"].as_str().filter(|text| !text.is_empty()),
                "tags": input["tags"],
                "system_tags": input["system_tags"],
                "default_output_destination": input["default_output_destination"],
            });
            change(tracker, &id.to_string(), &details)
                .await
                .map(|_| json!({"id": id}))
        }
        "update" => change(tracker, required(input, "project")?, input).await,
        _ => Err(Error::unsupported()),
    }
}

/// `Task.init` runs git in a thread, reads its project, and then forks its reporter. A fork while git is being started
/// inherits the pipe on which Python waits for the start, and the SDK then hangs for five minutes when the task closes.
/// The answer is therefore held until the caller's new tasks have sent what git told them.
async fn await_git_detection(tracker: &Tracker, project: &str) -> Result<(), Error> {
    const TIMEOUT_MS: u64 = 2_000;
    const INTERVAL_MS: u64 = 40;
    let since = service::now().0.saturating_sub(TIMEOUT_MS);
    let filters = vec![
        Field::ProjectId.equals(project),
        Field::User.equals(tracker.user()),
        Field::Status.equals(Status::Running.word()),
        Field::Attribute(Entity::CLIENT.to_owned()).equals("clearml"),
        Field::Attribute(format!("{SCRIPT}entry_point")).missing(),
        Filter::Test(
            Field::Updated,
            Operator::AtLeast,
            vec![query::Value::Number(since.to_string())],
        ),
    ];
    for _ in 0..TIMEOUT_MS / INTERVAL_MS {
        if tracker
            .page(Query::all(Kind::Run, filters.clone()))
            .await?
            .entities
            .is_empty()
        {
            break;
        }
        tokio::time::sleep(Duration::from_millis(INTERVAL_MS)).await;
    }
    Ok(())
}

async fn change(tracker: &Tracker, id: &str, input: &Value) -> Result<Value, Error> {
    let apply = |_: &Entity, edits: &mut Edits<'_>| {
        edit(edits, input);
        Ok(())
    };
    documents::update(tracker, Kind::Project, id, apply)
        .await
        .map(|_| updated())
}
