//! Projects. A name such as `a/b` implies the project `a`.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Filter, Operator, Query};
use tracking::{Entity, Kind, Part, Status};

use crate::documents::{self, Edits, document, required, texts, updated};
use crate::tasks::document::SCRIPT;
use crate::{Error, query};

fn view(project: &Entity) -> Value {
    document(
        project,
        json!({"description": project.notes, "basename": project.name.rsplit('/').next()}),
    )
}

pub(crate) fn edit(edits: &mut Edits<'_>, input: &Value) {
    edits.common(&json!({"name": input["name"], "comment": input["description"], "tags": input["tags"], "system_tags": input["system_tags"]}));
    edits.copy_fields(input, &["default_output_destination"]);
}

pub(crate) async fn call(tracker: &Tracker, action: &str, input: &Value) -> Result<Value, Error> {
    match action {
        "get_all" => get_all(tracker, input).await,
        "get_by_id" => {
            let id = required(input, "project")?;
            let project = documents::get(tracker, Kind::Project, id, Part::metadata()).await?;
            await_git_detection(tracker, id).await?;
            Ok(json!({"project": view(&project)}))
        }
        "create" => {
            let name = required(input, "name")?.trim_matches('/');
            ensure_ancestors(tracker, name).await?;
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
        "update" => {
            let id = required(input, "project")?;
            if let Some(name) = input["name"].as_str() {
                rename(tracker, id, &name.replace(char::is_control, " ")).await?;
            }
            change(tracker, id, input).await
        }
        _ => Err(Error::unsupported()),
    }
}

async fn all(tracker: &Tracker, parts: Vec<Part>) -> Result<Vec<Entity>, Error> {
    Ok(tracker
        .search(Query::all(Kind::Project, Vec::new()).with(parts))
        .await?
        .entities)
}

fn is_below(project: &Entity, ancestor: &Entity) -> bool {
    project
        .name
        .strip_prefix(&ancestor.name)
        .is_some_and(|rest| rest.starts_with('/'))
}

async fn get_all(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let mut input = if input.is_object() {
        input.clone()
    } else {
        json!({})
    };
    // `parent` means any ancestor, except in a shallow search.
    match (input["shallow_search"] == true, input["parent"].take()) {
        (true, Value::Null) => input["parent"] = json!([null]),
        (true, parent) => input["parent"] = parent,
        (false, ancestors) => input["path"] = ancestors,
    }
    let projects = query::candidates(tracker, Kind::Project, &input, &[], Part::metadata()).await?;
    let has_ancestors = projects.iter().any(|project| project.name.contains('/'));
    let others = if has_ancestors {
        all(tracker, Vec::new()).await?
    } else {
        Vec::new()
    };
    let ids: BTreeMap<_, _> = others
        .iter()
        .map(|other| (other.name.as_str(), other.id))
        .collect();
    let documents = projects.iter().map(|project| {
        let ancestors = project
            .name
            .match_indices('/')
            .filter_map(|(end, _)| ids.get(&project.name[..end]));
        let (mut document, path) = (view(project), Vec::from_iter(ancestors));
        (document["parent"], document["path"]) = (json!(path.last()), json!(path));
        document
    });
    query::answer(("projects", query::schema::PROJECTS), &input, documents)
}

/// The call with `include_subprojects` applied to its list of projects.
pub(crate) async fn with_subprojects(tracker: &Tracker, input: &Value) -> Result<Value, Error> {
    let mut input = input.clone();
    if input["include_subprojects"] == true && texts(&input["project"]).next().is_some() {
        let projects = all(tracker, Vec::new()).await?;
        let is_named =
            |project: &&Entity| texts(&input["project"]).any(|id| id == project.id.to_string());
        let named: Vec<_> = projects.iter().filter(is_named).collect();
        let below = projects
            .iter()
            .filter(|project| named.iter().any(|ancestor| is_below(project, ancestor)));
        let below = below.map(|project| json!(project.id));
        input["project"] = documents::items(&input["project"])
            .iter()
            .cloned()
            .chain(below)
            .collect();
    }
    Ok(input)
}

/// A project's subprojects follow it to its new name.
async fn rename(tracker: &Tracker, id: &str, name: &str) -> Result<(), Error> {
    let project = documents::get(tracker, Kind::Project, id, Vec::new()).await?;
    if project.name == name {
        return Ok(());
    }
    let below = all(tracker, Vec::new())
        .await?
        .into_iter()
        .filter(|other| is_below(other, &project));
    for one in [project.clone()].into_iter().chain(below) {
        let renamed = format!("{name}{}", &one.name[project.name.len()..]);
        tracker
            .edit(one.id, vec![tracking::Edit::Name(renamed)])
            .await?;
    }
    ensure_ancestors(tracker, name).await
}

async fn ensure_ancestors(tracker: &Tracker, name: &str) -> Result<(), Error> {
    for (slash, _) in name.match_indices('/').take(16) {
        tracker.ensure(Kind::Project, &name[..slash]).await?;
    }
    Ok(())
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
            vec![tracking::query::Value::Number(since.to_string())],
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
