//! The calls that create, read and change model versions.

use serde_json::{Value, json};
use service::registry::{ALIAS, RUN, SOURCE, STORAGE, VERSION, aliases_of, storage_of};
use service::{ErrorKind, Tracker};
use tracking::query::{Field, Order, Query};
use tracking::{Edit, Entity, Id, Kind, Part, Section};

use super::{MODEL_ID, RUN_LINK, STAGE, description, parse_stage, stage_of, version_view};
use crate::artifacts::VERSIONS;
use crate::input::Input;
use crate::{Error, logged_models, runs, search, source_ids};

/// The directory of the files that a version holds itself.
pub(crate) async fn own_directory(tracker: &Tracker, version: &Entity) -> Result<String, Error> {
    let named = storage_of(version)
        .splitn(3, '/')
        .nth(2)
        .unwrap_or_default();
    let is_file = tracker
        .files(version.id, named)
        .await?
        .iter()
        .any(|(path, _)| path == named);
    let parent = named.rsplit_once('/').map_or("", |(parent, _)| parent);
    Ok(if is_file { parent } else { named }.to_owned())
}

async fn download_uri(tracker: &Tracker, version: &Entity) -> Result<String, Error> {
    if !tracker.files(version.id, "").await?.is_empty() {
        return Ok(format!(
            "mlflow-artifacts:/{VERSIONS}{}/artifacts",
            version.id
        ));
    }
    Ok(match tracker.model_by_name(version).await? {
        Some((model, path)) => {
            logged_models::artifact_uri(&model) + path.trim_start_matches("artifacts")
        }
        None => storage_of(version).to_owned(),
    })
}

pub(crate) async fn call_version(
    tracker: &Tracker,
    call: (&str, &str),
    input: Input<'_>,
) -> Result<Value, Error> {
    if call == ("GET", "search") {
        let newest = input
            .list("order_by")
            .next()
            .is_none()
            .then(|| Order::by(Field::Updated, true));
        let ties = [
            Order::by(Field::Name, false),
            Order::by(Field::Attribute(VERSION.to_owned()), true),
        ];
        let order = newest.into_iter().chain(ties).collect();
        let query =
            source_ids::with_own_runs(tracker, search::query(Kind::ModelVersion, input, order)?)
                .await?;
        let page = tracker.search(query).await?;
        return Ok(search::results("model_versions", &page, |version| {
            version_view(None, version)
        }));
    }
    let model = tracker.model(input.required("name")?).await?;
    if call == ("POST", "create") {
        let version = tracker
            .add_version(&model, new_version(tracker, input).await?)
            .await?;
        mark_logged_model(tracker, &version).await?;
        return Ok(json!({"model_version": version_view(Some(&model), &version)}));
    }
    let number = input.id("version")?;
    let version = tracker.version(&model, &number).await?;
    let edits = match call {
        ("GET", "get") => Vec::new(),
        ("GET", "get-download-uri") => {
            return Ok(json!({"artifact_uri": download_uri(tracker, &version).await?}));
        }
        ("PATCH", "update") => description(input),
        ("POST", "set-tag") => vec![input.set(Section::Tag)?],
        ("DELETE", "delete-tag") => vec![Edit::unset(Section::Tag, input.required("key")?)],
        ("POST", "transition-stage") => vec![transition(tracker, &model, input).await?],
        ("DELETE", "delete") => {
            tracker.edit(version.id, vec![Edit::Remove]).await?;
            let aliases = aliases_of(&model, &version).into_iter();
            tracker
                .edit(
                    model.id,
                    aliases
                        .map(|alias| Edit::unset(Section::Attribute, format!("{ALIAS}{alias}")))
                        .collect(),
                )
                .await?;
            touch(tracker, &model).await?;
            return Ok(json!({}));
        }
        _ => return Err(Error::unsupported()),
    };
    tracker.edit(version.id, edits).await?;
    Ok(
        json!({"model_version": version_view(Some(&model), &tracker.version(&model, &number).await?)}),
    )
}

/// The version that `NAME/NUMBER`, `NAME/STAGE`, `NAME/latest` or `NAME@ALIAS` means.
async fn referenced(tracker: &Tracker, reference: &str) -> Result<Entity, Error> {
    let (name, which) = reference
        .rsplit_once('/')
        .or(reference.rsplit_once('@'))
        .unwrap_or_default();
    let model = tracker.model(name).await?;
    let is_meant = |version: &Entity| match reference.contains('/') {
        true => [version.attribute(VERSION), stage_of(version), "latest"]
            .iter()
            .any(|word| word.eq_ignore_ascii_case(which)),
        false => aliases_of(&model, version)
            .iter()
            .any(|alias| alias == which),
    };
    let newest = tracker.versions(&model).await?.into_iter().find(is_meant);
    newest.ok_or_else(|| Error::missing(format!("there is no model version {reference}")))
}

/// Adds a version to the list in a tag of its logged model.
async fn mark_logged_model(tracker: &Tracker, version: &Entity) -> Result<(), Error> {
    const TAG: &str = "mlflow.modelVersions";
    let Some(id) = logged_models::parse_id(version.attribute(MODEL_ID)) else {
        return Ok(());
    };
    let add = |model: &Entity| {
        let mut list: Vec<Value> = model
            .tags
            .get(TAG)
            .into_iter()
            .flat_map(|text| serde_json::from_str(text))
            .next()
            .unwrap_or_default();
        list.push(json!({"name": version.name, "version": version.attribute(VERSION).parse::<u32>().unwrap_or_default()}));
        // As Python writes it.
        let entries = list.iter().map(|entry| {
            format!(
                r#"{{"name": {}, "version": {}}}"#,
                entry["name"], entry["version"]
            )
        });
        Ok::<_, service::ServiceError>(vec![Edit::tag(
            TAG,
            format!("[{}]", Vec::from_iter(entries).join(", ")),
        )])
    };
    match tracker
        .update(Kind::Model, &id.to_string(), vec![Part::Tags], add)
        .await
    {
        // Anybody may register a model, but only its owner can tag it.
        Err(error) if !matches!(error.kind, ErrorKind::Forbidden | ErrorKind::NotFound) => {
            Err(error.into())
        }
        _ => Ok(()),
    }
}

async fn new_version(tracker: &Tracker, input: Input<'_>) -> Result<Vec<Edit>, Error> {
    let source = input.required("source")?;
    let mut edits = [
        vec![Edit::attribute(SOURCE, source)],
        description(input),
        input.edits("tags", Section::Tag)?,
    ]
    .concat();
    match source.strip_prefix("models:/") {
        Some(reference) if reference.contains(['/', '@']) => {
            let original = referenced(tracker, reference).await?;
            edits.extend(copy_of(tracker, &original).await?);
            // An alias or a stage may move on.
            let fixed = format!("models:/{}/{}", original.name, original.attribute(VERSION));
            edits[0] = Edit::attribute(SOURCE, fixed);
        }
        Some(id) => {
            let logged = logged_models::get(tracker, id, Part::metadata()).await?;
            edits.push(Edit::attribute(
                STORAGE,
                logged_models::artifact_uri(&logged),
            ));
            edits.extend(
                logged
                    .parent
                    .map(|run| Edit::attribute(RUN, run.to_string())),
            );
        }
        None => edits.extend(pinned(tracker, source).await?),
    }
    if let (Some(id), None) = (input.text("model_id"), input.text("run_id")) {
        let run = logged_models::get(tracker, id, Vec::new()).await?.parent;
        edits.extend(run.map(|run| Edit::attribute(RUN, run.to_string())));
    }
    for (name, attribute) in [
        ("run_id", RUN),
        ("run_link", RUN_LINK),
        ("model_id", MODEL_ID),
    ] {
        edits.extend(
            input
                .text(name)
                .map(|value| Edit::attribute(attribute, value)),
        );
    }
    Ok(edits)
}

/// The edits that give a version the files, run and logged model of another.
async fn copy_of(tracker: &Tracker, original: &Entity) -> Result<Vec<Edit>, Error> {
    let files = tracker.files(original.id, "").await?.into_iter();
    let files = files.map(|(path, file)| Edit::File(path, Some(file)));
    let lineage = [RUN, MODEL_ID].into_iter().filter_map(|name| {
        let value = original.attributes.get(name)?;
        Some(Edit::attribute(name, value))
    });
    Ok(files
        .chain([Edit::attribute(STORAGE, storage_of(original))])
        .chain(lineage)
        .collect())
}

/// Fixes the files of a source that only refers to them: a job's outputs, a logged model by its name, or another version.
async fn pinned(tracker: &Tracker, source: &str) -> Result<Vec<Edit>, Error> {
    if let Some(rest) = source.strip_prefix(&format!("mlflow-artifacts:/{VERSIONS}")) {
        let id = rest.trim_end_matches('/').strip_suffix("/artifacts");
        let id = id
            .ok_or_else(|| Error::invalid("a part of a version cannot be the source of another"))?;
        return copy_of(
            tracker,
            &tracker
                .get(Kind::ModelVersion, id, Part::metadata())
                .await?,
        )
        .await;
    }
    if source.starts_with("muster:/") {
        let query = Query::all(
            Kind::ModelVersion,
            vec![Field::Attribute(SOURCE.to_owned()).equals(source)],
        );
        let mut versions = tracker
            .search(query.with(Part::metadata()))
            .await?
            .entities
            .into_iter();
        let original = versions
            .next()
            .ok_or_else(|| Error::missing(format!("no model version has the source {source}")))?;
        let files = tracker.files(original.id, "").await?;
        for other in versions {
            if tracker.files(other.id, "").await? != files {
                return Err(Error::invalid(format!(
                    "versions with the source {source} differ: name one as models:/NAME/NUMBER"
                )));
            }
        }
        return copy_of(tracker, &original).await;
    }
    let Some((run, path)) = source
        .strip_prefix("runs:/")
        .and_then(|rest| rest.split_once('/'))
    else {
        return Ok(Vec::new());
    };
    let path = path.trim_matches('/');
    let run = match tracker.get(Kind::Run, run, Part::metadata()).await {
        Ok(run) if !path.is_empty() => run,
        Err(error) if error.kind != ErrorKind::NotFound => return Err(error.into()),
        _ => return Ok(Vec::new()), // MLflow takes any source.
    };
    let written = tracker.written_files(&run.id.to_string(), path).await?;
    if !written.is_empty() {
        return Ok(written);
    }
    if let Some(edits) = of_logged_model(tracker, run.id, path).await? {
        return Ok(edits);
    }
    let uploaded = tracker.files(run.id, &format!("artifacts/{path}")).await?;
    let storage = Edit::attribute(STORAGE, format!("{}/{path}", runs::artifact_uri(&run)));
    Ok(Vec::from_iter((!uploaded.is_empty()).then_some(storage)))
}

/// The edits that fix `runs:/RUN/NAME/…`, if the run has a logged model of that name. A client would look for the newest at each
/// download, and add the run's own files at that path.
pub(crate) async fn of_logged_model(
    tracker: &Tracker,
    run: Id,
    path: &str,
) -> Result<Option<Vec<Edit>>, Error> {
    let (name, inside) = path.split_at(path.find('/').unwrap_or(path.len()));
    let Some(model) = tracker.logged_models(run, name).await?.pop() else {
        return Ok(None);
    };
    let uploaded = tracker.files(run, &format!("artifacts/{path}")).await?;
    let root = format!("artifacts{inside}");
    let logged = tracker.files(model.id, &root).await?;
    if uploaded.is_empty() && (inside.is_empty() || logged.is_empty()) {
        let uri = format!("{}{inside}", logged_models::artifact_uri(&model));
        return Ok(Some(vec![Edit::attribute(STORAGE, uri)]));
    }

    // No URI has just these files, so the version holds them. Beside the run's files, a client puts the model's into a directory.
    let is_file = uploaded
        .iter()
        .any(|(file, _)| file.strip_prefix("artifacts/") == Some(path));
    let place = if uploaded.is_empty() {
        path.to_owned()
    } else {
        format!("{path}/{name}")
    };
    let logged = logged
        .into_iter()
        .filter(|_| !is_file)
        .map(|(file, content)| (file.replacen(&root, &place, 1), content));
    let uploaded = uploaded
        .into_iter()
        .map(|(file, content)| (file.replacen("artifacts/", "", 1), content));
    let files = uploaded
        .chain(logged)
        .map(|(file, content)| Edit::File(file, Some(content)));
    let storage = Edit::attribute(STORAGE, format!("runs:/{run}/{path}"));
    Ok(Some(files.chain([storage]).collect()))
}

/// Archives the versions that are in the new stage, if asked to, and returns the edit that enters it.
async fn transition(tracker: &Tracker, model: &Entity, input: Input<'_>) -> Result<Edit, Error> {
    let stage = parse_stage(input.required("stage")?)?;
    if input.0["archive_existing_versions"] == true {
        if !matches!(stage, "Staging" | "Production") {
            return Err(Error::invalid(
                "archive_existing_versions needs the stage Staging or Production",
            ));
        }
        for version in tracker.versions(model).await? {
            if stage_of(&version) == stage {
                tracker
                    .edit(version.id, vec![Edit::attribute(STAGE, "Archived")])
                    .await?;
            }
        }
    }
    touch(tracker, model).await?;
    Ok(Edit::attribute(STAGE, stage))
}

/// Moves a registered model's update time, by an edit that changes nothing else.
async fn touch(tracker: &Tracker, model: &Entity) -> Result<(), Error> {
    Ok(tracker.edit(model.id, vec![Edit::Started(None)]).await?)
}
