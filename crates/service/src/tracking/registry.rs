//! The model registry: names, numbered versions and aliases.

use std::path::{Component, Path, PathBuf};

use ::tracking::query::{Field, Order, Query};
use ::tracking::{Edit, Entity, File, Id, Kind, Part, Section};
use api::{ModelVersionView, ModelView, OutputView, OutputsView, RegisterModelRequest};
use state_machine::Target;
use types::Author;

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::records::outputs::{OutputOptions, file_view};
use crate::records::registered::normalized;
use crate::tracking::client::Tracker;
use crate::tracking::leader::unknown_entity;

pub use crate::records::registered::{RUN, SOURCE, STORAGE, VERSION, storage_of};

/// Prefix of a model's attributes whose values are version numbers.
pub const ALIAS: &str = Entity::ALIAS;
/// Attribute of a model. Numbers are never reused.
pub const LAST_VERSION: &str = "last_version";

/// The aliases of `model` that point at `version`.
#[must_use]
pub fn aliases_of(model: &Entity, version: &Entity) -> Vec<String> {
    let aliases = model
        .attributes_under(ALIAS)
        .filter(|(_, number)| *number == version.attribute(VERSION));
    aliases.map(|(alias, _)| alias.to_owned()).collect()
}

/// `NAME/NUMBER` of the version that `edits` create.
pub(super) fn version_name(edits: &[Edit]) -> String {
    let part = |edit: &Edit| match edit {
        Edit::Name(name) => Some(name.clone()),
        Edit::Set(Section::Attribute, name, number) if name == VERSION => number.clone(),
        _ => None,
    };
    Vec::from_iter(edits.iter().filter_map(part)).join("/")
}

impl Handle {
    /// Removes, with audit entries, the aliases that point at any model versions among `ids`.
    pub(crate) async fn remove_aliases_of(
        &self,
        author: &Author,
        ids: Vec<Id>,
    ) -> Result<(), ServiceError> {
        let found = self.with_index(move |index, _| {
            let mut aliases = Vec::new();
            for &id in &ids {
                let version = index.entity(id, &[Part::Attributes(VERSION.to_owned())])?;
                let Some(version) = version.filter(|entity| entity.kind == Kind::ModelVersion)
                else {
                    continue;
                };
                let model = version
                    .parent
                    .map(|id| index.entity(id, &[Part::Attributes(ALIAS.to_owned())]));
                if let Some(model) = model.transpose()?.flatten() {
                    aliases.extend(
                        aliases_of(&model, &version)
                            .into_iter()
                            .map(|alias| (model.id, alias)),
                    );
                }
            }
            Ok(aliases)
        });
        for (model, alias) in found.await? {
            let removal = Edit::Set(Section::Attribute, format!("{ALIAS}{alias}"), None);
            self.execute_change((author, None), Target::Any(model), vec![removal], None)
                .await?;
        }
        Ok(())
    }
}

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
    /// A registered model with its metadata; an error if there is none.
    pub async fn model(&self, name: &str) -> Result<Entity, ServiceError> {
        let model = self
            .named(Kind::RegisteredModel, name, Part::metadata())
            .await?;
        model.ok_or_else(|| unknown_entity(Kind::RegisteredModel, name))
    }

    /// The versions of a model, newest first.
    pub async fn versions(&self, model: &Entity) -> Result<Vec<Entity>, ServiceError> {
        let mut query = Query::all(Kind::ModelVersion, vec![Field::Parent.equals(model.id)])
            .with(Part::metadata());
        query.order = vec![Order::by(Field::Attribute(VERSION.to_owned()), true)];
        Ok(self.search(query).await?.entities)
    }

    /// One version of a model; an error if there is none.
    pub async fn version(&self, model: &Entity, number: &str) -> Result<Entity, ServiceError> {
        let filters = vec![
            Field::Parent.equals(model.id),
            Field::Attribute(VERSION.to_owned()).equals(number),
        ];
        let found = self
            .page(Query::all(Kind::ModelVersion, filters).with(Part::metadata()))
            .await?;
        found
            .entities
            .into_iter()
            .next()
            .ok_or_else(|| unknown_entity(Kind::ModelVersion, &format!("{}/{number}", model.name)))
    }

    /// Adds the next version to a model.
    pub async fn add_version(
        &self,
        model: &Entity,
        mut edits: Vec<Edit>,
    ) -> Result<Entity, ServiceError> {
        let next = |model: &Entity| {
            (model.attribute(LAST_VERSION).parse::<u32>().unwrap_or(0) + 1).to_string()
        };
        let reserve = |model: &Entity| {
            Ok::<_, ServiceError>(vec![Edit::attribute(LAST_VERSION, next(model))])
        };
        let before = self
            .update(
                Kind::RegisteredModel,
                &model.id.to_string(),
                Part::metadata(),
                reserve,
            )
            .await?;
        edits.extend([
            Edit::Name(before.name.clone()),
            Edit::Parent(Some(model.id)),
            Edit::attribute(VERSION, next(&before)),
        ]);
        let id = self.create(Kind::ModelVersion, edits).await?;
        self.get(Kind::ModelVersion, &id.to_string(), Part::metadata())
            .await
    }

    /// Points an alias at a version, or removes it.
    pub async fn set_alias(
        &self,
        name: &str,
        alias: &str,
        number: Option<String>,
    ) -> Result<(), ServiceError> {
        let is_plain =
            |character: char| character.is_ascii_alphanumeric() || matches!(character, '_' | '-');
        let is_version = alias
            .strip_prefix(['v', 'V'])
            .is_some_and(|rest| rest.parse::<u64>().is_ok());
        if alias.is_empty()
            || alias.len() > 255
            || !alias.chars().all(is_plain)
            || is_version
            || alias.eq_ignore_ascii_case("latest")
        {
            return Err(invalid(&format!(
                "invalid alias {alias:?}: use letters, digits, _ and -; `latest` and names like `v1` are reserved"
            )));
        }
        let model = self.model(name).await?;
        if let Some(number) = &number {
            self.version(&model, number).await?;
        }
        self.edit(
            model.id,
            vec![Edit::Set(
                Section::Attribute,
                format!("{ALIAS}{alias}"),
                number,
            )],
        )
        .await
    }

    /// Registers outputs of an experiment, and creates the model if necessary.
    pub async fn register(
        &self,
        name: &str,
        request: &RegisterModelRequest,
    ) -> Result<ModelVersionView, ServiceError> {
        let options = OutputOptions {
            attempt: request.attempt,
            stale: false,
        };
        let outputs = self
            .handle
            .outputs(&self.caller, &request.experiment, options)
            .await?;
        let (id, path) = (
            &outputs.experiment,
            request.path.trim_start_matches("./").trim_end_matches('/'),
        );
        let files = last_files_at(&outputs, path)?;
        if files.is_empty() {
            let error = ServiceError::new(
                ErrorKind::NotFound,
                "no-output",
                format!("{id} has no output {path:?} with any file"),
            );
            return Err(error.hint(format!("`muster get {id} --list` lists its outputs")));
        }
        self.ensure(Kind::RegisteredModel, name).await?;
        let model = self.model(name).await?;
        let mut edits = vec![
            Edit::attribute(RUN, id),
            Edit::attribute(SOURCE, format!("muster:/{id}/{path}")),
        ];
        // The version keeps its files when the experiment's outputs expire or are purged.
        edits.extend(files);
        Ok(version_view(
            &model,
            &self.add_version(&model, edits).await?,
        ))
    }

    /// The edits that give a version what the job `run` wrote at `path`. None if a client uploaded to that place, or nothing is there.
    pub async fn written_files(&self, run: &str, path: &str) -> Result<Vec<Edit>, ServiceError> {
        match self
            .handle
            .outputs(&self.caller, run, OutputOptions::default())
            .await
        {
            Ok(outputs) if files_at(&outputs.entries, &format!("artifacts/{path}"))?.is_empty() => {
                last_files_at(&outputs, path)
            }
            Err(error) if error.kind == ErrorKind::Unavailable => Err(error),
            Ok(_) | Err(_) => Ok(Vec::new()), // MLflow takes any source.
        }
    }

    /// The models that a run has logged under a name, oldest first.
    pub async fn logged_models(&self, run: Id, name: &str) -> Result<Vec<Entity>, ServiceError> {
        let filters = vec![Field::Parent.equals(run), Field::Name.equals(name)];
        let mut query = Query::all(Kind::Model, filters).with(Part::metadata());
        query.order = vec![Order::by(Field::Position, false)];
        let mut models = self.search(query).await?.entities;
        models.retain(|model| !model.archived);
        Ok(models)
    }

    /// The logged model, and the path in it, of a version that has only `runs:/RUN/NAME` for its files: one of release 0.2, or one that
    /// was created before its model. That is the newest model at the version's creation, or else the first after it.
    pub async fn model_by_name(
        &self,
        version: &Entity,
    ) -> Result<Option<(Entity, String)>, ServiceError> {
        let uri = storage_of(version);
        let Some((run, path)) = uploaded_place(uri).filter(|_| uri.starts_with("runs:/")) else {
            return Ok(None);
        };
        let Some(name) = path.split('/').nth(1) else {
            return Ok(None);
        };
        if !self.files(run, &path).await?.is_empty() {
            return Ok(None);
        }
        let models = self.logged_models(run, name).await?;
        let before = models
            .iter()
            .rposition(|model| model.created <= version.created);
        let model = models.into_iter().nth(before.unwrap_or(0));
        Ok(model.map(|model| (model, path.replacen(&format!("/{name}"), "", 1))))
    }

    /// The files of `NAME@ALIAS`, `NAME@NUMBER` or `NAME@latest`, relative to what was registered.
    pub async fn version_files(
        &self,
        name: &str,
        which: &str,
    ) -> Result<OutputsView, ServiceError> {
        let model = self.model(name).await?;
        let is_meant = |version: &Entity| {
            [version.attribute(VERSION), "latest"].contains(&which)
                || aliases_of(&model, version)
                    .iter()
                    .any(|alias| alias == which)
        };
        let version = self.versions(&model).await?.into_iter().find(is_meant);
        let version = version
            .ok_or_else(|| unknown_entity(Kind::ModelVersion, &format!("{name}@{which}")))?;
        let uri = storage_of(&version);
        let mut files = self.files(version.id, "").await?;
        let mut root = uri.splitn(3, '/').nth(2).unwrap_or_default().to_owned();
        if let Some((id, path)) = uploaded_place(uri).filter(|_| files.is_empty()) {
            (files, root) = (self.files(id, &path).await?, path);
        }
        if files.is_empty()
            && let Some((model, path)) = self.model_by_name(&version).await?
        {
            (files, root) = (self.files(model.id, &path).await?, path);
        }
        let experiment = format!("{name}@{}", version.attribute(VERSION));
        if files.is_empty() {
            let error = ServiceError::new(
                ErrorKind::NotFound,
                "no-outputs",
                format!("muster does not store the files of {experiment}"),
            );
            return Err(error.hint(format!("its source is {uri}")));
        }
        let relative = |(path, file): (String, File)| {
            let inside = path
                .strip_prefix(root.trim_end_matches('/'))
                .and_then(|rest| rest.strip_prefix('/'));
            file_view((
                inside
                    .or(path.rsplit('/').next().filter(|_| path == root))
                    .unwrap_or(&path)
                    .to_owned(),
                file,
            ))
        };
        Ok(OutputsView {
            experiment,
            attempt: 0,
            entries: files.into_iter().map(relative).collect(),
            left_out: Vec::new(),
        })
    }

    /// All registered models, by name.
    pub async fn models(&self) -> Result<Vec<ModelView>, ServiceError> {
        let mut query = Query::all(Kind::RegisteredModel, Vec::new()).with(Part::metadata());
        query.order = vec![Order::by(Field::Name, false)];
        let mut views = Vec::new();
        for model in self.search(query).await?.entities {
            let versions = self
                .versions(&model)
                .await?
                .iter()
                .map(|version| version_view(&model, version))
                .collect();
            views.push(ModelView {
                name: model.name,
                notes: model.notes,
                versions,
            });
        }
        Ok(views)
    }
}

/// The run or logged model that an MLflow URI names, and the path among its files.
fn uploaded_place(uri: &str) -> Option<(Id, String)> {
    let uri = percent_encoding::percent_decode_str(uri).decode_utf8_lossy();
    let (owner, path) = match uri.strip_prefix("runs:/") {
        Some(rest) => rest.split_at(rest.find('/').unwrap_or(rest.len())),
        None => uri
            .split_once("/artifacts/")
            .map_or_else(|| Some((uri.strip_suffix("/artifacts")?, "")), Some)?,
    };
    let id = owner
        .rsplit('/')
        .next()?
        .trim_start_matches("m-")
        .parse()
        .into_iter()
        .next()?;
    let path = format!("artifacts/{}", normalized(path).display());
    Some((id, path.trim_end_matches('/').to_owned()))
}

/// [`files_at`] without the files of earlier attempts, so that a version never mixes two trainings.
fn last_files_at(outputs: &OutputsView, path: &str) -> Result<Vec<Edit>, ServiceError> {
    let (earlier, own): (Vec<_>, Vec<_>) =
        (outputs.entries.iter().cloned()).partition(|entry| entry.earlier_attempt.is_some());
    let files = files_at(&own, path)?;
    let writer = (earlier.iter())
        .filter(|entry| files.is_empty() && Path::new(&entry.path).starts_with(path))
        .filter_map(|entry| entry.earlier_attempt)
        .max();
    let Some(attempt) = writer else {
        return Ok(files);
    };
    let id = &outputs.experiment;
    let message = format!("attempt {attempt} of {id} wrote {path:?}, but its last attempt has not");
    Err(
        ServiceError::new(ErrorKind::Conflict, "earlier-attempt", message).hint(format!(
            "`muster model register --attempt {attempt}` takes those files"
        )),
    )
}

/// The files at or below `path`. A link stands for the outputs that it leads to.
fn files_at(outputs: &[OutputView], path: &str) -> Result<Vec<Edit>, ServiceError> {
    /// More links than a model has; a cycle ends here.
    const MAX_LINKS: usize = 1_000;
    let (mut files, mut links) = (Vec::new(), 0);
    // Each place is where the version has it, and where the outputs do.
    let mut places = vec![(PathBuf::from(path), Some(PathBuf::from(path)))];
    while let Some((name, place)) = places.pop() {
        let mut is_found = links == 0;
        // Of equal paths, the first rank's wins.
        for entry in outputs
            .iter()
            .rev()
            .filter(|_| !path.is_empty() && links <= MAX_LINKS)
        {
            let Some(below) = place.as_ref().and_then(|place| {
                Path::new(&entry.path)
                    .strip_prefix(place)
                    .into_iter()
                    .next()
            }) else {
                continue;
            };
            is_found = true;
            let name = PathBuf::from_iter(name.iter().chain(below));
            if let Ok(hash) = entry.hash.parse() {
                files.push(Edit::File(
                    name.display().to_string(),
                    Some(File {
                        hash,
                        bytes: entry.bytes,
                    }),
                ));
            } else if entry.kind == "link" {
                places.push((name, target_of(entry)));
            }
        }
        if !is_found {
            let error = invalid(&format!(
                "the link {} does not lead to an output, so the version would lack it",
                name.display()
            ));
            return Err(error.hint("have the job copy that file, or register the other files"));
        }
        links += 1;
    }
    Ok(files)
}

/// Where a link leads, if that is inside the outputs.
fn target_of(link: &OutputView) -> Option<PathBuf> {
    let mut place = Path::new(&link.path).parent()?.to_owned();
    for part in Path::new(&link.target).components() {
        match part {
            Component::Normal(name) => place.push(name),
            Component::ParentDir if place.pop() => {}
            Component::CurDir => {}
            Component::ParentDir | Component::RootDir | Component::Prefix(_) => return None,
        }
    }
    Some(place)
}

/// MLflow's clients need not name the run of a version.
fn experiment_of(version: &Entity) -> &str {
    let of_source = version
        .attribute(SOURCE)
        .strip_prefix("runs:/")
        .and_then(|rest| rest.split('/').next());
    Some(version.attribute(RUN))
        .filter(|run| !run.is_empty())
        .or(of_source)
        .unwrap_or_default()
}

fn version_view(model: &Entity, version: &Entity) -> ModelVersionView {
    ModelVersionView {
        version: version.attribute(VERSION).parse().unwrap_or(0),
        aliases: aliases_of(model, version),
        experiment: experiment_of(version).to_owned(),
        source: version.attribute(SOURCE).to_owned(),
        user: version.user.clone(),
        created_at: version.created.0,
    }
}
