//! Recognizes points that a client has read from a run and sends back, as MLflow's `log_model` does to link them to a model.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use ::tracking::{Id, Kind, Part, Sample};

use crate::error::ServiceError;
use crate::records::earlier_outputs::resumes;
use crate::rpc::call::ReadOptions;
use crate::tracking::client::Tracker;

/// A point that is older than this when it arrives may have been read from another node.
const FRESH_MS: u64 = 1_000;

/// What a point repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PointCopy {
    /// Nothing: it is new.
    No,
    /// A point of the run, from any source.
    OfRun,
    /// A point of an attempt whose work the calling job has started over.
    OfAbandonedAttempt,
}

impl Tracker {
    pub(super) fn note_history_read(&self) {
        let read_ms = &self.handle.inner.records.history_read_ms;
        read_ms.store(crate::now().0, Ordering::Relaxed);
    }

    /// Whether its time rules out that a client has read this point back. This is much faster than [`Self::find_copies`].
    #[must_use]
    pub fn is_too_recent_for_copy(&self, sample: &Sample) -> bool {
        let read_ms = &self.handle.inner.records.history_read_ms;
        let oldest = crate::now().0.saturating_sub(FRESH_MS);
        sample.at.0 > oldest.max(read_ms.load(Ordering::Relaxed))
    }

    /// For each point, whether the run has one with its name, step, time and value.
    ///
    /// # Errors
    /// The run is unknown or cannot be read.
    pub async fn find_copies(
        &self,
        run: Id,
        points: &[(&str, Sample)],
    ) -> Result<Vec<PointCopy>, ServiceError> {
        let (text, mut copies) = (run.to_string(), vec![PointCopy::No; points.len()]);
        // Most new points come after the last one, and need no scan.
        let last = self
            .get(Kind::Run, &text, vec![Part::Metrics])
            .await?
            .metrics;
        let mut candidates = BTreeMap::<_, Vec<_>>::new();
        for (place, (name, sample)) in points.iter().enumerate() {
            if last
                .get(*name)
                .is_some_and(|known| (sample.step, sample.at) <= (known.last.step, known.last.at))
            {
                candidates
                    .entry((sample.step, sample.at.0))
                    .or_default()
                    .push(place);
            }
        }
        if candidates.is_empty() {
            return Ok(copies);
        }

        let restart = self.restart_time().await?;
        let (_, run) = self.open(Kind::Run, &text).await?;
        run.scan(|name, point| {
            for &place in candidates
                .get(&(point.step, point.at))
                .into_iter()
                .flatten()
            {
                let (own_name, sample) = points[place];
                if own_name == name
                    && (sample.bits == point.value.to_bits()
                        || sample.value().is_nan() && point.value.is_nan())
                {
                    copies[place] = if point.at < restart {
                        PointCopy::OfAbandonedAttempt
                    } else {
                        PointCopy::OfRun
                    };
                }
            }
        })
        .await?;
        Ok(copies)
    }

    /// When the calling job started over without a checkpoint, or else zero.
    async fn restart_time(&self) -> Result<u64, ServiceError> {
        let Some(token) = self
            .job
            .as_ref()
            .map(|job| *job.token())
            .filter(|token| token.attempt > 1)
        else {
            return Ok(0);
        };
        let id = token.experiment.to_string();
        let job = self
            .handle
            .record(&self.caller, &id, ReadOptions::default())
            .await?;
        let attempt = job.attempts.iter().find(|attempt| attempt.token == token);
        Ok(attempt
            .filter(|_| !resumes(&job))
            .map_or(0, |attempt| attempt.placed_at.0))
    }
}
