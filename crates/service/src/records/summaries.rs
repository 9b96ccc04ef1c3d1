//! Brings the metrics in the search index up to date when a read needs them. Those of a run with attempts come from its
//! records. For other runs, the log has the sealed points' summaries, and the open journals add theirs.

use std::sync::Arc;
use std::time::Duration;

use ::tracking::query::Query;
use ::tracking::{Entity, Id, Part};
use futures::future::join_all;
use futures::{FutureExt as _, StreamExt as _};
use search_index::{Summarized, Ticket};
use state_machine::Experiment;

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock};
use crate::records::run::Selection;
use crate::replica::index::experiment_in;

/// How long a read waits for runs' records. Reading them continues afterwards.
const WAIT: Duration = Duration::from_secs(3);
/// Ended runs whose metrics are written in one transaction.
const BATCH: usize = 64;
/// Live runs that are read at once.
const CONCURRENT_READS: usize = 16;

impl Handle {
    /// Refreshes the metrics that `query` filters by, sorts by or returns. Returns the runs that could not be read whole in time.
    pub(crate) async fn refresh_metrics_for(&self, query: &Query) -> Result<Vec<Id>, ServiceError> {
        if query.depends_on_metrics() {
            return self.refresh_metrics(None).await;
        }
        if !query.parts.contains(&Part::Metrics) {
            return Ok(Vec::new());
        }
        let bare = query.clone().with(Vec::new());
        let page = self.with_index(move |index, _| index.search(&bare)).await?;
        self.refresh_metrics(Some(page.entities.iter().map(|entity| entity.id).collect()))
            .await
    }

    /// Fails if an ended run among `missing` is still being read. The clients' protocols have no warnings, but clients repeat the call.
    pub(crate) async fn require_read(&self, missing: Vec<Id>) -> Result<(), ServiceError> {
        if missing.is_empty() {
            return Ok(());
        }
        let writers = self.with_index(|index, _| index.writers()).await?;
        let (state, unreadable) = (
            self.inner.consensus.state(),
            lock(&self.inner.records.unreadable),
        );
        let is_pending = |id: &Id| {
            !unreadable.contains(id)
                && state.experiment(*id).is_none_or(|job| !job.is_live())
                && writers.iter().all(|(open, _)| open != id)
        };
        match missing.iter().any(is_pending) {
            true => Err(ServiceError::new(
                ErrorKind::Unavailable,
                "indexing",
                "this node is still indexing metrics",
            )
            .hint("try again in a moment")),
            false => Ok(()),
        }
    }

    /// Refreshes the metrics of these entities, or of all. Returns the runs that could not be read whole in time.
    pub(crate) async fn refresh_metrics(
        &self,
        scope: Option<Vec<Id>>,
    ) -> Result<Vec<Id>, ServiceError> {
        let found = self.with_index(move |index, _| {
            let since = index.ticket();
            let outdated = index.unsummarized_since(scope.as_deref(), since)?;
            let mut writers = index.writers()?;
            writers.retain(|(id, _)| {
                scope.as_ref().is_none_or(|ids| ids.contains(id)) && !outdated.contains(id)
            });
            Ok((since, outdated, writers))
        });
        let (since, outdated, writers) = found.await?;
        let journals = (writers.into_iter())
            .map(async |(id, writer)| (id, self.journal_metrics(&writer, id).await));
        let (live, missing) =
            tokio::join!(join_all(journals), self.summarize_in_time(outdated, since));
        let mut missing = missing?;
        missing.extend(
            live.iter()
                .filter(|(_, metrics)| metrics.is_none())
                .map(|(id, _)| *id),
        );
        missing.sort_unstable();
        missing.dedup();
        let live = Vec::from_iter(
            live.into_iter()
                .filter_map(|(id, metrics)| Some((id, metrics?))),
        );
        if !live.is_empty() {
            self.with_index(move |index, _| index.merge_metrics(&live, false))
                .await?;
        }
        Ok(missing)
    }

    async fn summarize_in_time(
        &self,
        ids: Vec<Id>,
        since: Ticket,
    ) -> Result<Vec<Id>, ServiceError> {
        if ids.is_empty() {
            return Ok(ids);
        }
        let state = self.inner.consensus.state();
        let is_live = |id: &Id| state.experiment(*id).is_some_and(|one| one.is_live());
        let (live, ended): (Vec<Id>, Vec<Id>) = ids.iter().copied().partition(is_live);
        // One slow node must not hold back the others' runs.
        let reads: Vec<_> = live
            .into_iter()
            .map(|id| self.clone().summarize(vec![id], since).boxed())
            .collect();
        let live = tokio::spawn(
            futures::stream::iter(reads)
                .buffer_unordered(CONCURRENT_READS)
                .concat(),
        );
        let ended = async {
            // One task at a time reads many, or each request would read them all again.
            let guard = match ended.len() > BATCH {
                true => Some(
                    Arc::clone(&self.inner.records.summarizing)
                        .lock_owned()
                        .await,
                ),
                false => None,
            };
            let reading = self.clone().summarize(ended, since);
            tokio::spawn(reading.inspect(|_| drop(guard))).await
        };
        // What fails or is late stays unsummarized, and is listed next.
        let (live, ended) = tokio::join!(
            tokio::time::timeout(WAIT, live),
            tokio::time::timeout(WAIT, ended)
        );
        let partial = live.into_iter().chain(ended).flatten().flatten();
        let unread = self
            .with_index(move |index, _| index.unsummarized_since(Some(&ids), since))
            .await?;
        Ok(unread.into_iter().chain(partial).collect())
    }

    /// Returns the runs of which a part could not be read.
    async fn summarize(self, ids: Vec<Id>, since: Ticket) -> Vec<Id> {
        let mut partial = Vec::new();
        for batch in ids.chunks(BATCH) {
            match self.summarize_batch(batch.to_vec(), since).await {
                Ok(ids) => partial.extend(ids),
                Err(error) => tracing::warn!(%error, "metrics of experiments not indexed"),
            }
        }
        partial
    }

    async fn summarize_batch(&self, ids: Vec<Id>, since: Ticket) -> Result<Vec<Id>, ServiceError> {
        let found = self.with_index(move |index, state| {
            let mut runs = Vec::new();
            for id in index.unsummarized_since(Some(&ids), since)? {
                let entity = index.entity(id, &[Part::Events])?;
                let execution = entity.as_ref().and_then(|entity| entity.execution);
                let experiment = execution
                    .map(|id| experiment_in(index, state, id))
                    .transpose()?
                    .flatten();
                runs.extend(entity.map(|entity| (entity, experiment)));
            }
            Ok((index.ticket(), runs))
        });
        let (ticket, runs) = found.await?;
        let (mut summarized, mut partial) = (Vec::new(), Vec::new());
        for (entity, experiment) in runs {
            let read = self
                .summarize_run(&entity, experiment.as_deref(), ticket)
                .await;
            let mut unreadable = lock(&self.inner.records.unreadable);
            match read {
                Ok((_, false)) => unreadable.remove(&entity.id),
                Ok((_, true)) | Err(_) => unreadable.insert(entity.id),
            };
            match read {
                Ok((run, has_gaps)) => {
                    partial.extend(has_gaps.then_some(run.id));
                    summarized.push(run);
                }
                Err(error) => {
                    tracing::debug!(id = %entity.id, %error, "records not read for the search index")
                }
            }
        }
        self.with_index(move |index, _| index.replace_metrics(&summarized))
            .await?;
        Ok(partial)
    }

    async fn summarize_run(
        &self,
        entity: &Entity,
        experiment: Option<&Experiment>,
        ticket: Ticket,
    ) -> Result<(Summarized, bool), ServiceError> {
        let run = self
            .open_run(entity.id, Some(entity), experiment, Selection::default())
            .await?;
        let metrics = run.summaries().await?.into_iter();
        let is_running = experiment.is_some_and(|one| one.current_attempt().is_some());
        let summarized = Summarized {
            id: entity.id,
            ticket,
            is_final: !is_running && entity.writers.is_empty() && run.gaps.is_empty(),
            metrics: metrics
                .map(|(name, points)| (name, points.summary()))
                .collect(),
        };
        Ok((summarized, !run.gaps.is_empty()))
    }
}
