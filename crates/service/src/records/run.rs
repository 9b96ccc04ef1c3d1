//! The one reader of a run's metrics and media. It finds the records of attempts and of clients, and the `records` crate says what they mean.

mod cache;
mod pieces;

use std::collections::BTreeMap;

use ::records::journal::SeenFrames;
use ::records::{
    AttemptSpan, Bounds, Bucket, MediaSeries, Page, Plan, Point, Repeats, Stream, Survey, Timeline,
};
use ::tracking::{Entity, Id};
use formats::curves::lines::{WARNED, WARNED_OF_FILES};
use futures::future::BoxFuture;
use state_machine::{Attempt, Experiment};
use types::{CauseKind, Record, RecordBody, Role, Source};

pub(super) use self::cache::SurveyCache;
use self::cache::Surveyed;
use self::pieces::Piece;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock};
use crate::records::samples::find_attempt;
use crate::replica::lookup::Subject;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;

/// What to read of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Selection {
    /// Only this attempt; by default the run's result.
    pub(crate) attempt: Option<u32>,
    /// By default the first rank that has metrics. What clients log belongs to rank 0.
    pub(crate) rank: Option<u32>,
}

/// The metrics of a run, as they were when it was opened.
pub(crate) struct Run<'a> {
    handle: &'a Handle,
    pub(crate) id: Id,
    timeline: Timeline,
    pieces: Vec<Piece>,
    survey: Survey,
    plan: Plan,
    /// The attempt that is read alone.
    only: Option<u32>,
    /// A node left the cluster with an open journal of it.
    has_lost_journal: bool,
    /// The selected or last attempt was given up, and its node has not reported its end since.
    is_unreported: bool,
    /// Known only if its entity was loaded with `Entity::EDITED`.
    pub(crate) is_edited: bool,
    /// The attempt that created it, if its job started over. Known only if its entity was loaded with its tags.
    pub(crate) discarded_attempt: Option<String>,
    /// Known only if its entity was loaded with `Entity::DROPPED`.
    pub(crate) dropped: Option<String>,
    /// Says that the log of the selected or last attempt has warnings about its curves.
    pub(crate) log_notice: Option<String>,
    /// The selected or last attempt.
    pub(crate) attempt: u32,
    pub(crate) rank: u32,
    /// Records that may have points of it and could not be read, each in a sentence.
    pub(crate) gaps: Vec<String>,
}

/// The late report of a rank among several leaves no mark, so only single attempts count.
fn is_unreported(attempt: &Attempt) -> bool {
    let is_lost = (attempt.end.as_ref()).is_some_and(|end| end.cause.kind == CauseKind::NodeLost);
    let has_started = attempt.ranks.iter().any(|rank| rank.started_at.is_some());
    is_lost && has_started && attempt.late.is_none() && !attempt.is_gang()
}

fn log_notice(attempt: &Attempt) -> Option<String> {
    let mut evidence = attempt.end.as_ref()?.cause.evidence.iter();
    let line = evidence.find(|line| [WARNED, WARNED_OF_FILES].contains(&line.as_str()))?;
    Some(format!("{line}: muster logs {}", attempt.token.experiment))
}

fn timeline_of(experiment: Option<&Experiment>, entity: Option<&Entity>) -> Timeline {
    let changed_in = entity.map_or("", |one| one.attribute(Entity::PARAMETERS_CHANGED_IN));
    let span = |attempt: &Attempt| AttemptSpan {
        token: attempt.token,
        restored_from: attempt
            .restored
            .as_ref()
            .map(|checkpoint| checkpoint.attempt),
        changes_parameters: changed_in.parse() == Ok(attempt.token.attempt),
        placed_at: attempt.placed_at,
        ended_at: attempt.end.as_ref().map(|end| end.at),
    };
    Timeline(
        experiment
            .iter()
            .flat_map(|one| &one.attempts)
            .map(span)
            .collect(),
    )
}

impl Handle {
    /// Boxed, because answering a request may read records and so come back here.
    fn job_record<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Experiment, ServiceError>> {
        Box::pin(async move {
            self.record(&Caller::node(Role::Viewer), id, ReadOptions::default())
                .await
        })
    }

    /// The jobs whose later attempts have logged to a run or model again. A model may have several, and outlives their erasure.
    async fn resumers(&self, entity: Option<&Entity>) -> Result<Vec<Experiment>, ServiceError> {
        let mut jobs = Vec::new();
        for id in entity
            .map_or("", |one| one.attribute(Entity::CONTINUED_BY))
            .split_whitespace()
        {
            match self.job_record(id).await {
                Err(error) if error.kind == ErrorKind::NotFound => {}
                job => jobs.push(job?),
            }
        }
        Ok(jobs)
    }

    /// Opens a run whose entity was loaded with `Part::Events`.
    pub(crate) async fn open_subject(
        &self,
        subject: &Subject,
        selection: Selection,
    ) -> Result<Run<'_>, ServiceError> {
        let (entity, experiment) = (subject.entity.as_ref(), subject.experiment.as_ref());
        self.open_run(subject.id, entity, experiment, selection)
            .await
    }

    /// Opens a run. Its entity, if it has one, must be loaded with `Part::Events`.
    pub(crate) async fn open_run(
        &self,
        id: Id,
        entity: Option<&Entity>,
        experiment: Option<&Experiment>,
        selection: Selection,
    ) -> Result<Run<'_>, ServiceError> {
        let experiment = experiment.filter(|one| !one.attempts.is_empty());
        // A child run has the attempts of the job that resumed it, but none of that job's own records.
        let mut resumers = self
            .resumers(entity.filter(|_| experiment.is_none()))
            .await?;
        let resumer = resumers.pop();
        let with_attempts = experiment.or(resumer.as_ref());
        let attempt = with_attempts
            .map(|one| find_attempt(one, selection.attempt))
            .transpose()?;
        let ranks = attempt.map_or(1, |attempt| attempt.numbered().count());
        let ranks = u32::try_from(ranks).unwrap_or(u32::MAX);
        if let Some(rank) = selection.rank.filter(|rank| *rank >= ranks) {
            let error = ServiceError::new(
                ErrorKind::NotFound,
                "no-rank",
                format!("an attempt of {id} has no rank {rank}"),
            );
            return Err(error.hint(format!("its ranks are 0 to {}", ranks - 1)));
        }
        if let Some(number) = selection
            .attempt
            .filter(|number| attempt.is_none() && *number != 1)
        {
            let message = format!("{id} has no attempt {number}");
            return Err(ServiceError::new(
                ErrorKind::NotFound,
                "no-attempt",
                message,
            ));
        }

        let open = async |rank: u32| {
            let mut run = Run {
                handle: self,
                id,
                timeline: timeline_of(with_attempts, entity),
                pieces: Vec::new(),
                survey: Survey::default(),
                plan: Plan::default(),
                only: selection.attempt.filter(|_| attempt.is_some()),
                attempt: attempt.map_or(1, |attempt| attempt.token.attempt),
                rank,
                gaps: Vec::new(),
                has_lost_journal: false,
                log_notice: attempt
                    .and_then(log_notice)
                    .or(entity.and_then(super::notes::notice)),
                is_unreported: attempt.is_some_and(is_unreported),
                discarded_attempt: entity
                    .and_then(|one| one.tags.get(Entity::DISCARDED_ATTEMPT).cloned()),
                dropped: entity.and_then(|one| one.attributes.get(Entity::DROPPED).cloned()),
                is_edited: entity.is_some_and(|one| one.attributes.contains_key(Entity::EDITED)),
            };
            run.load(entity.filter(|_| rank == 0), experiment, &resumers)
                .await?;
            Ok::<_, ServiceError>(run)
        };
        let first = open(selection.rank.unwrap_or(0)).await?;
        if selection.rank.is_none() && first.plan.is_empty() {
            for rank in 1..ranks {
                let run = open(rank).await?;
                if !run.plan.is_empty() {
                    return Ok(run);
                }
            }
        }
        Ok(first)
    }
}

impl Run<'_> {
    async fn load(
        &mut self,
        entity: Option<&Entity>,
        experiment: Option<&Experiment>,
        other_jobs: &[Experiment],
    ) -> Result<(), ServiceError> {
        let only = self.only;
        let last = experiment.and_then(|one| Some(one.continued(one.attempts.last()?)));
        let needed = only.map_or_else(|| last.unwrap_or_default(), |number| vec![number]);
        for attempt in experiment.iter().flat_map(|one| &one.attempts) {
            let number = attempt.token.attempt;
            if attempt.rank(self.rank).is_none() || only.is_some_and(|only| only != number) {
                continue;
            }
            match pieces::of_attempt(self.handle, attempt, self.rank).await {
                Ok((pieces, gap)) => {
                    self.pieces.extend(pieces);
                    self.gaps.extend(gap);
                }
                Err(error) if needed.contains(&number) => return Err(error),
                Err(error) => self
                    .gaps
                    .push(format!("attempt {number} cannot be read: {error}")),
            }
        }
        if let Some(entity) = entity {
            let found = self.handle.client_records(entity).await?;
            self.gaps.extend(found.gaps.iter().cloned());
            if !entity.writers.is_empty() {
                let members = self.handle.member_facts();
                self.has_lost_journal = entity
                    .writers
                    .iter()
                    .any(|writer| !members.contains_key(writer));
            }
            self.pieces.extend(pieces::of_clients(found));
        }
        for job in other_jobs {
            let timeline = timeline_of(Some(job), None);
            Box::pin(pieces::hide_replaced(
                self.handle,
                &mut self.pieces,
                timeline,
            ))
            .await?;
        }
        let (survey, bounds) = self.survey(None).await?;
        for (piece, bounds) in self.pieces.iter_mut().zip(bounds) {
            piece.bounds = bounds;
        }
        self.plan = match only {
            Some(number) => Plan::attempt(&survey, number),
            None => Plan::result(&survey, &self.timeline),
        };
        self.survey = survey;
        Ok(())
    }

    /// A survey of all points or of those that `plan` keeps, and the bounds of each piece. Sealed pieces are read once.
    async fn survey(&self, plan: Option<&Plan>) -> Result<(Survey, Vec<Bounds>), ServiceError> {
        let cache = &self.handle.inner.records.surveys;
        let key = (self.id, self.rank, plan.is_some());
        let known = lock(cache)
            .get(key)
            .filter(|known| known.fits(&self.pieces, &self.timeline, plan));
        let mut sealed = known.unwrap_or_else(|| Surveyed::new(&self.timeline, plan));
        let mut seen = SeenFrames::default();
        let mut add = async |piece: &Piece, survey: &mut Survey| {
            let mut bounds = Bounds::EMPTY;
            let take = |stream, record: &Record| {
                if let RecordBody::KeptRows(_, last) = &record.body {
                    survey.add_kept_rows(&last.name, stream, last.step);
                } else if let Some((name, point)) = Point::of(record) {
                    bounds.include(&point);
                    if plan.is_none_or(|plan| plan.keeps(name, stream, point.step)) {
                        survey.add(name, stream, point);
                    }
                }
            };
            piece
                .read_records(self.handle, &self.timeline, &mut seen, take)
                .await?;
            Ok::<_, ServiceError>(bounds)
        };

        let before = sealed.bounds.len();
        for piece in &self.pieces {
            if let Some(hash) = piece
                .hash()
                .filter(|hash| !sealed.bounds.contains_key(hash))
            {
                let bounds = add(piece, &mut sealed.survey).await?;
                sealed.bounds.insert(hash, bounds);
            }
        }
        if sealed.bounds.len() > before {
            lock(cache).insert(key, sealed.clone());
        }
        let mut all_bounds = Vec::new();
        for piece in &self.pieces {
            all_bounds.push(
                match piece.hash().and_then(|hash| sealed.bounds.get(&hash)) {
                    Some(bounds) => *bounds,
                    None => add(piece, &mut sealed.survey).await?,
                },
            );
        }
        Ok((sealed.survey, all_bounds))
    }

    /// Leaves out the points that did not come from its attempts.
    pub(crate) fn without_edits(&mut self) {
        self.plan = Plan::result_of_job(&self.survey, &self.timeline);
    }

    pub(crate) fn without_clients(&mut self) {
        self.plan = Plan::result_without_clients(&self.survey, &self.timeline);
    }

    pub(crate) fn source(&self, name: &str) -> Option<Source> {
        self.plan.source(name)
    }

    /// Why points may be missing, for now or for good.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let lost = "points may be missing: a node that took them left the cluster before it had replicated all";
        let lost = self.has_lost_journal.then(|| lost.to_owned());
        let unreported =
            "the last points may be missing: the job's node was lost, and has not reported since";
        let unreported = self.is_unreported.then(|| unreported.to_owned());
        self.gaps
            .iter()
            .cloned()
            .chain(lost)
            .chain(unreported)
            .collect()
    }

    /// Names the metrics that have lost points to a later attempt or to a client outside the job, those that the last attempt lacks,
    /// and curves that one value hides.
    /// With `metric`, only that one is considered.
    pub(crate) fn replacement_notes(&self, metric: Option<&str>) -> Vec<String> {
        if self.only.is_some() {
            return Vec::new();
        }
        let of_job = Plan::result_of_job(&self.survey, &self.timeline);
        let replaced = Vec::from_iter(self.survey.replaced(&of_job, self.attempt));
        let hidden = Vec::from_iter(
            of_job
                .names()
                .filter(|name| of_job.source(name) != self.plan.source(name)),
        );
        let by_attempt = "--attempt N shows what each attempt recorded";
        [
            ("a later attempt replaced points of", replaced, by_attempt),
            (
                "only an earlier attempt has points that count for",
                Vec::from_iter(self.plan.inherited(self.attempt)),
                by_attempt,
            ),
            (
                "points logged from outside the job hide its own of",
                hidden,
                by_attempt,
            ),
            (
                "a single value from another source hides the curve of",
                Vec::from_iter(self.survey.hidden_curves(&of_job)),
                "give that value another name, or read printed lines with --metric-pattern",
            ),
        ]
        .into_iter()
        .filter_map(|(what, mut names, remedy)| {
            names.retain(|name| metric.is_none_or(|metric| metric == *name));
            let names = (!names.is_empty()).then(|| api::abridged(&names))?;
            Some(format!("{what} {names}; {remedy}"))
        })
        .collect()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.plan.has(name)
    }

    /// The first, last, least and greatest point of each metric. Counts and means may include a client's retries.
    pub(crate) async fn summaries(&self) -> Result<BTreeMap<String, Bucket>, ServiceError> {
        if self.plan.has_cuts() {
            return Ok(self.survey(Some(&self.plan)).await?.0.summaries(&self.plan));
        }
        Ok(self.survey.summaries(&self.plan))
    }

    /// Passes every point to `take`: those of the attempts in order, then those of clients as they arrived.
    pub(crate) async fn scan(&self, mut take: impl FnMut(&str, Point)) -> Result<(), ServiceError> {
        let mut seen = (SeenFrames::default(), self.survey.repeats());
        for piece in self
            .pieces
            .iter()
            .filter(|piece| piece.bounds != Bounds::EMPTY)
        {
            self.read(piece, &mut seen, &mut take).await?;
        }
        Ok(())
    }

    /// Passes the media, and the console output of clients, to `take` in the order of [`Self::scan`]. Its last argument is false for
    /// what belongs to another attempt, or was replaced by one.
    pub(crate) async fn scan_others(
        &self,
        mut take: impl FnMut(Stream, &Record, bool),
    ) -> Result<(), ServiceError> {
        let (mut plan, mut series) = (None, MediaSeries::new(formats::log_directory::pattern_of));
        if self.only.is_none() && self.timeline.0.len() > 1 {
            let mut survey = self.survey.clone();
            self.each_record(|stream, record| {
                if let RecordBody::Media(_, media) = &record.body {
                    survey.add_media(&series.metric_of(media, stream), (record, media), stream);
                }
            })
            .await?;
            plan = Some(Plan::result(&survey, &self.timeline));
        }
        self.each_record(|stream, record| match &record.body {
            RecordBody::Media(_, media) => {
                let is_selected = self.only.is_none_or(|only| only == stream.attempt);
                let is_kept = plan.as_ref().is_none_or(|plan| {
                    plan.keeps(
                        &series.metric_of(media, stream),
                        stream,
                        media.step.unwrap_or_default(),
                    )
                });
                take(stream, record, is_selected && is_kept);
            }
            RecordBody::Console { .. } if stream.source == Source::Client => {
                take(stream, record, true)
            }
            _ => {}
        })
        .await
    }

    async fn each_record(&self, mut take: impl FnMut(Stream, &Record)) -> Result<(), ServiceError> {
        let mut seen = SeenFrames::default();
        for piece in &self.pieces {
            piece
                .read_records(self.handle, &self.timeline, &mut seen, &mut take)
                .await?;
        }
        Ok(())
    }

    /// Fills a page of one metric, from only the pieces that can have its points.
    pub(crate) async fn fill(&self, name: &str, page: &mut Page) -> Result<(), ServiceError> {
        let mut seen = (SeenFrames::default(), self.survey.repeats());
        for piece in &self.pieces {
            if page.wants(&piece.bounds) {
                let take = |found: &str, point| {
                    if found == name {
                        page.push(point);
                    }
                };
                self.read(piece, &mut seen, take).await?;
            }
        }
        Ok(())
    }

    async fn read(
        &self,
        piece: &Piece,
        (frames, repeats): &mut (SeenFrames, Repeats<'_>),
        mut take: impl FnMut(&str, Point),
    ) -> Result<(), ServiceError> {
        let keep = |name: &str, stream, point: Point| {
            if self.plan.keeps(name, stream, point.step) && !repeats.is_repeat(name, &point) {
                take(name, point);
            }
        };
        piece.read(self.handle, &self.timeline, frames, keep).await
    }
}
