//! Gathers what a verification compares: the metrics and files of a job, and of the runs that it started.

mod external;
mod models;
mod pairing;

use std::collections::{BTreeMap, BTreeSet};

use ::records::Point;
use ::tracking::query::{Field, Order, Query};
use ::tracking::{Entity, Id, Kind, Part, Status};
use api::OutputsView;
use state_machine::Experiment;
use types::{MetricPoint, Source};

use super::MAX_POINTS;
use super::judge::{Key, PRINTED, Points, in_step_order};
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::records::outputs::OutputOptions;
use crate::records::run::{Run, Selection};
use crate::replica::lookup::Subject;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;

/// Prefixes of attributes, and what they hold.
const DETAILS: [(&str, &str); 5] = [
    ("clearml/fields/design", "design"),
    ("clearml/fields/labels", "labels"),
    ("clearml/metadata/", "metadata"),
    ("clearml/configuration/", "configuration"),
    ("mlflow/dataset_digest/", "data set with the digest"),
];
/// Left out if a job's log has warnings about its metrics.
const UNREAD: &str = "any numbers that are in no curve (see the warnings in the log)";

/// A checksum or a seed of this size was rounded when it was recorded.
const ROUNDED: std::ops::Range<f64> = 9_007_199_254_740_992.0..f64::INFINITY;

type Parameters = BTreeMap<String, String>;

#[derive(Default)]
pub(super) struct Results {
    pub(super) points: BTreeMap<Key, Points>,
    /// The metrics that were read from log files.
    pub(super) from_files: BTreeSet<Key>,
    /// The metrics that were recognized in text or tables, which release 0.2 did not read.
    recognized: BTreeSet<Key>,
    /// Points that another source of the same name hides, under names such as `loss (printed)`.
    pub(super) hidden: BTreeMap<Key, Points>,
    /// The parameters of the job's own run, and then of its further runs.
    pub(super) parameters: Vec<Parameters>,
    /// The tags, configuration objects and data sets of the same runs.
    details: Vec<Parameters>,
    /// The names of the same runs.
    names: Vec<String>,
    /// How each run ended.
    pub(super) statuses: BTreeMap<Key, String>,
    /// The metrics that a client logged to the job's own run.
    logged: BTreeSet<Key>,
    /// The job was edited after its end.
    is_edited: bool,
    /// The files that a client uploaded for the job's own run.
    uploads: Vec<Key>,
    /// The hash of each file, or where a link leads.
    pub(super) files: BTreeMap<Key, String>,
    /// The hash of each series of media.
    pub(super) media: BTreeMap<Key, String>,
    /// What cannot be compared, each with the reason.
    pub(super) left_out: Vec<String>,
}

impl Handle {
    /// The names of a further run begin with its place among them, as in `run 2/loss`. A run takes the place of one in `other` that
    /// has the same parameters.
    pub(super) async fn results(
        &self,
        caller: &Caller,
        (id, job): (Id, &Experiment),
        other: &Results,
    ) -> Result<Results, ServiceError> {
        let mut results = Results::default();
        let subject = self
            .subject(caller, &id.to_string(), parts(), ReadOptions::default())
            .await?;
        refuse_if_replaced(&subject, job)?;
        // A task that was enqueued again has a job with an id of its own, which holds the notes about that job.
        let noted = match id == job.id {
            true => subject.entity.clone(),
            false => self.entity(job.id, parts()).await?,
        };
        refuse_if_incomplete(id, noted.as_ref())?;
        let last = job.attempts.last();
        for (rank, _) in last.iter().flat_map(|attempt| attempt.numbered()) {
            self.add_points_of(
                (id, subject.entity.as_ref(), Some(job)),
                (rank, ""),
                &mut results,
            )
            .await?;
            if !subject.entity.as_ref().is_some_and(is_edited) {
                self.add_media_of(caller, id, (rank, ""), &mut results)
                    .await?;
            }
        }
        results.add_outputs(self.last_attempts_outputs(job).await?, "");
        // What was changed after the end is no result of the job.
        results.is_edited = subject.entity.as_ref().is_some_and(is_edited);
        let written: BTreeSet<_> = results.files.keys().cloned().collect();
        if results.is_edited {
            results.left_out.push(format!(
                "uploads, media and later points of {id} (it was edited)"
            ));
        } else {
            let attempt = last.map(|one| one.token.attempt);
            results.add_outputs(self.outputs_if_any(caller, id, attempt).await?, "");
        }
        let own = subject.entity.as_ref();
        let (mut runs, others) = self.further_runs(caller, (id, job)).await?;
        (results.left_out).extend(external::other_work(noted.as_ref(), &runs, &others));
        results.leave_out_discarded(job, &mut runs);
        results.parameters.push(own_parameters(own, job));
        let name = own.map(|own| own.name.clone());
        results.names.push(name.unwrap_or_default());
        let details = match self.require_tracking() {
            Ok(()) => {
                self.details_with_models(caller, (job, own), "", &mut results)
                    .await?
            }
            Err(_) => Parameters::new(),
        };
        results.details.push(details);
        let uploads = results.files.keys().filter(|key| !written.contains(key));
        results.uploads = uploads.cloned().collect();
        results.add_own_status(own);
        self.with_paired_runs(caller, (job, runs), results, other)
            .await
    }

    async fn add_further_runs(
        &self,
        caller: &Caller,
        job: &Experiment,
        runs: Vec<Entity>,
        results: &mut Results,
    ) -> Result<(), ServiceError> {
        for (number, run) in (2..).zip(runs) {
            results.parameters.push(run.parameters.clone());
            results.names.push(run.name.clone());
            if is_edited(&run) {
                let message = format!(
                    "{}, which {} started, was edited after its end",
                    run.id, job.id
                );
                let error = ServiceError::new(ErrorKind::Conflict, "not-comparable", message);
                return Err(error.hint(format!("`muster audit -e {}` shows how", run.id)));
            }
            let prefix = format!("run {number}/");
            // One that the job left open becomes lost later.
            let status = if run.status == Status::Lost {
                Status::Running
            } else {
                run.status
            };
            results
                .statuses
                .insert(pairing::status_key(number), status.word().to_owned());
            self.add_points_of((run.id, Some(&run), None), (0, &prefix), results)
                .await?;
            self.add_media_of(caller, run.id, (0, &prefix), results)
                .await?;
            results.add_outputs(self.outputs_if_any(caller, run.id, None).await?, &prefix);
            let details = self.details_with_models(caller, (job, Some(&run)), &prefix, results);
            let details = details.await?;
            results.details.push(details);
        }
        Ok(())
    }

    /// The runs that the job started, nested ones included, and apart from them those that it created and that are not its results.
    async fn further_runs(
        &self,
        caller: &Caller,
        (id, job): (Id, &Experiment),
    ) -> Result<(Vec<Entity>, Vec<Entity>), ServiceError> {
        let Some(last) = job
            .attempts
            .last()
            .filter(|_| self.require_tracking().is_ok())
        else {
            return Ok(Default::default());
        };
        let is_created = |run: &Entity| run.attribute(Entity::CREATED_BY) == job.id.to_string();
        let is_result = |run: &Entity| {
            let is_own = run.execution.is_none()
                && (run.status != Status::Draft || is_created(run))
                && last.end.as_ref().is_none_or(|end| run.created <= end.at);
            let is_marked = run.tags.contains_key(Entity::DISCARDED_ATTEMPT);
            is_own && (is_marked || run.status == Status::Finished || run.created >= last.placed_at)
        };
        let (mut runs, mut parents) = (Vec::<Entity>::new(), vec![id, job.id]);
        while !parents.is_empty() {
            let mut query =
                Query::all(Kind::Run, vec![Field::Parent.among(parents.drain(..))]).with(parts());
            query.order = vec![Order::by(Field::Position, false)];
            for run in self.search_pages(caller, query).await?.entities {
                if run.id != id && runs.iter().all(|known| known.id != run.id) {
                    parents.push(run.id);
                    runs.push(run);
                }
            }
        }
        // Moving a run to another parent is an edit, which must not take it out of the comparison.
        let made = vec![Field::Attribute(Entity::CREATED_BY.to_owned()).equals(job.id)];
        let made = Query::all(Kind::Run, made).with(parts());
        let mut moved = self.search_pages(caller, made).await?.entities;
        moved.retain(|run| is_edited(run) && runs.iter().all(|known| known.id != run.id));
        runs.extend(moved);
        runs.retain(|run| is_result(run) || is_created(run));
        Ok(runs.into_iter().partition(is_result))
    }

    async fn add_points_of(
        &self,
        (id, entity, job): (Id, Option<&Entity>, Option<&Experiment>),
        (rank, prefix): (u32, &str),
        results: &mut Results,
    ) -> Result<(), ServiceError> {
        let mut run = self
            .open_run(
                id,
                entity,
                job,
                Selection {
                    attempt: None,
                    rank: Some(rank),
                },
            )
            .await?;
        if job.is_some() && entity.is_some_and(is_edited) {
            run.without_edits();
        }
        if let Some(gap) = run.gaps.first() {
            let message = format!("the metrics of {id} are incomplete: {gap}");
            return Err(ServiceError::new(
                ErrorKind::Conflict,
                "not-comparable",
                message,
            ));
        }
        (results.left_out).extend(run.log_notice.as_ref().map(|_| UNREAD.to_owned()));
        let mut count: usize = results.points.values().map(Vec::len).sum();
        let mut all: BTreeMap<String, Vec<Point>> = BTreeMap::new();
        run.scan(|name, point| {
            count += 1;
            if count <= MAX_POINTS {
                all.entry(name.to_owned()).or_default().push(point);
            }
        })
        .await?;
        if count > MAX_POINTS {
            let message = format!(
                "{id} reported more than {MAX_POINTS} points: they cannot be compared one by one"
            );
            let error = ServiceError::new(ErrorKind::Invalid, "too-many-points", message);
            return Err(error.hint(
                "compare summaries instead: `muster compare` shows the last value of each metric",
            ));
        }
        let mut of_clients = BTreeSet::new();
        let names = all.len();
        for (name, points) in all {
            let key = (rank, format!("{prefix}{name}"));
            match run.source(&name) {
                Some(Source::File) => drop(results.from_files.insert(key.clone())),
                Some(Source::Text | Source::Table) => drop(results.recognized.insert(key.clone())),
                Some(Source::Client) => drop(of_clients.insert(name)),
                _ => {}
            }
            if job.is_some() && of_clients.contains(&key.1) {
                results.logged.insert(key.clone());
            }
            results.add_points(key, points);
        }
        if names - of_clients.len() >= MetricPoint::MAX_NAMES {
            results.left_out.push(format!(
                "any metrics beyond the limit of {} names",
                MetricPoint::MAX_NAMES
            ));
        }
        if job.is_some() && !of_clients.is_empty() {
            results.add_hidden(&mut run, &of_clients).await?;
        }
        Ok(())
    }

    async fn outputs_if_any(
        &self,
        caller: &Caller,
        id: Id,
        attempt: Option<u32>,
    ) -> Result<OutputsView, ServiceError> {
        let options = OutputOptions {
            attempt,
            ..OutputOptions::default()
        };
        match self
            .outputs_with(caller, &id.to_string(), options, None)
            .await
        {
            Err(error) if error.code == "no-outputs" => Ok(OutputsView::default()),
            view => view,
        }
    }
}

/// What clients logged to a task belongs to its latest job.
fn refuse_if_replaced(subject: &Subject, job: &Experiment) -> Result<(), ServiceError> {
    if (subject.experiment.as_ref()).is_none_or(|latest| latest.id == job.id) {
        return Ok(());
    }
    let message = format!("{} was enqueued again, which replaced its results", job.id);
    let error = ServiceError::new(ErrorKind::Conflict, "not-comparable", message);
    Err(error.hint(format!(
        "`muster verify {}` uses its latest job",
        subject.id
    )))
}

fn refuse_if_incomplete(job: Id, noted: Option<&Entity>) -> Result<(), ServiceError> {
    let mut removed = noted
        .into_iter()
        .flat_map(|own| own.attributes_under(Entity::REMOVED));
    let Some((id, how)) = removed.next() else {
        return Ok(());
    };
    let message = format!("some results of {job} are gone: {id}, which it created, was {how}");
    let error = ServiceError::new(ErrorKind::NotFound, "outputs-gone", message);
    Err(error.hint("`muster compare` still compares their metrics"))
}

fn parts() -> Vec<Part> {
    let attributes = [
        Entity::CLIENT,
        Entity::CREATED_BY,
        Entity::REMOVED,
        Entity::EDITED,
        Entity::LOGGED_TO,
        Entity::SUBMITTED,
        Entity::OWN_STATUS,
    ]
    .into_iter()
    .chain(external::ATTRIBUTES)
    .chain(DETAILS.map(|(prefix, _)| prefix));
    let attributes = attributes.map(|name| Part::Attributes(name.to_owned()));
    [Part::Events, Part::Parameters, Part::Tags]
        .into_iter()
        .chain(attributes)
        .collect()
}

fn details_of(run: &Entity) -> Parameters {
    // MLflow's own tags hold ids, paths and times.
    let tags = run
        .tags
        .iter()
        .filter(|(name, _)| !name.starts_with("mlflow.") && !name.starts_with(Entity::EARLIER));
    let tags = tags.map(|(name, value)| (format!("tag {name}"), value.clone()));
    let others = DETAILS.into_iter().flat_map(|(prefix, noun)| {
        run.attributes_under(prefix)
            .map(move |(name, value)| (format!("{noun} {name}"), value.to_owned()))
    });
    let notes = (!run.notes.is_empty()).then(|| ("notes".to_owned(), run.notes.clone()));
    tags.chain(notes)
        .chain(others)
        .chain(external::metadata(run))
        .collect()
}

/// A job that no client reports for gets a record with its submitted parameters only once somebody edits it, so they do not count.
fn own_parameters(own: Option<&Entity>, job: &Experiment) -> Parameters {
    let mut parameters = own.map(|own| own.parameters.clone()).unwrap_or_default();
    if own.is_some_and(|own| own.attribute(Entity::CLIENT).is_empty()) {
        let submitted = job.spec.parameters_and_arguments();
        parameters.retain(|name, value| !submitted.contains(&(name.clone(), value.clone())));
    }
    parameters
}

fn is_edited(run: &Entity) -> bool {
    run.attributes.contains_key(Entity::EDITED)
}

impl Results {
    fn add_points(&mut self, key: Key, points: Vec<Point>) {
        let is_rounded = |point: &Point| ROUNDED.contains(&point.value.abs());
        if points.iter().any(is_rounded) {
            let name = &key.1;
            (self.left_out).push(format!("the last digits of {name} (beyond 2^53)"));
        }
        self.points.insert(key, in_step_order(points));
    }

    /// Leaves out the recognized metrics of a repeat if the original has none, as one from release 0.2 does.
    pub(super) fn leave_out_recognized(&mut self, original: &Self) {
        if original.recognized.is_empty() {
            let new = self.points.extract_if(.., |key, _| {
                self.recognized.contains(key) && !original.points.contains_key(key)
            });
            self.left_out.extend(
                new.map(|((_, name), _)| format!("{name} (not recorded for the original)")),
            );
        }
    }

    /// Leaves out the runs of attempts after which the job started over.
    fn leave_out_discarded(&mut self, job: &Experiment, runs: &mut Vec<Entity>) {
        runs.retain(|run| {
            let is_earlier = (job.attempts.last()).is_some_and(|last| run.created < last.placed_at);
            let attempt = (run.tags.get(Entity::DISCARDED_ATTEMPT)).filter(|_| is_earlier);
            self.left_out.extend(
                attempt.map(|number| format!("the run {} (of attempt {number})", run.name)),
            );
            attempt.is_none()
        });
    }

    async fn add_hidden(
        &mut self,
        run: &mut Run<'_>,
        names: &BTreeSet<String>,
    ) -> Result<(), ServiceError> {
        let (mut all, mut count) = (BTreeMap::<String, Vec<Point>>::new(), 0);
        run.without_clients();
        run.scan(|name, point| {
            count += usize::from(names.contains(name));
            if names.contains(name) && count <= MAX_POINTS {
                all.entry(name.to_owned()).or_default().push(point);
            }
        })
        .await?;
        if count > MAX_POINTS {
            self.left_out
                .push("some printed points that a client's points hide".to_owned());
        }
        // Event files are read separately.
        for (name, points) in all
            .into_iter()
            .filter(|(name, _)| run.source(name) != Some(Source::File))
        {
            self.hidden.insert(
                (run.rank, format!("{name}{PRINTED}")),
                in_step_order(points),
            );
        }
        Ok(())
    }

    fn add_outputs(&mut self, view: OutputsView, prefix: &str) {
        self.left_out.extend(view.left_out);
        for entry in view.entries {
            if let Some(attempt) = entry.earlier_attempt {
                self.left_out
                    .push(format!("{} (of attempt {attempt})", entry.path));
                continue;
            }
            let what = match entry.kind.as_str() {
                "link" => format!("-> {}", entry.target),
                "file" => entry.hash,
                kind => kind.to_owned(),
            };
            self.files
                .insert((entry.rank, format!("{prefix}{}", entry.path)), what);
        }
    }
}
