//! Keeps this replica's search index in step with its state.

use std::sync::Arc;

use ::tracking::Id;
use search_index::{Index, Job, Update};
use state_machine::{
    ArchiveContent, ArchiveRef, Attempt, ClusterState, Experiment, ExperimentPhase, decode_archive,
};
use types::codec;

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::views::experiment::state_word;

/// The index, once it has been used, and the state that it reflects.
#[derive(Default)]
pub(super) struct Indexed {
    index: Option<Index>,
    state: Arc<ClusterState>,
}

enum Failure {
    Index(search_index::Error),
    Archive(ServiceError),
}

impl From<search_index::Error> for Failure {
    fn from(error: search_index::Error) -> Self {
        Self::Index(error)
    }
}

impl Handle {
    /// Brings the index up to the newest applied state, and runs `work` on both. An index that fails is rebuilt: on
    /// disk first, then in memory.
    pub(crate) async fn with_index<T: Send + 'static>(
        &self,
        work: impl Fn(&mut Index, &Arc<ClusterState>) -> Result<T, search_index::Error> + Send + 'static,
    ) -> Result<T, ServiceError> {
        let mut indexed = Arc::clone(&self.inner.replica.index).lock_owned().await;
        let handle = self.clone();
        let task = tokio::task::spawn_blocking(move || {
            let mut failures = 0;
            loop {
                let done = handle.sync_index(&mut indexed, failures);
                match done.and_then(|(index, state)| Ok(work(index, state)?)) {
                    Ok(value) => return Ok(value),
                    Err(Failure::Archive(error)) => return Err(error),
                    Err(Failure::Index(search_index::Error::Query(message))) => {
                        return Err(ServiceError::new(ErrorKind::Invalid, "bad-query", message));
                    }
                    Err(Failure::Index(error)) if failures == 2 => return Err(index_error(error)),
                    Err(Failure::Index(error)) => {
                        tracing::warn!(%error, "rebuilding the search index")
                    }
                }
                failures += 1;
            }
        });
        task.await.map_err(index_error)?
    }

    fn sync_index<'a>(
        &self,
        indexed: &'a mut Indexed,
        failures: u32,
    ) -> Result<(&'a mut Index, &'a Arc<ClusterState>), Failure> {
        let state = self.inner.consensus.state();
        let directory = &self.inner.config.tracking.index_directory;
        let history = state
            .cluster()
            .map(|cluster| format!("{cluster}/{}", state.incarnation().0));
        let mut index = match indexed.index.take() {
            Some(index) => index,
            None => {
                indexed.state = Arc::default();
                if failures == 0 {
                    Index::open(directory)?
                } else {
                    Index::create(directory, true)?
                }
            }
        };
        let known = &index.progress().history;
        if failures > 0
            || history
                .as_ref()
                .is_some_and(|history| !known.is_empty() && history != known)
        {
            drop(index);
            indexed.state = Arc::default();
            index = Index::create(directory, failures > 1)?;
        }
        let index = indexed.index.insert(index);
        if let Some(history) = history.filter(|_| !Arc::ptr_eq(&state, &indexed.state)) {
            self.feed_index(index, history, &indexed.state, &state)?;
        }
        indexed.state = state;
        Ok((index, &indexed.state))
    }

    /// Each archive is a transaction of its own, so an interrupted rebuild resumes. Experiments go first, because a change
    /// may be the first of an experiment.
    fn feed_index(
        &self,
        index: &mut Index,
        history: String,
        before: &ClusterState,
        state: &ClusterState,
    ) -> Result<(), Failure> {
        let mut update = Update::default();
        update.progress.clone_from(index.progress());
        update.progress.history = history;
        let mut commit = |update: &mut Update| {
            update.jobs.retain(|job| state.erasure(job.id).is_none());
            update
                .changes
                .retain(|change| state.erasure(change.id).is_none());
            let next = Update {
                progress: update.progress.clone(),
                ..Update::default()
            };
            index.update(std::mem::replace(update, next))
        };
        for archive in state
            .experiment_archives()
            .skip(update.progress.experiment_archives as usize)
        {
            self.add_archive(archive, &mut update)?;
            update.progress.experiment_archives += 1;
            commit(&mut update)?;
        }
        for archive in state
            .ledger_archives()
            .skip(update.progress.ledger_archives as usize)
        {
            self.add_archive(archive, &mut update)?;
            update.progress.ledger_archives += 1;
            commit(&mut update)?;
        }
        let changed = state.experiments_changed_since(before);
        update.jobs = changed
            .iter()
            .map(|experiment| job_of(experiment, false))
            .collect();
        let (archived, newest) = state.change_sequences();
        for archive in state
            .change_archives()
            .skip(update.progress.change_archives as usize)
        {
            if update.progress.sequence < archived {
                self.add_archive(archive, &mut update)?;
            }
            update.progress.change_archives += 1;
            commit(&mut update)?;
        }
        update.changes = state.changes_after(update.progress.sequence);
        update.progress.sequence = update.progress.sequence.max(newest);
        let erasures = u32::try_from(state.erasures().len()).unwrap_or(u32::MAX);
        if std::mem::replace(&mut update.progress.erasures, erasures) != erasures {
            update.erased = state
                .erasures()
                .flat_map(|(_, erasure)| &erasure.ids)
                .copied()
                .collect();
        }
        Ok(commit(&mut update)?)
    }

    fn add_archive(&self, archive: &ArchiveRef, update: &mut Update) -> Result<(), Failure> {
        let content = tokio::runtime::Handle::current().block_on(self.read_archive(&archive.name));
        match content.map_err(Failure::Archive)? {
            ArchiveContent::Experiments { entries, .. } => update
                .jobs
                .extend(entries.iter().map(|one| job_of(one, true))),
            ArchiveContent::Ledger { entries, .. } => {
                let about = entries.iter().filter_map(|entry| {
                    Some((entry.experiment?, entry.sequence, codec::encode(entry)))
                });
                update.history.extend(about);
            }
            ArchiveContent::Changes { entries, .. } => {
                let last = entries.last().map_or(0, |change| change.sequence);
                update.progress.sequence = update.progress.sequence.max(last);
                update.changes = entries;
            }
        }
        Ok(())
    }

    /// Reads and decodes an archive that the state names.
    pub(crate) async fn read_archive(&self, name: &str) -> Result<ArchiveContent, ServiceError> {
        let failed = |why: String| {
            ServiceError::new(
                ErrorKind::Internal,
                "archive",
                format!("cannot read the archive {name}: {why}"),
            )
        };
        let bytes = self.inner.consensus.archive(name).await;
        let bytes = bytes.map_err(|error| failed(error.to_string()))?;
        decode_archive(&bytes.unwrap_or_default()).map_err(|error| failed(error.to_string()))
    }
}

pub(crate) fn index_error(error: impl std::fmt::Display) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "search-index", error.to_string())
}

/// A scheduled experiment, hot or archived.
pub(crate) fn experiment_in(
    index: &Index,
    state: &ClusterState,
    id: Id,
) -> Result<Option<Arc<Experiment>>, search_index::Error> {
    match state.experiment(id) {
        Some(hot) => Ok(Some(Arc::clone(hot))),
        None => index.archived_record(id),
    }
}

fn job_of(experiment: &Experiment, is_archived: bool) -> Job {
    Job {
        id: experiment.id,
        position: experiment.submitted_index,
        name: experiment.spec.name.clone(),
        user: experiment.author.user.clone(),
        state: state_word(experiment),
        status: experiment.status(),
        queue: experiment.queue.to_string(),
        sweep: experiment.group.map(|place| place.group.to_string()),
        created: experiment.submitted_at,
        started: experiment.attempts.last().and_then(Attempt::all_started_at),
        ended: match &experiment.phase {
            ExperimentPhase::Ended { at, .. } => Some(*at),
            ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
        },
        attempts: experiment.attempts.len(),
        // The late report of one rank leaves no mark.
        has_late_records: (experiment.attempts.iter())
            .any(|attempt| attempt.late.is_some() || attempt.is_gang()),
        parameters: experiment.spec.parameters_and_arguments(),
        archived_record: is_archived.then(|| codec::encode(experiment)),
    }
}
