//! Decides whether a run that a job starts is the job's own experiment, or a child of it.

use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Entity, Id, Kind, Part, Section, Status};
use api::LogItem;
use futures::StreamExt as _;

use crate::error::{ErrorKind, ServiceError};
use crate::handle::now;
use crate::records::logs::LogOptions;
use crate::rpc::call::ReadOptions;
use crate::tracking::client::Tracker;
use crate::tracking::restart::set_tags_aside;

/// Prefix of the attributes below.
const BOUND: &str = "bound_";
/// The last attempt that has started a run.
const BOUND_ATTEMPT: &str = "bound_attempt";
/// The name that the job gave to its own run; empty if it gave none.
const BOUND_NAME: &str = "bound_name";
/// When the job's client finished its own run, in milliseconds since 1970.
const BOUND_FINISHED: &str = "bound_finished";

/// Present once the job's client has ended its own run as failed or stopped.
const BOUND_FAILED: &str = "bound_failed";

/// Python prints this for an uncaught exception, before its exit handlers run.
const TRACEBACK: &str = "Traceback (most recent call last)";
/// How far back it is looked for, in lines and in time.
const TRACEBACK_LINES: u64 = 1_000;
const EXIT_MS: u64 = 60_000;

impl Tracker {
    /// Creates a run. The first that a job creates is the job's own experiment, and so is the same run in a later attempt. Others
    /// are its children. `name` is for a new run whose edits set none.
    ///
    /// # Errors
    /// As for the other methods.
    pub async fn create_run(&self, name: &str, edits: Vec<Edit>) -> Result<Id, ServiceError> {
        if let Some(id) = self.bind(&edits).await? {
            return Ok(id);
        }
        let name = requested_name(&edits)
            .is_none()
            .then(|| Edit::Name(name.to_owned()));
        let parent = self.job().map(|id| Edit::Parent(Some(id)));
        self.create(
            Kind::Run,
            name.into_iter().chain(parent).chain(edits).collect(),
        )
        .await
    }

    /// Applies the edits of a new run to the job's experiment, if that is the run.
    async fn bind(&self, edits: &[Edit]) -> Result<Option<Id>, ServiceError> {
        let Some(job) = self.job.as_ref().filter(|job| job.rank() == 0) else {
            return Ok(None);
        };
        let (id, attempt) = (job.token().experiment, job.token().attempt);
        let is_complete = attempt > 1 && self.has_completed(id).await?;
        let is_nested = edits
            .iter()
            .any(|edit| matches!(edit, Edit::Parent(Some(_))));
        let attempt = attempt.to_string();
        let record = self
            .handle
            .record(&self.caller, &id.to_string(), ReadOptions::default())
            .await?;

        let starts_over = self.starts_over(id).await?;

        let mut is_bound = false;
        let decide = |own: &Entity| {
            let is_first =
                own.attribute(BOUND_ATTEMPT) != attempt && own.attribute(Entity::QUEUE).is_empty();
            let is_free = own.attribute(BOUND_ATTEMPT).is_empty();
            is_bound =
                is_first && (is_free || !is_nested && !is_complete && is_same_run(own, edits));
            let mut all =
                Vec::from_iter(is_first.then(|| Edit::attribute(BOUND_ATTEMPT, &attempt)));
            if is_bound {
                if starts_over {
                    all.extend(set_tags_aside(own));
                }
                let name = Edit::attribute(BOUND_NAME, requested_name(edits).unwrap_or_default());
                if is_free {
                    all.extend(super::arguments::first_edits(&record.spec, edits));
                }
                // A client that names no project leaves the job in that of its submission.
                let edits = edits.iter().filter(|edit| **edit != Edit::Project(None));
                all.extend(
                    edits.cloned().chain([name]).chain(
                        [BOUND_FINISHED, BOUND_FAILED]
                            .map(|name| Edit::unset(Section::Attribute, name)),
                    ),
                );
                if own.attributes.contains_key(Entity::OWN_STATUS) {
                    all.extend([Edit::Status(Status::Running), Edit::Ended(None)]);
                }
            } else if !is_nested && own.attributes.contains_key(BOUND_FAILED) {
                // The job has survived that failure, and goes on to its next run.
                all.push(Edit::attribute(BOUND_FINISHED, now().0.to_string()));
            } else if !is_nested
                && own.status == Status::Finished
                && can_keep_status(self.handle.data_level(), own)
            {
                // Whatever ends the job from now on belongs to a later run.
                all.push(Edit::attribute(Entity::OWN_STATUS, ""));
            }
            Ok::<_, ServiceError>(all)
        };
        let parts = [BOUND, Entity::QUEUE, Entity::OWN_STATUS, Entity::JOB_TAG]
            .map(|name| Part::Attributes(name.to_owned()));
        let parts = Vec::from_iter(parts.into_iter().chain([Part::Tags]));
        let before = self
            .update(Kind::Run, &id.to_string(), parts, decide)
            .await?;
        if is_bound && starts_over && before.attributes.contains_key(BOUND_ATTEMPT) {
            Box::pin(self.discard_earlier(&record)).await?;
        }
        Ok(is_bound.then_some(id))
    }

    /// Whether an earlier attempt was done with the job's own run. That its client finished it does not suffice: a job also does so
    /// when it is asked to move, and MLflow does so after an uncaught exception.
    async fn has_completed(&self, id: Id) -> Result<bool, ServiceError> {
        let text = id.to_string();
        let own = self
            .get(
                Kind::Run,
                &text,
                vec![Part::Attributes(BOUND_FINISHED.to_owned())],
            )
            .await?;
        let Ok(finished_at) = own.attribute(BOUND_FINISHED).parse::<u64>() else {
            return Ok(false);
        };
        let children = Query {
            limit: 1,
            ..Query::all(Kind::Run, vec![Field::Parent.equals(id)])
        };
        if !self.page(children).await?.entities.is_empty() {
            return Ok(true);
        }
        let job = self
            .handle
            .record(&self.caller, &text, ReadOptions::default())
            .await?;
        let mut ended = job
            .attempts
            .iter()
            .rev()
            .filter_map(|attempt| Some((attempt.token.attempt, attempt.end.as_ref()?)));
        let Some((number, _)) = ended.next().filter(|(_, end)| !end.cause.is_move()) else {
            return Ok(false);
        };
        let options = LogOptions {
            attempt: Some(number),
            rank: Some(0),
            last_lines: Some(TRACEBACK_LINES),
            ..LogOptions::default()
        };
        let mut items = self.handle.logs(&self.caller, &text, options).await?;
        while let Some(Ok(item)) = items.next().await {
            match item {
                LogItem::Console { attempt, .. } if attempt != number => break,
                LogItem::Console { at, text, .. }
                    if text.contains(TRACEBACK)
                        && (finished_at.saturating_sub(EXIT_MS)..=finished_at).contains(&at) =>
                {
                    return Ok(false);
                }
                _ => {}
            }
        }
        Ok(true)
    }

    /// Notes what a job changes beside its own results, so that a verification can name it.
    pub(super) async fn note_edits(&self, id: Id, edits: &[Edit]) -> Result<(), ServiceError> {
        let Some(job) = self.job().filter(|job| *job != id) else {
            return Ok(());
        };
        let parts = vec![Part::Attributes(Entity::CREATED_BY.to_owned())];
        let Some(entity) = self.handle.entity(id, parts).await? else {
            return Ok(());
        };
        let is_result = |edit: &Edit| {
            matches!(
                edit,
                Edit::Set(Section::Parameter | Section::Tag, ..) | Edit::Notes(_)
            )
        };
        let is_own = entity.attribute(Entity::CREATED_BY) == job.to_string();
        match entity.kind {
            Kind::Run if edits.iter().any(is_result) => self.note_other_run(&entity).await,
            Kind::Model if !is_own => self.note_registry_change().await,
            Kind::RegisteredModel | Kind::ModelVersion => self.note_registry_change().await,
            _ => Ok(()),
        }
    }

    pub(super) async fn note_registry_change(&self) -> Result<(), ServiceError> {
        let name = [Entity::SUBMITTED, Entity::REGISTRY_CHANGES].concat();
        match self.job() {
            Some(job) => self.note_on(job, name).await,
            None => Ok(()),
        }
    }

    /// Notes that the job logs to this run, or to the run of this model, so that a verification can name it.
    pub(super) async fn note_other_run(&self, entity: &Entity) -> Result<(), ServiceError> {
        let run = if entity.kind == Kind::Model {
            entity.parent
        } else {
            Some(entity.id)
        };
        let is_other = |job: &Id| entity.parent != Some(*job) && entity.execution != Some(*job);
        let (Some(job), Some(run)) = (self.job().filter(is_other), run) else {
            return Ok(());
        };
        self.note_on(job, format!("{}{run}", Entity::LOGGED_TO))
            .await
    }

    /// Notes the first result that a client sent for a run and that could not be recorded.
    ///
    /// # Errors
    /// As for the other methods, except that an unknown run is none.
    pub async fn note_dropped(&self, run: &str, what: &str) -> Result<(), ServiceError> {
        let note = |run: &Entity| {
            let is_first = !run.attributes.contains_key(Entity::DROPPED);
            Ok::<_, ServiceError>(Vec::from_iter(
                is_first.then(|| Edit::attribute(Entity::DROPPED, what)),
            ))
        };
        let parts = vec![Part::Attributes(Entity::DROPPED.to_owned())];
        match Box::pin(self.update(Kind::Run, run, parts, note)).await {
            Err(error) if error.kind != ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Gives a job an empty attribute, unless it has it.
    pub(super) async fn note_on(&self, job: Id, name: String) -> Result<(), ServiceError> {
        let note = |own: &Entity| {
            Ok::<_, ServiceError>(Vec::from_iter(
                (!own.attributes.contains_key(&name)).then(|| Edit::attribute(&name, "")),
            ))
        };
        let parts = vec![Part::Attributes(name.clone())];
        Box::pin(self.update(Kind::Run, &job.to_string(), parts, note))
            .await
            .map(drop)
    }

    /// Notes in `edits` that the job has ended its own run.
    pub(super) fn note_finish(&self, id: Id, edits: &mut Vec<Edit>) {
        let status = edits.iter().find_map(|edit| match edit {
            Edit::Status(status) if self.job() == Some(id) => Some(*status),
            _ => None,
        });
        match status {
            Some(Status::Finished) => {
                edits.push(Edit::attribute(BOUND_FINISHED, now().0.to_string()))
            }
            Some(Status::Failed | Status::Stopped) => edits.push(Edit::attribute(BOUND_FAILED, "")),
            _ => {}
        }
    }
}

/// A task of a ClearML queue always follows its job, because its launcher ends the job by the task's status.
fn can_keep_status(data_level: u32, run: &Entity) -> bool {
    data_level >= 9 && run.execution == Some(run.id) && run.attribute(Entity::QUEUE).is_empty()
}

/// A live job's own run keeps a failure that its client reports, also if the job then succeeds. Any other status undoes that.
pub(super) fn own_status_edit(data_level: u32, run: &Entity, edits: &[Edit]) -> Option<Edit> {
    let status = edits.iter().rev().find_map(|edit| match edit {
        Edit::Status(status) if can_keep_status(data_level, run) => Some(*status),
        _ => None,
    })?;
    let is_kept = run.attributes.contains_key(Entity::OWN_STATUS);
    match status {
        Status::Failed | Status::Stopped => Some(Edit::attribute(Entity::OWN_STATUS, "")),
        _ => (is_kept && status != run.status)
            .then(|| Edit::unset(Section::Attribute, Entity::OWN_STATUS)),
    }
}

fn requested_name(edits: &[Edit]) -> Option<&str> {
    edits.iter().rev().find_map(|edit| match edit {
        Edit::Name(name) => Some(name.as_str()),
        _ => None,
    })
}

/// Whether a later attempt starts a run like the job's own.
fn is_same_run(own: &Entity, edits: &[Edit]) -> bool {
    let project = edits.iter().find_map(|edit| match edit {
        Edit::Project(project) => *project,
        _ => None,
    });
    let requested = requested_name(edits);
    let has_same_name = match own.attributes.get(BOUND_NAME) {
        Some(name) => name == requested.unwrap_or_default(),
        None => requested.is_none_or(|name| name == own.name), // Release 0.2 did not note it.
    };
    has_same_name && project.is_none_or(|project| Some(project) == own.project)
}
