//! Adds the metrics that are not in the log to the search index, when a read needs them: those in journals, and those in
//! the records of scheduled experiments.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ::tracking::query::Query;
use ::tracking::{Id, Part, Sample, Summary};
use futures::future::join_all;
use state_machine::Experiment;

use crate::error::ServiceError;
use crate::handle::{Handle, now};
use crate::records::series::Point;
use crate::replica::index::experiment_in;

/// How long a read waits for ended experiments. Reading them continues afterwards.
const WAIT: Duration = Duration::from_secs(3);
/// Ended experiments whose metrics are written in one transaction.
const BATCH: usize = 64;

type Summaries = Vec<(Id, Vec<(String, Summary)>)>;

impl Handle {
    /// Refreshes the metrics that `query` filters by, sorts by or returns. Returns how many experiments are still missing.
    pub(crate) async fn refresh_metrics_for(&self, query: &Query) -> Result<usize, ServiceError> {
        if query.depends_on_metrics() {
            return self.refresh_metrics(None).await;
        }
        if !query.parts.contains(&Part::Metrics) {
            return Ok(0);
        }
        let bare = query.clone().with(Vec::new());
        let page = self.with_index(move |index, _| index.search(&bare)).await?;
        self.refresh_metrics(Some(page.entities.iter().map(|entity| entity.id).collect()))
            .await
    }

    /// Refreshes the metrics of these entities, or of all.
    pub(crate) async fn refresh_metrics(
        &self,
        scope: Option<Vec<Id>>,
    ) -> Result<usize, ServiceError> {
        let found = self.with_index(move |index, state| {
            let is_wanted = |id: &Id| scope.as_ref().is_none_or(|ids| ids.contains(id));
            let mut writers = index.writers()?;
            writers.retain(|(id, _)| is_wanted(id));
            let active = state
                .active()
                .map(|(one, _)| Arc::clone(one))
                .filter(|one| is_wanted(&one.id));
            Ok((
                writers,
                active.collect::<Vec<_>>(),
                index.unsummarized(scope.as_deref())?,
            ))
        });
        let (writers, active, ended) = found.await?;
        let journals = join_all(
            writers
                .into_iter()
                .map(async |(id, writer)| (id, self.journal_metrics(&writer, id).await)),
        );
        let (mut live, running, missing) = tokio::join!(
            journals,
            self.running_summaries(&active),
            self.wait_for_ended(ended)
        );
        live.extend(running);
        if !live.is_empty() {
            self.with_index(move |index, _| index.merge_metrics(&live, false))
                .await?;
        }
        missing
    }

    async fn running_summaries(&self, active: &[Arc<Experiment>]) -> Summaries {
        let experiments: Vec<&Experiment> = active.iter().map(AsRef::as_ref).collect();
        let last = self.last_metrics(&experiments).await;
        let summaries = last.into_iter().map(|(metrics, _unknown)| {
            let summary = |step, value: f64| {
                Summary::of(Sample {
                    step,
                    at: now(),
                    bits: value.to_bits(),
                })
            };
            metrics
                .into_iter()
                .map(|one| (one.name, summary(one.step, one.value)))
                .collect()
        });
        active.iter().map(|one| one.id).zip(summaries).collect()
    }

    async fn wait_for_ended(&self, ids: Vec<Id>) -> Result<usize, ServiceError> {
        if ids.is_empty() {
            return Ok(0);
        }
        let summarize = async {
            // One task at a time reads many, or each request would read them all again.
            let guard = match ids.len() > BATCH {
                true => Some(
                    Arc::clone(&self.inner.records.summarizing)
                        .lock_owned()
                        .await,
                ),
                false => None,
            };
            let (handle, ids) = (self.clone(), ids.clone());
            let task = tokio::spawn(async move {
                let _guard = guard;
                for batch in ids.chunks(BATCH) {
                    if let Err(error) = handle.summarize_ended(batch.to_vec()).await {
                        tracing::warn!(%error, "metrics of ended experiments not indexed");
                    }
                }
            });
            task.await
        };
        drop(tokio::time::timeout(WAIT, summarize).await); // What is missing is counted next.
        self.with_index(move |index, _| Ok(index.unsummarized(Some(&ids))?.len()))
            .await
    }

    async fn summarize_ended(&self, ids: Vec<Id>) -> Result<(), ServiceError> {
        let found = self.with_index(move |index, state| {
            let ids = index.unsummarized(Some(&ids))?.into_iter();
            ids.map(|id| experiment_in(index, state, id))
                .collect::<Result<Vec<_>, _>>()
        });
        let mut summaries = Summaries::new();
        for experiment in found.await?.into_iter().flatten() {
            match self.summarize_records(&experiment).await {
                Ok(metrics) => summaries.push((experiment.id, metrics.into_iter().collect())),
                Err(error) => {
                    tracing::debug!(id = %experiment.id, %error, "records not read for the search index")
                }
            }
        }
        self.with_index(move |index, _| index.merge_metrics(&summaries, true))
            .await
    }

    /// The metrics of the first rank that has any, as `compare` shows them.
    async fn summarize_records(
        &self,
        experiment: &Experiment,
    ) -> Result<BTreeMap<String, Summary>, ServiceError> {
        let mut summaries = BTreeMap::new();
        let Some(attempt) = experiment.attempts.last() else {
            return Ok(summaries);
        };
        for (rank, _) in attempt.numbered() {
            let add =
                |name: &str, point: Point| Summary::add_to(&mut summaries, name, point.sample());
            self.each_continued((experiment, attempt, rank), add)
                .await?;
            if !summaries.is_empty() {
                break;
            }
        }
        Ok(summaries)
    }
}
