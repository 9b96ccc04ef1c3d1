//! MLflow's experiments, which are projects. Their ids are decimal, and `0` is the default one.

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Filter, Order, Query};
use tracking::{Edit, Entity, Id, Kind, Part, Section};

use crate::input::{Input, pairs};
use crate::runs::NOTES_TAG;
use crate::{Error, search};

/// Holds the experiments that have no project.
pub(crate) const DEFAULT: &str = "Default";
/// For this long, a job that creates an existing experiment is taken to have lost a race.
const RACE_MS: u64 = 30_000;
/// Attribute of a project or run whose artifacts are in the user's own storage.
pub(crate) const ARTIFACT_LOCATION: &str = "mlflow/artifact_location";

pub(crate) fn project_id(text: &str) -> Option<Id> {
    let bits = text.parse().into_iter().next()?;
    Some(Id::from_bits(bits)).filter(|id| id.bits() == bits)
}

pub(crate) fn experiment_id(project: Option<Id>) -> String {
    project.map_or(0, Id::bits).to_string()
}

/// What the runs of `project` store as their project.
pub(crate) fn membership(project: &Entity) -> Option<Id> {
    (project.name != DEFAULT).then_some(project.id)
}

/// Matches the members of the projects in `experiment_ids`.
pub(crate) fn members(input: Input<'_>) -> Filter {
    let ids: Vec<_> = input.texts("experiment_ids").collect();
    let default = ids
        .iter()
        .any(|id| id == "0")
        .then(|| Field::ProjectId.missing());
    let listed = Field::ProjectId.among(ids.iter().filter_map(|id| project_id(id)));
    Filter::Any(default.into_iter().chain([listed]).collect())
}

pub(crate) async fn get(tracker: &Tracker, text: &str) -> Result<Entity, Error> {
    let id = match text {
        "0" => Some(tracker.ensure(Kind::Project, DEFAULT).await?),
        _ => project_id(text),
    };
    let id = id.map_or_else(|| text.to_owned(), |id| id.to_string());
    Ok(tracker.get(Kind::Project, &id, Part::metadata()).await?)
}

pub(crate) fn lifecycle(entity: &Entity) -> &'static str {
    if entity.archived { "deleted" } else { "active" }
}

pub(crate) fn check_active(entity: &Entity) -> Result<(), Error> {
    match entity.archived {
        true => Err(Error::invalid(format!(
            "the {} {:?} must be in the 'active' state, but is deleted",
            entity.kind.noun(),
            entity.name
        ))),
        false => Ok(()),
    }
}

fn view(project: &Entity) -> Value {
    let id = experiment_id(membership(project));
    let mut tags = pairs(&project.tags);
    tags.extend(
        (!project.notes.is_empty()).then(|| json!({"key": NOTES_TAG, "value": project.notes})),
    );
    json!({
        "artifact_location": project.attributes.get(ARTIFACT_LOCATION).cloned().unwrap_or_else(|| format!("mlflow-artifacts:/{id}")),
        "experiment_id": id,
        "name": project.name,
        "lifecycle_stage": lifecycle(project),
        "creation_time": project.created,
        "last_update_time": project.updated,
        "tags": tags,
    })
}

pub(crate) fn tag(input: Input<'_>) -> Result<Edit, Error> {
    match input.pair()? {
        (NOTES_TAG, notes) => Ok(Edit::Notes(notes.to_owned())),
        (key, value) => Ok(Edit::tag(key, value)),
    }
}

pub(crate) async fn call(
    tracker: &Tracker,
    call: (&str, &str),
    input: Input<'_>,
) -> Result<Value, Error> {
    let edit = match call {
        ("POST", "create") => return create(tracker, input).await,
        ("GET", "get") => {
            return Ok(
                json!({"experiment": view(&get(tracker, &input.id("experiment_id")?).await?)}),
            );
        }
        ("GET", "get-by-name") => {
            let project = match input.required("experiment_name")? {
                DEFAULT => get(tracker, "0").await?,
                name => {
                    let project = tracker.named(Kind::Project, name, Part::metadata()).await?;
                    project.ok_or_else(|| {
                        Error::missing(format!("there is no experiment named {name:?}"))
                    })?
                }
            };
            return Ok(json!({"experiment": view(&project)}));
        }
        ("GET" | "POST", "search") => {
            let query =
                search::query(Kind::Project, input, vec![Order::by(Field::Position, true)])?;
            drop(get(tracker, "0").await); // A viewer cannot create it, and then does not see it.
            return Ok(search::results(
                "experiments",
                &tracker.search(query).await?,
                view,
            ));
        }
        ("POST", "update") => Edit::Name(input.required("new_name")?.to_owned()),
        ("POST", "delete") => Edit::Archived(true),
        ("POST", "restore") => Edit::Archived(false),
        ("POST", "set-experiment-tag") => tag(input)?,
        ("POST", "delete-experiment-tag") => match input.required("key")? {
            NOTES_TAG => Edit::Notes(String::new()),
            key => Edit::unset(Section::Tag, key),
        },
        _ => return Err(Error::unsupported()),
    };
    let project = get(tracker, &input.id("experiment_id")?).await?;
    match edit {
        Edit::Name(_) | Edit::Archived(_) if project.name == DEFAULT => {
            return Err(Error::invalid(
                "the default experiment cannot be renamed or deleted",
            ));
        }
        Edit::Archived(archived) if archived == project.archived => {
            return Err(Error::missing(format!(
                "the experiment {:?} is already {}",
                project.name,
                lifecycle(&project)
            )));
        }
        Edit::Archived(_) => {}
        _ => check_active(&project)?,
    }
    let restores = matches!(edit, Edit::Archived(false));
    tracker.edit(project.id, vec![edit]).await?;
    if restores {
        restore_runs(tracker, project.id).await?;
    }
    Ok(json!({}))
}

/// MLflow's server deletes an experiment's runs with it, so those of an imported one are deleted.
async fn restore_runs(tracker: &Tracker, project: Id) -> Result<(), Error> {
    let filters = vec![
        Field::ProjectId.equals(project),
        Field::Archived.equals(true),
    ];
    for run in tracker
        .search(Query::all(Kind::Run, filters))
        .await?
        .entities
    {
        if tracker.is_admin() || run.user == tracker.user() {
            tracker.edit(run.id, vec![Edit::Archived(false)]).await?;
        }
    }
    Ok(())
}

async fn create(tracker: &Tracker, input: Input<'_>) -> Result<Value, Error> {
    let name = input.required("name")?;
    if name == DEFAULT {
        get(tracker, "0").await?;
    }
    let mut edits = vec![Edit::Name(name.to_owned())];
    edits.extend(
        input
            .text("artifact_location")
            .map(|location| Edit::attribute(ARTIFACT_LOCATION, location)),
    );
    edits.extend(input.list("tags").map(tag).collect::<Result<Vec<_>, _>>()?);
    let id = match tracker.create(Kind::Project, edits).await {
        // The jobs of a sweep all create it at once, and a client that is told it exists logs to the default experiment.
        Err(error) if error.code == "name-taken" && tracker.job().is_some() => {
            let existing = tracker.named(Kind::Project, name, Vec::new()).await?;
            existing
                .filter(|project| service::now().0.saturating_sub(project.created.0) < RACE_MS)
                .ok_or(error)?
                .id
        }
        created => created?,
    };
    Ok(json!({"experiment_id": experiment_id(Some(id))}))
}
