//! Translates the documents of an MLflow server for an import.

use std::collections::BTreeMap;

use api::{ImportKind, ImportRequest};
use serde_json::Value;
use service::registry::{ALIAS, LAST_VERSION, RUN, SOURCE, STORAGE, VERSION};
use service::{Imported, Tracker};
use tracking::events::Event;
use tracking::query::{Field, Query};
use tracking::{Edit, Entity, Id, Kind, Section, Status};

use crate::evaluations::Evaluation;
use crate::input::Input;
use crate::logged_models::MODEL_TYPE;
use crate::runs::{MODEL_INPUT, MODEL_OUTPUT, PARENT_TAG};
use crate::{Error, experiments, logged_models, metrics, registry, runs, search};

struct Translation<'a> {
    tracker: &'a Tracker,
    item: Imported,
}

/// An experiment, run, logged model, registered model or version as muster stores it.
///
/// # Errors
/// The document lacks a field, or the service fails.
pub async fn item(tracker: &Tracker, request: &ImportRequest) -> Result<Imported, Error> {
    let document = Input(&request.document);
    let mut translation = Translation {
        tracker,
        item: Imported::default(),
    };
    match request.kind {
        ImportKind::Project => translation.project(document)?,
        ImportKind::Run => translation.run(document).await?,
        ImportKind::Model => translation.model(document).await?,
        ImportKind::RegisteredModel => translation.registered_model(document)?,
        ImportKind::ModelVersion => translation.version(document).await?,
    }

    let mut item = translation.item;
    if let Some(id) = &request.project {
        let project = tracker.get(Kind::Project, id, Vec::new()).await?;
        item.edits
            .push(Edit::Project(experiments::membership(&project)));
    }
    Ok(item)
}

/// The events for the points of a run or logged model, and why any were left out.
///
/// # Errors
/// The service fails.
pub async fn events(
    tracker: &Tracker,
    kind: ImportKind,
    points: &[Value],
) -> Result<(Vec<Event>, Vec<String>), Error> {
    let (mut events, mut skipped, mut runs) = (Vec::new(), Vec::new(), BTreeMap::new());
    for point in points.iter().map(Input) {
        let key = point.given("key").unwrap_or_default();
        let sample = metrics::sample_of(point).and_then(|sample| {
            let checked = Event::Point(key.to_owned(), sample).check();
            checked
                .map(|()| sample)
                .map_err(|error| Error::invalid(error.to_string()))
        });
        match sample {
            Err(error) => skipped.push(format!("a point of {key:?}: {}", error.into_message())),
            Ok(sample) if kind == ImportKind::Run => {
                events.push(Event::Point(key.to_owned(), sample))
            }
            Ok(sample) => {
                let run = point.given("run_id").unwrap_or_default();
                if !runs.contains_key(run) {
                    let found = tracker.imported(Kind::Run, run, Vec::new()).await?;
                    runs.insert(run, found.map(|run| run.id));
                }
                let names = Evaluation::of(point)?.names(runs[run]);
                events.extend(names.map(|name| Event::Point(name, sample)));
            }
        }
    }
    Ok((events, skipped))
}

/// The owner and file for `…/ID/artifacts/…` with the source's id of a run. A client that is given `runs:/ID/NAME` looks for a
/// logged model whose run has exactly that id, so here the model's files appear in the run's directory.
pub(crate) async fn artifact(tracker: &Tracker, path: &str) -> Result<Option<(Id, String)>, Error> {
    let parts: Vec<_> = path
        .split('/')
        .filter(|part| !matches!(*part, "" | "."))
        .collect();
    let Some(at) = parts
        .windows(2)
        .position(|pair| pair[0].len() == 32 && pair[1] == "artifacts")
    else {
        return Ok(None);
    };
    let Some(run) = tracker.imported(Kind::Run, parts[at], Vec::new()).await? else {
        return Ok(None);
    };
    if let [name, rest @ ..] = &parts[at + 2..]
        && tracker
            .files(run.id, &format!("artifacts/{name}"))
            .await?
            .is_empty()
    {
        let filters = vec![
            Field::Parent.equals(run.id),
            Field::Name.equals(name),
            Field::Archived.equals(false),
        ];
        if let Some(model) = tracker
            .page(Query::all(Kind::Model, filters))
            .await?
            .entities
            .first()
        {
            return Ok(Some((model.id, [&["artifacts"], rest].concat().join("/"))));
        }
    }
    Ok(Some((run.id, parts[at + 1..].join("/"))))
}

impl Translation<'_> {
    /// Sets the kind, the id, and the times from the fields of these names.
    fn identify(
        &mut self,
        kind: Kind,
        id: &str,
        info: Input<'_>,
        [created, updated]: [&str; 2],
    ) -> Result<(), Error> {
        (self.item.kind, self.item.source_id) = (kind, id.to_owned());
        (self.item.created, self.item.updated) = (info.time(created)?, info.time(updated)?);
        info.given("user_id")
            .unwrap_or_default()
            .clone_into(&mut self.item.user);
        let is_deleted = info.given("lifecycle_stage") == Some("deleted");
        self.item
            .edits
            .extend(is_deleted.then_some(Edit::Archived(true)));
        Ok(())
    }

    /// The run or logged model that had this id.
    async fn resolve(&mut self, kind: Kind, id: Option<&str>) -> Result<Option<Entity>, Error> {
        let Some(id) = id else { return Ok(None) };
        let found = self
            .tracker
            .imported(kind, id.trim_start_matches("m-"), Vec::new())
            .await?;
        self.item.unresolved += usize::from(found.is_none());
        Ok(found)
    }

    fn project(&mut self, document: Input<'_>) -> Result<(), Error> {
        self.identify(
            Kind::Project,
            &document.id("experiment_id")?,
            document,
            ["creation_time", "last_update_time"],
        )?;
        let name = document.required("name")?;
        if name == experiments::DEFAULT {
            self.item.edits.clear(); // It cannot be deleted here.
        }
        self.item.edits.push(Edit::Name(name.to_owned()));
        for tag in document.list("tags") {
            self.item.edits.push(experiments::tag(tag)?);
        }
        Ok(())
    }

    async fn run(&mut self, document: Input<'_>) -> Result<(), Error> {
        let [info, data, inputs, outputs] =
            ["info", "data", "inputs", "outputs"].map(|name| Input(&document.0[name]));
        self.identify(Kind::Run, info.run_id()?, info, ["start_time", "end_time"])?;
        let status = match info.given("status") {
            Some("FINISHED") => Status::Finished,
            Some("FAILED") => Status::Failed,
            Some("KILLED") => Status::Stopped,
            Some("SCHEDULED") => Status::Draft,
            _ => Status::Lost,
        };
        let mut edits = vec![
            Edit::attribute(Entity::CLIENT, "mlflow"),
            Edit::Status(status),
            Edit::Started(self.item.created),
            Edit::Ended(self.item.updated),
        ];
        edits.extend(runs::tags(data.list("tags"))?);
        edits.extend(data.edits("params", Section::Parameter)?);
        edits.extend(runs::datasets(
            &BTreeMap::new(),
            inputs.list("dataset_inputs"),
        )?);
        // Older servers have the name only as a tag.
        let tagged = edits
            .extract_if(.., |edit| matches!(edit, Edit::Name(_)))
            .last();
        let name = info
            .text("run_name")
            .map(|name| Edit::Name(name.replace(char::is_control, " ")));
        edits.push(
            name.or(tagged)
                .unwrap_or_else(|| Edit::Name("run".to_owned())),
        );

        let parent = data
            .list("tags")
            .find(|tag| tag.given("key") == Some(PARENT_TAG));
        if let Some(parent) = self
            .resolve(Kind::Run, parent.and_then(|tag| tag.text("value")))
            .await?
        {
            edits.extend([
                Edit::tag(PARENT_TAG, parent.id.to_string()),
                Edit::Parent(Some(parent.id)),
            ]);
        }
        for (prefix, links) in [
            (MODEL_INPUT, inputs.list("model_inputs")),
            (MODEL_OUTPUT, outputs.list("model_outputs")),
        ] {
            for link in links {
                let id = self.model_id(link.required("model_id")?).await?;
                let mut stored = link.0.clone();
                stored["model_id"] = id.as_str().into();
                edits.push(Edit::attribute(format!("{prefix}{id}"), stored.to_string()));
            }
        }
        self.item.edits.extend(edits);
        Ok(())
    }

    /// A logged model's id here, or the given one if it is not imported.
    async fn model_id(&mut self, id: &str) -> Result<String, Error> {
        let model = self.resolve(Kind::Model, Some(id)).await?;
        Ok(model.map_or_else(|| id.to_owned(), |model| format!("m-{}", model.id)))
    }

    async fn model(&mut self, document: Input<'_>) -> Result<(), Error> {
        let (info, data) = (Input(&document.0["info"]), Input(&document.0["data"]));
        let id = info.required("model_id")?.trim_start_matches("m-");
        self.identify(
            Kind::Model,
            id,
            info,
            ["creation_timestamp_ms", "last_updated_timestamp_ms"],
        )?;
        self.item.counted_points = "@";
        let status = match info.given("status") {
            Some("LOGGED_MODEL_READY") => Status::Finished,
            Some("LOGGED_MODEL_UPLOAD_FAILED") => Status::Failed,
            _ => Status::Running,
        };
        let run = self.resolve(Kind::Run, info.text("source_run_id")).await?;
        self.item.user = run.as_ref().map(|run| run.user.clone()).unwrap_or_default();
        self.item.edits.extend([
            Edit::attribute(Entity::CLIENT, "mlflow"),
            Edit::Name(info.text("name").unwrap_or("model").to_owned()),
            Edit::Status(status),
            Edit::Parent(run.map(|run| run.id)),
        ]);
        self.item.edits.extend(
            info.text("model_type")
                .map(|kind| Edit::attribute(MODEL_TYPE, kind)),
        );
        self.item.edits.extend(info.edits("tags", Section::Tag)?);
        self.item
            .edits
            .extend(data.edits("params", Section::Parameter)?);
        Ok(())
    }

    /// What registered models and their versions have in common.
    fn registry_entry(&mut self, kind: Kind, document: Input<'_>) -> Result<(), Error> {
        let name = document.required("name")?;
        self.identify(
            kind,
            "",
            document,
            ["creation_timestamp", "last_updated_timestamp"],
        )?;
        self.item.edits.push(Edit::Name(name.to_owned()));
        self.item.edits.extend(registry::description(document));
        self.item
            .edits
            .extend(document.edits("tags", Section::Tag)?);
        Ok(())
    }

    fn registered_model(&mut self, document: Input<'_>) -> Result<(), Error> {
        self.registry_entry(Kind::RegisteredModel, document)?;
        for alias in document.list("aliases") {
            let name = format!("{ALIAS}{}", alias.required("alias")?);
            self.item
                .edits
                .push(Edit::attribute(name, alias.id("version")?));
        }
        let mut last = 0;
        for version in document.list("latest_versions") {
            last = last.max(version.integer("version")?.unwrap_or(0));
        }
        self.item
            .edits
            .push(Edit::attribute(LAST_VERSION, last.to_string()));
        Ok(())
    }

    /// The document has one more field, `download_uri`, with the place of the files.
    async fn version(&mut self, document: Input<'_>) -> Result<(), Error> {
        self.registry_entry(Kind::ModelVersion, document)?;
        let model = self.tracker.model(document.required("name")?).await?;
        let mut edits = vec![
            Edit::Parent(Some(model.id)),
            Edit::attribute(VERSION, document.id("version")?),
        ];
        for (field, attribute) in [
            ("current_stage", registry::STAGE),
            ("run_link", registry::RUN_LINK),
        ] {
            edits.extend(
                document
                    .text(field)
                    .map(|value| Edit::attribute(attribute, value)),
            );
        }
        let run = self.resolve(Kind::Run, document.text("run_id")).await?;
        let run = run
            .map(|run| run.id.to_string())
            .or(document.text("run_id").map(str::to_owned));
        edits.extend(run.map(|id| Edit::attribute(RUN, id)));
        if let Some(id) = document.text("model_id") {
            edits.push(Edit::attribute(
                registry::MODEL_ID,
                self.model_id(id).await?,
            ));
        }

        self.item.edits.extend(edits);
        self.version_files(document).await
    }

    /// Sets the source of a version, and where its files are now.
    async fn version_files(&mut self, document: Input<'_>) -> Result<(), Error> {
        let source = document.given("source").unwrap_or_default();
        let place = document.text("download_uri").unwrap_or(source);
        let storage = self.artifact_uri(place).await?;
        let is_prompt = document
            .list("tags")
            .any(|tag| tag.given("key") == Some(search::PROMPT_TAG));
        if storage.is_none() && !is_prompt {
            self.item.skipped.push(format!(
                "its files at {place}, which belong to no imported run or model"
            ));
        }
        let storage = storage.unwrap_or_else(|| place.to_owned());
        let mut pinned = Vec::new();
        if let Some((run, name)) = place
            .strip_prefix("runs:/")
            .and_then(|rest| rest.split_once('/'))
            && let Some(run) = self.resolve(Kind::Run, Some(run)).await?
        {
            match registry::versions::of_logged_model(self.tracker, run.id, name.trim_matches('/'))
                .await?
            {
                Some(edits) => pinned = edits,
                // A later import may bring a logged model of that name.
                None => self.item.unresolved += 1,
            }
        }
        let source = match source.split_once(":/") {
            Some(("models", id)) if id.contains(['/', '@']) => source.to_owned(),
            Some(("models", id)) => format!("models:/{}", self.model_id(id).await?),
            Some(("runs", rest)) => {
                let (id, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
                let run = self.resolve(Kind::Run, Some(id)).await?;
                run.map_or_else(
                    || source.to_owned(),
                    |run| format!("runs:/{}{path}", run.id),
                )
            }
            _ => storage.clone(),
        };
        if pinned.is_empty() {
            pinned.push(Edit::attribute(STORAGE, storage));
        }
        self.item.edits.push(Edit::attribute(SOURCE, source));
        self.item.edits.extend(pinned);
        Ok(())
    }

    /// Where the files at `runs:/ID/PATH` or `…/ID/artifacts/PATH` are now.
    async fn artifact_uri(&mut self, uri: &str) -> Result<Option<String>, Error> {
        let parts: Vec<_> = uri.split('/').filter(|part| !part.is_empty()).collect();
        for (place, pair) in parts.windows(2).enumerate() {
            let id = match pair {
                ["runs:" | "models:", id] | [id, "artifacts"] => *id,
                _ => continue,
            };
            let kind = if id.starts_with("m-") {
                Kind::Model
            } else {
                Kind::Run
            };
            if let Some(owner) = self.resolve(kind, Some(id)).await? {
                let root = if kind == Kind::Model {
                    logged_models::artifact_uri(&owner)
                } else {
                    runs::artifact_uri(&owner)
                };
                return Ok(Some(
                    [&[root.as_str()], &parts[place + 2..]].concat().join("/"),
                ));
            }
        }
        Ok(None)
    }
}
