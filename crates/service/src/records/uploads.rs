//! The files that tracking clients uploaded for a run, and the attempts that they came from.

use std::collections::BTreeMap;

use ::tracking::query::{Field, Query};
use ::tracking::{Entity, Kind, Part};
use api::{ClientVariables, OutputView};
use state_machine::Experiment;
use types::{MediaContent, RecordBody, Source};

use super::earlier_outputs::resumes;
use super::outputs::file_view;
use super::run::Selection;
use crate::error::ServiceError;
use crate::handle::Handle;
use crate::replica::lookup::Subject;
use crate::rpc::caller::Caller;

/// A run keeps an upload that attempt N replaced as `.replaced/N/PATH`. Only reads of an earlier attempt show it, as `PATH`.
pub(crate) const REPLACED_FILES: &str = ".replaced/";

/// The attribute with the URI of a `ClearML` model's weights, as JSON.
const WEIGHTS: &str = "clearml/fields/uri";

/// The attempt that replaced a kept upload, and its own path.
pub(crate) fn replaced_upload(path: &str) -> Option<(u32, &str)> {
    let (attempt, path) = path.strip_prefix(REPLACED_FILES)?.split_once('/')?;
    Some((attempt.parse().into_iter().next()?, path))
}

impl Handle {
    /// The uploads that the run has now: those of one attempt, or all, where those that only an earlier attempt made are marked.
    /// What no record attributes belongs to the last, or to none if the job was edited. The subject must be loaded with its files,
    /// events and [`Entity::EDITED`].
    pub(super) async fn uploads(
        &self,
        caller: &Caller,
        subject: &Subject,
        attempt: Option<u32>,
    ) -> Result<Vec<OutputView>, ServiceError> {
        let Some(entity) = subject.entity.clone() else {
            return Ok(Vec::new());
        };
        let job = subject.experiment.as_ref();
        let is_edited = job.is_some() && entity.attributes.contains_key(Entity::EDITED);
        let mut files = self.uploaded_files(caller, entity, job).await?;
        let replaced: Vec<_> = files
            .extract_if(.., |file| replaced_upload(&file.path).is_some())
            .collect();
        let last = job
            .and_then(|job| Some(job.attempts.last()?.token.attempt))
            .unwrap_or(1);
        let attempts = match (last > 1 || is_edited && attempt.is_some()) && !files.is_empty() {
            true => self.recorded_uploads(subject).await?,
            false => BTreeMap::new(),
        };
        // The attempts that uploaded a file.
        let uploaders = |file: &mut OutputView| {
            let of_model = file.earlier_attempt.take();
            let recorded = attempts.get(&(file.path.clone(), file.hash.clone()));
            recorded
                .cloned()
                .unwrap_or_else(|| Vec::from_iter(of_model.or((!is_edited).then_some(last))))
        };
        let Some(attempt) = attempt else {
            for file in &mut files {
                let newest = uploaders(file).into_iter().max();
                file.earlier_attempt =
                    newest.filter(|newest| *newest < last && !job.is_some_and(resumes));
            }
            return Ok(files);
        };
        files.retain_mut(|file| uploaders(file).contains(&attempt));
        for mut file in replaced {
            let Some((_, path)) = replaced_upload(&file.path).filter(|(by, _)| *by > attempt)
            else {
                continue;
            };
            file.path = path.to_owned();
            let recorded = attempts.get(&(file.path.clone(), file.hash.clone()));
            if recorded.is_some_and(|attempts| attempts.contains(&attempt))
                && files.iter().all(|known| known.path != file.path)
            {
                files.push(file);
            }
        }
        Ok(files)
    }

    /// Notes the models of a run whose weights are one file. `ClearML` names an upload after the local file without its directory,
    /// so `fold1/best.pt` replaces `fold0/best.pt`.
    pub(super) async fn shared_weights(
        &self,
        caller: &Caller,
        subject: &Subject,
    ) -> Result<Vec<String>, ServiceError> {
        let query = Query::all(Kind::Model, vec![Field::Parent.equals(subject.id)])
            .with(vec![Part::Attributes(WEIGHTS.to_owned())]);
        let mut names = BTreeMap::<String, Vec<String>>::new();
        for model in self.search_pages(caller, query).await?.entities {
            let uri: String = serde_json::from_str(model.attribute(WEIGHTS)).unwrap_or_default();
            // What a later attempt replaces stays with its own attempt.
            let last = subject
                .experiment
                .as_ref()
                .and_then(|job| job.attempts.last());
            let is_current = last.is_none_or(|last| model.created >= last.placed_at);
            if is_current
                && !model.archived
                && uri.starts_with(ClientVariables::CLEARML_STORED_FILES)
            {
                names.entry(uri).or_default().push(model.name);
            }
        }
        let shared = names.into_iter().filter(|(_, names)| names.len() > 1);
        let notes = shared.map(|(uri, mut names)| {
            names.sort();
            format!(
                "separate weights of the models {} (they name the same file {}, which holds only the last upload)",
                names.join(", "),
                uri.rsplit('/').next().unwrap_or_default()
            )
        });
        Ok(notes.collect())
    }

    /// The attempts that uploaded each path and hash.
    async fn recorded_uploads(
        &self,
        subject: &Subject,
    ) -> Result<BTreeMap<(String, String), Vec<u32>>, ServiceError> {
        let selection = Selection {
            attempt: None,
            rank: Some(0),
        };
        let mut attempts = BTreeMap::<_, Vec<_>>::new();
        let run = self.open_subject(subject, selection).await?;
        run.scan_others(|stream, record, _| {
            if let RecordBody::Media(_, media) = &record.body
                && let MediaContent::File { path, hash } = &media.content
                && stream.source == Source::Client
                && stream.attempt > 0
            {
                let key = (path.clone(), hash.to_string());
                attempts.entry(key).or_default().push(stream.attempt);
            }
        })
        .await?;
        Ok(attempts)
    }

    /// The files that tracking clients uploaded for a run, with those of its models below `models/<id>/`. These have no records, so
    /// each is marked with the attempt in which its model was created.
    async fn uploaded_files(
        &self,
        caller: &Caller,
        run: Entity,
        job: Option<&Experiment>,
    ) -> Result<Vec<OutputView>, ServiceError> {
        let query = Query::all(Kind::Model, vec![Field::Parent.equals(run.id)])
            .with(vec![Part::Files(String::new())]);
        let models = self.search_pages(caller, query).await?.entities;
        let of_models = models.into_iter().flat_map(|model| {
            let mut attempts = job.iter().flat_map(|job| &job.attempts);
            let creator = attempts.rfind(|attempt| attempt.placed_at <= model.created);
            let earlier_attempt = creator.map(|attempt| attempt.token.attempt);
            model.files.into_iter().map(move |(path, file)| {
                let path = path.trim_prefix("artifacts/");
                OutputView {
                    earlier_attempt,
                    ..file_view((format!("models/{}/{path}", model.id), file))
                }
            })
        });
        Ok(run
            .files
            .into_iter()
            .map(file_view)
            .chain(of_models)
            .collect())
    }
}
