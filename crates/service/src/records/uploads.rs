//! The files that tracking clients uploaded for a run, and the attempts that they came from.

use std::collections::BTreeMap;

use ::tracking::query::{Field, Query};
use ::tracking::{Entity, Kind, Part};
use api::OutputView;
use types::{MediaContent, RecordBody, Source};

use super::outputs::file_view;
use super::run::Selection;
use crate::error::ServiceError;
use crate::handle::Handle;
use crate::replica::lookup::Subject;
use crate::rpc::caller::Caller;
use crate::rpc::tracking::TrackingRequest;

impl Handle {
    /// The uploads that the run has now: all, or those of one attempt. What no record attributes belongs to the last.
    /// The subject must be loaded with its files and events.
    pub(super) async fn uploads(
        &self,
        caller: &Caller,
        subject: &Subject,
        attempt: Option<u32>,
    ) -> Result<Vec<OutputView>, ServiceError> {
        let Some(entity) = subject.entity.clone() else {
            return Ok(Vec::new());
        };
        let mut files = self.uploaded_files(caller, entity).await?;
        let job = subject.experiment.as_ref();
        let last = job
            .and_then(|job| Some(job.attempts.last()?.token.attempt))
            .unwrap_or(1);
        let Some(attempt) = attempt else {
            return Ok(files);
        };
        let mut attempts = BTreeMap::new();
        if last > 1 && !files.is_empty() {
            let selection = Selection {
                attempt: None,
                rank: Some(0),
            };
            let run = self.open_subject(subject, selection).await?;
            run.scan_others(|stream, record, _| {
                if let RecordBody::Media(_, media) = &record.body
                    && let MediaContent::File { path, hash } = &media.content
                    && stream.source == Source::Client
                    && stream.attempt > 0
                {
                    let key = (path.clone(), hash.to_string());
                    attempts
                        .entry(key)
                        .or_insert_with(Vec::new)
                        .push(stream.attempt);
                }
            })
            .await?;
        }
        files.retain(|file| {
            let recorded = attempts.get(&(file.path.clone(), file.hash.clone()));
            recorded.map_or(attempt == last, |attempts| attempts.contains(&attempt))
        });
        Ok(files)
    }

    /// The files that tracking clients uploaded for a run, with those of its models below `models/<id>/`.
    async fn uploaded_files(
        &self,
        caller: &Caller,
        run: Entity,
    ) -> Result<Vec<OutputView>, ServiceError> {
        let query = Query::all(Kind::Model, vec![Field::Parent.equals(run.id)])
            .with(vec![Part::Files(String::new())]);
        let models = self
            .ask_page(caller, TrackingRequest::Search(query))
            .await?
            .entities;
        let of_models = models.into_iter().flat_map(|model| {
            let files = model.files.into_iter();
            files.map(move |(path, file)| {
                (
                    format!(
                        "models/{}/{}",
                        model.id,
                        path.strip_prefix("artifacts/").unwrap_or(&path)
                    ),
                    file,
                )
            })
        });
        Ok(run
            .files
            .into_iter()
            .chain(of_models)
            .map(file_view)
            .collect())
    }
}
