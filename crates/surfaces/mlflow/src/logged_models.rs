//! The logged models of MLflow 3. Their ids are muster's, after `m-`.

use serde_json::{Value, json};
use service::Tracker;
use tracking::query::{Field, Order};
use tracking::{Edit, Entity, Id, Kind, Part, Section, Status};

use crate::experiments::{self, ARTIFACT_LOCATION, check_active, experiment_id};
use crate::input::{Input, pairs};
use crate::{Error, artifacts, evaluations, runs, search};

pub(crate) const MODEL_TYPE: &str = "mlflow/model_type";
/// Attribute: a source run that this cluster does not have.
pub(crate) const UNKNOWN_RUN: &str = "mlflow/source_run_id";

pub(crate) fn parse_id(text: &str) -> Option<Id> {
    text.strip_prefix("m-")?.parse().into_iter().next()
}

pub(crate) const fn status_word(status: Status) -> &'static str {
    match status {
        Status::Finished => "READY",
        Status::Failed => "UPLOAD_FAILED",
        _ => "PENDING",
    }
}

pub(crate) fn artifact_uri(model: &Entity) -> String {
    let own = || format!("mlflow-artifacts:/{}", experiment_id(model.project));
    let root = model
        .attributes
        .get(ARTIFACT_LOCATION)
        .cloned()
        .unwrap_or_else(own);
    format!(
        "{}/models/m-{}/artifacts",
        root.trim_end_matches('/'),
        model.id
    )
}

fn view(model: &Entity) -> Value {
    let id = format!("m-{}", model.id);
    let mut latest = evaluations::views(model);
    for metric in &mut latest {
        metric["model_id"] = id.as_str().into();
    }
    // `register_model` fails on a model that names a run, and is not among its outputs.
    let run = (model.parent).filter(|_| !model.tags.contains_key(Entity::DISCARDED_ATTEMPT));
    json!({
        "info": {
            "model_id": id,
            "experiment_id": experiment_id(model.project),
            "name": model.name,
            "creation_timestamp_ms": model.created,
            "last_updated_timestamp_ms": model.updated,
            "artifact_uri": artifact_uri(model),
            "status": format!("LOGGED_MODEL_{}", status_word(model.status)),
            "model_type": model.attributes.get(MODEL_TYPE),
            "source_run_id": model.attributes.get(UNKNOWN_RUN).cloned().or(run.map(|id| id.to_string())),
            "tags": pairs(&model.tags),
        },
        "data": {"params": pairs(&model.parameters), "metrics": latest},
    })
}

pub(crate) async fn get(tracker: &Tracker, id: &str, parts: Vec<Part>) -> Result<Entity, Error> {
    let model = tracker
        .get(Kind::Model, id.trim_start_matches("m-"), parts)
        .await?;
    if model.archived {
        Err(Error::missing(format!("the model {id} was deleted")))
    } else {
        Ok(model)
    }
}

pub(crate) async fn call(
    tracker: &Tracker,
    (method, path): (&str, &str),
    input: Input<'_>,
) -> Result<Value, Error> {
    let (id, action) = path.split_once('/').unwrap_or((path, ""));
    let answer =
        async |id: &str| Ok(json!({"model": view(&get(tracker, id, Part::details()).await?)}));
    let edits = match (method, id, action) {
        ("POST", "", "") => return answer(&create(tracker, input).await?.to_string()).await,
        ("POST", "search", "") => return search(tracker, input).await,
        ("GET", _, "") => return answer(id).await,
        ("GET", _, "artifacts/directories") => {
            let model = get(tracker, id, Part::metadata()).await?;
            return artifacts::list_from_root(
                tracker,
                &model,
                artifact_uri(&model),
                input.given("artifact_directory_path"),
            )
            .await;
        }
        ("PATCH", _, "") => match input.required("status")? {
            "LOGGED_MODEL_READY" => vec![Edit::Status(Status::Finished)],
            "LOGGED_MODEL_UPLOAD_FAILED" => vec![Edit::Status(Status::Failed)],
            other => {
                return Err(Error::invalid(format!(
                    "a model cannot be finalized as {other}"
                )));
            }
        },
        ("DELETE", _, "") => vec![Edit::Archived(true)],
        ("PATCH", _, "tags") => input.edits("tags", Section::Tag)?,
        ("POST", _, "params") => {
            let parameters: Vec<_> = input
                .list("params")
                .map(Input::pair)
                .collect::<Result<_, _>>()?;
            runs::new_parameters(
                &get(tracker, id, vec![Part::Parameters]).await?,
                &parameters,
                false,
            )?
        }
        ("DELETE", _, tag) if tag.starts_with("tags/") => {
            let key = &tag["tags/".len()..];
            if !get(tracker, id, vec![Part::Tags])
                .await?
                .tags
                .contains_key(key)
            {
                return Err(Error::missing(format!(
                    "No tag with key {key:?} on the model {id}"
                )));
            }
            vec![Edit::unset(Section::Tag, key)]
        }
        _ => return Err(Error::unsupported()),
    };
    tracker
        .edit(get(tracker, id, Vec::new()).await?.id, edits)
        .await?;
    if method == "PATCH" {
        answer(id).await
    } else {
        Ok(json!({}))
    }
}

async fn search(tracker: &Tracker, input: Input<'_>) -> Result<Value, Error> {
    let mut query = search::query(Kind::Model, input, vec![Order::by(Field::Position, true)])?;
    query.filters.extend([
        experiments::members(input),
        Field::Attribute(Entity::CLIENT.to_owned()).equals("mlflow"),
    ]);
    if evaluations::names_datasets(input) {
        let (models, next) = evaluations::search(tracker, input, query).await?;
        return Ok(search::paged(
            "models",
            models.iter().map(view).collect(),
            next,
        ));
    }
    Ok(search::results(
        "models",
        &tracker.search(query).await?,
        view,
    ))
}

async fn create(tracker: &Tracker, input: Input<'_>) -> Result<Id, Error> {
    let project = experiments::get(tracker, &input.id("experiment_id")?).await?;
    check_active(&project)?;
    let source = input.text("source_run_id");
    let run = match source.map(|text| (text, text.parse())) {
        Some((_, Ok(id))) => Some(id),
        Some((text, Err(_))) => tracker
            .imported(Kind::Run, text, Vec::new())
            .await?
            .map(|run| run.id),
        None => None,
    };
    let mut edits = vec![
        Edit::Name(input.text("name").unwrap_or("model").to_owned()),
        Edit::Project(experiments::membership(&project)),
        // A job's model is among its outputs also without an active run.
        Edit::Parent(run.or(tracker.job())),
        Edit::Status(Status::Running),
        Edit::attribute(Entity::CLIENT, "mlflow"),
    ];
    edits.extend(
        project
            .attributes
            .get(ARTIFACT_LOCATION)
            .map(|location| Edit::attribute(ARTIFACT_LOCATION, location)),
    );
    edits.extend(
        input
            .text("model_type")
            .map(|kind| Edit::attribute(MODEL_TYPE, kind)),
    );
    edits.extend(
        source
            .filter(|_| run.is_none())
            .map(|id| Edit::attribute(UNKNOWN_RUN, id)),
    );
    edits.extend(input.edits("params", Section::Parameter)?);
    edits.extend(input.edits("tags", Section::Tag)?);
    // Readers look for models only if the job has tracked data.
    if let Some(job) = tracker
        .job()
        .filter(|job| edits.contains(&Edit::Parent(Some(*job))))
    {
        tracker
            .edit(job, vec![Edit::attribute("mlflow/has_models", "")])
            .await?;
    }
    Ok(tracker.create(Kind::Model, edits).await?)
}
