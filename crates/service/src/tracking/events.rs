//! What clients log for a run, and what they read back.

mod copies;
mod evaluations;
mod late;

pub use copies::PointCopy;

use std::collections::BTreeMap;
use std::time::Duration;

use ::records::journal;
use ::records::{Axis, Bucket, Buckets, Page, Point, Range};
use ::tracking::events::Event;
use ::tracking::{Edit, Entity, File, Id, Kind, Part, Sample};
use percent_encoding::percent_decode_str;
use types::{AttemptToken, MetricPoint};

use crate::error::{ServiceError, invalid};
use crate::records::points::Job;
use crate::records::run::{Run, Selection};
use crate::records::uploads::{REPLACED_FILES, replaced_upload};
use crate::rpc::call::ReadOptions;
use crate::tracking::client::Tracker;

/// Statistics are an optional part of a run's document, which must be readable while a storage node is down.
const STATISTICS_TIMEOUT: Duration = Duration::from_secs(5);

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
    /// Stores events. Those for a run that has ended are audited first.
    pub async fn append(&self, id: Id, events: &[Event]) -> Result<(), ServiceError> {
        if !events.is_empty() {
            events
                .iter()
                .try_for_each(Event::check)
                .map_err(|error| invalid(&error.to_string()))?;
            let job = self.job.as_ref().map(|job| *job.token());
            let frames = journal::encode(events, job, self.handle.data_level());
            // Before the audit, which must not describe events that are then refused.
            let room = self.handle.inner.blobs.check_room(frames.len() as u64);
            room.map_err(|error| crate::storage::blobs::blob_error(&error))?;
            let known = self.handle.known_writer(id, job).await;
            let is_own = match known {
                None if self.job() == Some(id) => Some(true),
                None => self.check_writer(id, events).await?,
                known => known,
            };
            self.handle
                .append_frames(&self.caller, (job, is_own), id, frames)
                .await?;
            if is_own != Some(false)
                && let Err(error) = Box::pin(
                    self.show_to_supervisor((id, job.filter(|_| is_own.is_some())), events),
                )
                .await
            {
                tracing::warn!(%id, %error, "points not checked against the stop rule");
            }
        }
        self.alive(id);
        Ok(())
    }

    /// Whether the caller is the job that executes the run; none if its next call must be checked again.
    async fn check_writer(&self, id: Id, events: &[Event]) -> Result<Option<bool>, ServiceError> {
        let parts = [
            Entity::EDITED,
            Entity::CREATED_BY,
            Entity::CONTINUED_BY,
            Entity::CLIENT,
            Entity::QUEUE,
        ]
        .map(|name| Part::Attributes(name.to_owned()));
        let Some(run) = self.handle.entity(id, parts.into()).await? else {
            return Ok(None);
        };
        self.note_other_run(&run).await?;
        self.note_resume(&run).await?;
        Box::pin(self.reclaim(id)).await?;
        let is_over = match run.execution {
            Some(execution) if self.job() == Some(execution) => return Ok(Some(true)),
            Some(execution) => {
                let (text, read) = (execution.to_string(), ReadOptions::default());
                let job = self.handle.record(&self.caller, &text, read).await?;
                !job.is_live()
            }
            None if run.parent.is_some() && run.parent == self.job() => return Ok(Some(false)),
            // The points of an MLflow model belong to the run that logs them, and are audited there.
            None if run.kind == Kind::Model && run.attribute(Entity::CLIENT) == "clearml" => {
                return self
                    .audit_model_events(run.parent, &run, events)
                    .await
                    .map(|()| None);
            }
            None if run.kind == Kind::Run && run.status.is_final() => true,
            None if run.attributes.contains_key(Entity::EDITED) => {
                return self.audit_replacements(id, events).await.map(|()| None);
            }
            None if self.handle.is_left_open(&run) => true,
            None => return Ok((!run.status.is_final()).then_some(false)),
        };
        // A job's console is the one that muster recorded, so nobody sees what a client adds.
        let has_results = events
            .iter()
            .any(|event| !matches!(event, Event::Console(..)));
        if is_over && (has_results || run.execution.is_none()) {
            let before = self
                .get(Kind::Run, &id.to_string(), vec![Part::Metrics])
                .await?;
            let mut edits = vec![Edit::attribute(
                Entity::REPLACED,
                self.describe_late(&before, events).await?,
            )];
            // Clients send their last lines after the end.
            edits.extend(has_results.then(|| Edit::attribute(Entity::EDITED, "")));
            self.edit(id, edits).await?;
        }
        Ok(None)
    }

    /// Notes that a later attempt logs to a run which an earlier one created, so that it replaces the steps that it repeats.
    async fn note_resume(&self, run: &Entity) -> Result<(), ServiceError> {
        let Some(job) = self
            .job
            .as_ref()
            .map(Job::token)
            .filter(|token| token.attempt > 1)
        else {
            return Ok(());
        };
        let id = job.experiment.to_string();
        let is_unnoted = run.kind == Kind::Run
            && run.execution.is_none()
            && !run.attributes.contains_key(Entity::CONTINUED_BY);
        if is_unnoted && run.attribute(Entity::CREATED_BY) == id {
            let record = self
                .handle
                .record(&self.caller, &id, ReadOptions::default())
                .await?;
            if record
                .attempts
                .last()
                .is_some_and(|last| run.created < last.placed_at)
            {
                self.edit(run.id, vec![Edit::attribute(Entity::CONTINUED_BY, id)])
                    .await?;
            }
        }
        Ok(())
    }

    /// The stop rule and diagnosis of a job see what it logs itself, as `own`. The rule also sees what others log to its run.
    async fn show_to_supervisor(
        &self,
        (id, own): (Id, Option<AttemptToken>),
        events: &[Event],
    ) -> Result<(), ServiceError> {
        let points = events.iter().filter_map(|event| match event {
            Event::Point(name, sample) if MetricPoint::is_name(name) => Some(MetricPoint {
                name: name.clone(),
                step: sample.step,
                value_bits: sample.bits,
            }),
            _ => None,
        });
        let points: Vec<_> = points.collect();
        if points.is_empty() {
            return Ok(());
        }
        if let Some(job) = own {
            self.handle.observe_here(&job, &points).await;
        } else if let Some(job) = self
            .handle
            .entity(id, Vec::new())
            .await?
            .and_then(|run| run.execution)
        {
            let job = self
                .handle
                .record(&self.caller, &job.to_string(), ReadOptions::default())
                .await?;
            self.handle.observe_for_rule(&job, points).await?;
        }
        Ok(())
    }

    pub(super) async fn open(
        &self,
        kind: Kind,
        text: &str,
    ) -> Result<(Entity, Run<'_>), ServiceError> {
        let entity = self.get(kind, text, vec![Part::Events]).await?;
        let experiment = match entity.execution {
            Some(id) => Some(
                self.handle
                    .record(&self.caller, &id.to_string(), ReadOptions::default())
                    .await?,
            ),
            None => None,
        };
        let run = self.handle.open_run(
            entity.id,
            Some(&entity),
            experiment.as_ref(),
            Selection::default(),
        );
        let run = run.await?;
        Ok((entity, run))
    }

    /// Passes every event of a run or model to `take`: the points of its metrics, then the others.
    pub async fn events(
        &self,
        kind: Kind,
        text: &str,
        mut take: impl FnMut(Event),
    ) -> Result<Entity, ServiceError> {
        let (entity, run) = self.open(kind, text).await?;
        run.scan(|name, point| take(Event::Point(name.to_owned(), point.sample())))
            .await?;
        // ClearML reuses the file names of its samples. Like its server, list only an attempt's last sample of each name.
        let mut samples = BTreeMap::new();
        run.scan_others(
            |stream, record, counts| match journal::event_of(record.clone()) {
                Some(Event::Image(image)) if image.content.starts_with("muster-files:") => {
                    samples.insert((stream.attempt, image.content.clone()), (image, counts));
                }
                event => event.filter(|_| counts).into_iter().for_each(&mut take),
            },
        )
        .await?;
        samples.retain(|_, (_, counts)| *counts);
        let replaced = match run.attempt > 1 && !samples.is_empty() {
            true => {
                self.files(entity.id, REPLACED_FILES.trim_end_matches('/'))
                    .await?
            }
            false => Vec::new(),
        };
        let mut samples = Vec::from_iter(
            samples
                .into_iter()
                .map(|((attempt, _), (image, _))| (attempt, image)),
        );
        samples.sort_by_key(|(_, image)| image.at);
        for (attempt, mut image) in samples {
            image.content = kept_sample(&image.content, (entity.id, attempt), &replaced)
                .unwrap_or(image.content);
            take(Event::Image(image));
        }
        Ok(entity)
    }

    /// For each metric, the last value of every step that may have several.
    pub async fn last_of_repeated_steps(
        &self,
        kind: Kind,
        text: &str,
    ) -> Result<BTreeMap<String, BTreeMap<i64, Sample>>, ServiceError> {
        let (_, run) = self.open(kind, text).await?;
        let mut highest = BTreeMap::<String, i64>::new();
        let mut repeated = BTreeMap::<String, BTreeMap<i64, Point>>::new();
        run.scan(|name, point| match highest.get_mut(name) {
            Some(step) if point.step > *step => *step = point.step,
            Some(_) => {
                let steps = repeated.entry(name.to_owned()).or_default();
                steps.insert(point.step, point);
            }
            None => drop(highest.insert(name.to_owned(), point.step)),
        })
        .await?;

        // The first pass did not keep the first point of a step, which may have the latest timestamp.
        if !repeated.is_empty() {
            run.scan(|name, point| {
                let last = (repeated.get_mut(name)).and_then(|steps| steps.get_mut(&point.step));
                if let Some(last) = last.filter(|last| point.is_after(last)) {
                    *last = point;
                }
            })
            .await?;
        }
        let samples = |steps: BTreeMap<i64, Point>| {
            let points = steps.into_iter();
            points.map(|(step, point)| (step, point.sample())).collect()
        };
        Ok((repeated.into_iter())
            .map(|(name, steps)| (name, samples(steps)))
            .collect())
    }

    /// The count, mean and extremes of each metric of a run. Empty if its points cannot all be read soon.
    pub async fn statistics(&self, id: Id) -> BTreeMap<String, Bucket> {
        let read = async {
            let (_, run) = self.open(Kind::Run, &id.to_string()).await?;
            match run.gaps.is_empty() {
                true => run.summaries().await,
                false => Ok(BTreeMap::new()),
            }
        };
        match tokio::time::timeout(STATISTICS_TIMEOUT, Box::pin(read)).await {
            Ok(Ok(statistics)) => statistics,
            failure => {
                tracing::debug!(%id, ?failure, "statistics not read");
                BTreeMap::new()
            }
        }
    }

    /// Up to `limit` different points of a run's metric after `cursor`, by time, and the cursor of the next page.
    pub async fn history(
        &self,
        text: &str,
        name: &str,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<(Vec<Sample>, Option<String>), ServiceError> {
        let page = Page::new(Axis::Time, Range::ALL, cursor, limit);
        let mut page = page.ok_or_else(|| invalid("this is not the token of a page of points"))?;
        let (_, run) = self.open(Kind::Run, text).await?;
        run.fill(name, &mut page).await?;
        self.note_history_read();
        let (points, cursor) = page.finish();
        let mut samples: Vec<_> = points
            .into_iter()
            .map(|(point, _)| point.sample())
            .collect();
        // Only a client sends a point twice. Equal printed lines are separate points.
        if run.source(name) == Some(types::Source::Client) {
            samples.dedup();
        }
        Ok((samples, cursor))
    }

    /// For each metric with `wanted` points, at most `limit` places along the axis, each with its value. That is the last value if
    /// every step or millisecond has a place, and otherwise the mean of neighbours.
    pub async fn curves(
        &self,
        kind: Kind,
        text: &str,
        (axis, limit): (Axis, usize),
        wanted: impl Fn(&str, &Sample) -> bool,
    ) -> Result<BTreeMap<String, Vec<(Sample, f64)>>, ServiceError> {
        let mut all: BTreeMap<String, Buckets> = BTreeMap::new();
        let (_, run) = self.open(kind, text).await?;
        run.scan(|name, point| {
            if !wanted(name, &point.sample()) {
                return;
            }
            if !all.contains_key(name) {
                all.insert(name.to_owned(), Buckets::new(axis, Range::ALL, limit));
            }
            all.get_mut(name)
                .into_iter()
                .for_each(|buckets| buckets.push(point));
        })
        .await?;
        let curve = |buckets: &Buckets| {
            let value = |bucket: &Bucket| {
                if buckets.is_exact() {
                    bucket.last.value
                } else {
                    bucket.mean()
                }
            };
            buckets
                .buckets()
                .map(|bucket| (bucket.first.sample(), value(bucket)))
                .collect()
        };
        Ok(all
            .iter()
            .map(|(name, buckets)| (name.clone(), curve(buckets)))
            .collect())
    }
}

/// The URL under which an attempt's sample is kept, if a later attempt uploaded another under its name.
fn kept_sample(url: &str, (id, attempt): (Id, u32), replaced: &[(String, File)]) -> Option<String> {
    let (directory, encoded) = url.split_once(&format!(".{id}/"))?;
    let path = percent_decode_str(encoded).decode_utf8_lossy();
    let uploads = replaced
        .iter()
        .filter_map(|(kept, _)| replaced_upload(kept));
    let (by, _) = uploads
        .filter(|(by, own)| attempt > 0 && *by > attempt && *own == path)
        .min()?;
    Some(format!("{directory}.{id}/{REPLACED_FILES}{by}/{encoded}"))
}
