//! The files of model versions: which a new version takes, and where those of an existing one are.

use std::path::{Component, Path, PathBuf};

use ::tracking::query::{Field, Order, Query};
use ::tracking::{Edit, Entity, File, Id, Kind, Part};
use api::{ModelVersionView, OutputView, OutputsView, RegisterModelRequest};

use super::{RUN, SOURCE, VERSION, aliases_of, storage_of, version_view};
use crate::error::{ErrorKind, ServiceError, invalid};
use crate::records::outputs::{OutputOptions, file_view};
use crate::records::registered::{ATTEMPT, normalized};
use crate::rpc::call::ReadOptions;
use crate::tracking::client::Tracker;
use crate::tracking::leader::unknown_entity;

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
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
        // First, because a job that ends between the two reads may have changed its files.
        let ended = self.ended_attempts(&request.experiment).await?;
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
        edits.extend(attempt_of(&outputs, ended));
        Ok(version_view(
            &model,
            &self.add_version(&model, edits).await?,
        ))
    }

    /// The edits that give a version what the job `run` wrote at `path`, or what its last attempt uploaded there if earlier ones left
    /// other files. None if the uploads at that place serve as they are, or nothing is there.
    pub async fn written_files(&self, run: &str, path: &str) -> Result<Vec<Edit>, ServiceError> {
        let ended = self.ended_attempts(run).await?;
        let outputs = match self
            .handle
            .outputs(&self.caller, run, OutputOptions::default())
            .await
        {
            Ok(outputs) => outputs,
            Err(error) if error.kind == ErrorKind::Unavailable => return Err(error),
            Err(_) => return Ok(Vec::new()), // MLflow takes any source.
        };
        let place = Path::new("artifacts").join(path);
        let uploads = outputs
            .entries
            .iter()
            .filter(|entry| Path::new(&entry.path).starts_with(&place));
        let (earlier, mut own): (Vec<_>, Vec<_>) = uploads
            .cloned()
            .partition(|entry| entry.earlier_attempt.is_some());
        match (earlier.is_empty(), own.is_empty()) {
            (true, true) => {
                let mut edits = last_files_at(&outputs, path)?;
                edits.extend(attempt_of(&outputs, ended).filter(|_| !edits.is_empty()));
                Ok(edits)
            }
            (false, false) => {
                for entry in &mut own {
                    entry.path = entry.path.replacen("artifacts/", "", 1);
                }
                files_at(&own, path)
            }
            _ => Ok(Vec::new()),
        }
    }

    /// How many attempts of an experiment have ended; 0 if it is no job.
    async fn ended_attempts(&self, experiment: &str) -> Result<u32, ServiceError> {
        match self
            .handle
            .record(&self.caller, experiment, ReadOptions::default())
            .await
        {
            Ok(job) => {
                let ended = job.attempts.iter().rfind(|attempt| attempt.end.is_some());
                Ok(ended.map_or(0, |attempt| attempt.token.attempt))
            }
            Err(error) if error.kind == ErrorKind::NotFound => Ok(0),
            Err(error) => Err(error),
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
        let mut versions = self.versions(&model).await?;
        let is_numbered =
            |version: &Entity| [version.attribute(VERSION), "latest"].contains(&which);
        let has_alias = |version: &Entity| {
            aliases_of(&model, version)
                .iter()
                .any(|alias| alias == which)
        };
        // MLflow allows an alias that is a number, which must not hide the version of that number.
        let found = versions
            .iter()
            .position(is_numbered)
            .or_else(|| versions.iter().position(has_alias));
        let version = found.map(|index| versions.swap_remove(index));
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
}

/// Notes the attempt of these outputs, if they are its final ones.
fn attempt_of(outputs: &OutputsView, ended: u32) -> Option<Edit> {
    (outputs.attempt <= ended).then(|| Edit::attribute(ATTEMPT, outputs.attempt.to_string()))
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
