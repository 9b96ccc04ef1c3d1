//! Projects. A name such as `a/b` implies the project `a`.

use serde_json::{Value, json};
use service::Tracker;
use tracking::{Entity, Kind, Part};

use crate::documents::{self, Edits, document, required, updated};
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
        "get_by_id" => Ok(
            json!({"project": view(&documents::get(tracker, Kind::Project, required(input, "project")?, Part::metadata()).await?)}),
        ),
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

async fn change(tracker: &Tracker, id: &str, input: &Value) -> Result<Value, Error> {
    let apply = |_: &Entity, edits: &mut Edits<'_>| {
        edit(edits, input);
        Ok(())
    };
    documents::update(tracker, Kind::Project, id, apply)
        .await
        .map(|_| updated())
}
