//! The leader's review of a change: what muster recorded of a job stays as it is, a registered file is never replaced, and the audit
//! log gets the old and new values of whatever changes after a run's end.

mod describe;

use std::collections::BTreeMap;

use ::tracking::{Edit, Entity, File, Id, Kind, Part, Section, Status};
use state_machine::{Experiment, ExperimentPhase};

use self::describe::{describe, is_of_client};
pub(super) use self::describe::{joined, quoted};
use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::replica::index::experiment_in;
use crate::tracking::binding::own_status_edit;
use crate::tracking::leader::unknown_entity;
use crate::tracking::registry::ALIAS;

/// Where a job's own value for a submitted parameter goes.
const LOGGED: &str = "logged/";

/// An entity before a change.
pub(super) struct Before {
    pub(super) entity: Entity,
    execution: Option<std::sync::Arc<Experiment>>,
    /// The change is one of results, and the job that created the run has ended without ending the run.
    is_left_open: bool,
}

/// A change as it is committed.
pub(super) struct Reviewed {
    pub(super) edits: Vec<Edit>,
    pub(super) audited: bool,
    /// For the audit entry itself, which cannot be erased.
    pub(super) detail: String,
    /// The ended runs whose outputs it changes through their model, each with the edits that say so.
    pub(super) of_runs: Vec<(Id, Vec<Edit>)>,
}

impl Before {
    /// A run that muster executes is over when its job is, whatever a client says.
    fn is_over(&self) -> bool {
        let of_job = self.execution.as_ref().map(|job| !job.is_live());
        self.entity.kind == Kind::Run
            && of_job.unwrap_or(self.entity.status.is_final() || self.is_left_open)
    }

    /// Whether values that it already has belong to an earlier life of the run.
    fn has_history(&self) -> bool {
        self.is_over()
            || self.entity.attributes.contains_key(Entity::EDITED)
            || self
                .execution
                .as_ref()
                .is_some_and(|job| job.attempts.len() > 1)
    }
}

/// Notes that a later attempt changes a parameter, so that what earlier attempts measured is not shown as its result.
fn parameter_change(before: &Before, edits: &[Edit]) -> Option<Edit> {
    let attempt = before.execution.as_ref()?.current_attempt()?.token.attempt;
    let changes = |edit: &Edit| {
        matches!(edit, Edit::Set(Section::Parameter, name, Some(new))
            if before.entity.parameters.get(name).is_some_and(|old| old != new)
                // An argument is removed first.
                && !edits.contains(&Edit::unset(Section::Parameter, name)))
    };
    (attempt > 1 && edits.iter().any(changes))
        .then(|| Edit::attribute(Entity::PARAMETERS_CHANGED_IN, attempt.to_string()))
}

impl Handle {
    pub(super) async fn before(
        &self,
        id: Id,
        mut parts: Vec<Part>,
    ) -> Result<Before, ServiceError> {
        parts.extend(
            [
                Entity::CREATED_BY,
                Entity::EDITED,
                Entity::QUEUE,
                Entity::IMPORTED,
                Entity::OWN_STATUS,
            ]
            .map(|name| Part::Attributes(name.to_owned())),
        );
        let found = self.with_index(move |index, state| {
            let entity = index.entity(id, &parts)?;
            let execution = entity.as_ref().and_then(|entity| entity.execution);
            let execution = execution
                .map(|id| experiment_in(index, state, id))
                .transpose()?
                .flatten();
            Ok(entity.map(|entity| Before {
                entity,
                execution,
                is_left_open: false,
            }))
        });
        found
            .await?
            .ok_or_else(|| unknown_entity(Kind::Run, &id.to_string()))
    }

    pub(super) async fn review(
        &self,
        mut before: Before,
        mut edits: Vec<Edit>,
        is_submitted: bool,
    ) -> Result<Reviewed, ServiceError> {
        let (id, kind) = (before.entity.id, before.entity.kind);
        if let Some(job) = before.execution.as_ref().filter(|_| !is_submitted) {
            keep_record_of_job(&before.entity, job, &mut edits)?;
            edits.extend(
                own_status_edit(self.data_level(), &before.entity, &edits)
                    .filter(|_| job.is_live()),
            );
        }
        before.is_left_open = self.is_left_open(&before.entity)
            && edits
                .iter()
                .any(|edit| changes_result(&before.entity, edit));
        let has_files = edits.iter().any(|edit| matches!(edit, Edit::File(..)));
        let is_registry = matches!(kind, Kind::RegisteredModel | Kind::ModelVersion)
            || kind == Kind::Model && before.entity.status.is_final();
        let is_registry = is_registry || kind == Kind::Model && edits.iter().any(changes_model);
        let is_described =
            (is_registry || before.has_history()) && !edits.iter().all(Edit::is_bookkeeping);
        if is_described {
            before = self.with_old_values(&before, &edits, is_registry).await?;
        }
        if has_files {
            before.entity.files = self.replaced_files((id, kind), &edits).await?;
        }

        let mut reviewed = Reviewed {
            audited: is_audited(&before.entity, &edits),
            of_runs: self.runs_changed_through(&before, &edits).await?,
            edits,
            detail: String::new(),
        };
        // What a running process sets in its own model is its record.
        let is_logging =
            kind == Kind::Model && !before.entity.status.is_final() && reviewed.of_runs.is_empty();
        let changes: Vec<_> = (reviewed
            .edits
            .iter()
            .filter(|_| is_described && !is_logging))
        .filter_map(|edit| describe(&before, edit))
        .collect();
        if changes.is_empty() {
            return Ok(reviewed);
        }
        reviewed.audited = true;
        let note = parameter_change(&before, &reviewed.edits);
        reviewed.edits.extend(note);
        let text = joined(changes.iter().map(|(text, _)| text.clone()));
        if self.is_settled(&before) && changes.iter().any(|(_, is_result)| *is_result) {
            reviewed.edits.push(Edit::attribute(Entity::EDITED, ""));
        }
        let is_alias = |edit: &Edit| matches!(edit, Edit::Set(Section::Attribute, name, _) if name.starts_with(ALIAS));
        if self.data_level() >= 9
            && kind == Kind::RegisteredModel
            && reviewed.edits.iter().all(is_alias)
        {
            reviewed.detail = text;
        } else {
            reviewed.edits.push(Edit::attribute(Entity::REPLACED, text));
        }
        Ok(reviewed)
    }

    /// The entity again, with the parts that describe what the edits replace.
    async fn with_old_values(
        &self,
        before: &Before,
        edits: &[Edit],
        is_registry: bool,
    ) -> Result<Before, ServiceError> {
        let id = before.entity.id;
        let has_attribute = |edit: &Edit| matches!(edit, Edit::Set(Section::Attribute, name, _) if is_of_client(name));
        let changes_status = edits
            .iter()
            .any(|edit| matches!(edit, Edit::Status(_) | Edit::ClearEvents));
        let mut parts = if is_registry || changes_status || edits.iter().any(has_attribute) {
            Part::metadata()
        } else {
            vec![Part::Parameters, Part::Tags]
        };
        if changes_status {
            self.refresh_metrics(Some(vec![id])).await?;
            parts.push(Part::Metrics);
        }
        Ok(Before {
            is_left_open: before.is_left_open,
            ..self.before(id, parts).await?
        })
    }

    /// Whether a change of a run's results is an edit. A job may add to the runs that it has started for as long as it runs.
    fn is_settled(&self, run: &Before) -> bool {
        let state = self.inner.consensus.state();
        let parent = run.entity.parent.filter(|_| run.execution.is_none());
        let job = parent.and_then(|id| state.experiment(id));
        run.is_over() && !job.is_some_and(|job| job.is_live())
    }

    /// Whether the job that created a run has ended, and has neither ended the run nor put it into a queue.
    pub(super) fn is_left_open(&self, run: &Entity) -> bool {
        let state = self.inner.consensus.state();
        let has_ended = |job| state.experiment(job).is_none_or(|job| !job.is_live());
        run.kind == Kind::Run
            && !run.status.is_final()
            && run.execution.is_none()
            && run.attribute(Entity::QUEUE).is_empty()
            && run
                .attribute(Entity::CREATED_BY)
                .parse()
                .is_ok_and(has_ended)
    }

    /// `run`, if it exists and a change of its results is an edit.
    pub(super) async fn settled_run(&self, run: Option<Id>) -> Result<Option<Id>, ServiceError> {
        let Some(id) = run else {
            return Ok(None);
        };
        match self.before(id, Vec::new()).await {
            Ok(before) => {
                Ok(run.filter(|_| self.is_settled(&before) || self.is_left_open(&before.entity)))
            }
            Err(error) if error.kind == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The files and settings of a model are among the results of its run.
    async fn runs_changed_through(
        &self,
        model: &Before,
        edits: &[Edit],
    ) -> Result<Vec<(Id, Vec<Edit>)>, ServiceError> {
        let Entity {
            id, kind, parent, ..
        } = &model.entity;
        let is_being_imported = model.entity.is_being_imported()
            || edits.iter().any(|edit| matches!(edit, Edit::Set(Section::Attribute, name, _) if name == Entity::SOURCE_REVISION));
        let mut changes = BTreeMap::<Id, Vec<String>>::new();
        for edit in edits
            .iter()
            .filter(|_| *kind == Kind::Model && !is_being_imported)
        {
            let (runs, text) = match edit {
                edit if matches!(edit, Edit::File(..)) || changes_model(edit) => {
                    ([*parent, None], describe(model, edit).map(|(text, _)| text))
                }
                Edit::Archived(true) if !model.entity.archived => {
                    ([*parent, None], Some("deleted".to_owned()))
                }
                Edit::Status(Status::Failed) if model.entity.status == Status::Finished => {
                    ([*parent, None], Some("marked as failed".to_owned()))
                }
                Edit::Parent(new) if new != parent => {
                    ([*parent, *new], Some("moved to another run".to_owned()))
                }
                _ => continue,
            };
            for (run, text) in runs.into_iter().filter_map(|run| run.zip(text.as_ref())) {
                changes
                    .entry(run)
                    .or_default()
                    .push(format!("model {id}: {text}"));
            }
        }

        let mut marked = Vec::new();
        for (run, texts) in changes {
            if self.settled_run(Some(run)).await?.is_some() {
                let text = Edit::attribute(Entity::REPLACED, joined(texts.into_iter()));
                marked.push((run, vec![text, Edit::attribute(Entity::EDITED, "")]));
            }
        }
        Ok(marked)
    }

    /// The files that `edits` replace or remove; an error if that, or a new file, would change a model version.
    async fn replaced_files(
        &self,
        (id, kind): (Id, Kind),
        edits: &[Edit],
    ) -> Result<BTreeMap<String, File>, ServiceError> {
        let mut files = BTreeMap::new();
        let versions = self.versions_here(id).await?;
        for edit in edits {
            let Edit::File(path, new) = edit else {
                continue;
            };
            let parts = [Part::Files(path.clone())];
            let entity = self
                .with_index(move |index, _| index.entity(id, &parts))
                .await?;
            let old = entity.and_then(|mut entity| entity.files.remove(path));
            if old.is_none() && new.is_some() && matches!(kind, Kind::Run | Kind::Model) {
                self.refuse_conflicting_path(id, path).await?;
            }
            let refusal = match old {
                _ if old == *new => None,
                Some(_) => (versions.naming(path)).map(|version| {
                    format!("{path} belongs to {version}, so it cannot be replaced or removed")
                }),
                None => (versions.gaining(kind, path))
                    .map(|version| format!("{path} would change {version}, so it cannot be added")),
            };
            if let Some(message) = refusal {
                let error = ServiceError::new(ErrorKind::Forbidden, "registered", message);
                return Err(
                    error.hint("upload it to another directory, or delete that version first")
                );
            }
            files.extend(old.map(|old| (path.clone(), old)));
        }
        Ok(files)
    }

    /// One path cannot be a file and a directory: listings and downloads would lose one of them.
    async fn refuse_conflicting_path(&self, id: Id, path: &str) -> Result<(), ServiceError> {
        let new = path.to_owned();
        let found = self.with_index(move |index, _| index.conflicting_file(id, &new));
        match found.await? {
            None => Ok(()),
            Some(other) => Err(invalid(&format!(
                "cannot add {path} beside the file {other}: a path is either a file or a directory"
            ))),
        }
    }
}

/// A draft may be a template, whose settings and status are there to be changed.
fn changes_result(run: &Entity, edit: &Edit) -> bool {
    match edit {
        Edit::File(..) | Edit::ClearEvents => true,
        Edit::Set(Section::Parameter, ..) | Edit::Parent(_) => run.status != Status::Draft,
        Edit::Status(status) => status.is_final() && run.status != Status::Draft,
        _ => false,
    }
}

/// Whether it changes where a model's weights are, what they mean, or how they scored.
fn changes_model(edit: &Edit) -> bool {
    const PREFIXES: [&str; 4] = [
        "clearml/metadata/",
        "clearml/fields/uri",
        "clearml/fields/design",
        "clearml/fields/labels",
    ];
    match edit {
        Edit::Set(Section::Attribute, name, _) => {
            PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        }
        Edit::Set(section, ..) => *section == Section::Parameter,
        _ => false,
    }
}

/// Keeps the submitted parameters and the exit of a job.
fn keep_record_of_job(
    run: &Entity,
    job: &Experiment,
    edits: &mut Vec<Edit>,
) -> Result<(), ServiceError> {
    let refused = |what: String| {
        let error = ServiceError::new(
            ErrorKind::Forbidden,
            "recorded",
            format!("{what} of the job {} cannot change", job.id),
        );
        Err(error.hint(format!("`muster clone {}` runs it again", job.id)))
    };
    let detaches = edits.iter().any(|edit| matches!(edit, Edit::Execution(_)));
    // A task of a ClearML queue is reset before it is enqueued again.
    if detaches && run.attribute(Entity::QUEUE).is_empty() {
        return refused("the record".to_owned());
    }
    let ended_at = match &job.phase {
        ExperimentPhase::Ended { at, .. } => (!detaches).then_some(*at),
        ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
    };
    let follows_job = !run.attributes.contains_key(Entity::OWN_STATUS);
    for edit in edits {
        match edit {
            Edit::Set(Section::Parameter, name, value) => {
                let submitted = job.spec.parameters.iter().find(|(known, _)| known == name);
                if submitted.is_some_and(|(_, submitted)| Some(submitted) != value.as_ref()) {
                    if ended_at.is_some() || value.is_none() {
                        return refused(format!("the submitted parameter {name}"));
                    }
                    name.insert_str(0, LOGGED);
                }
            }
            // A client may reopen the run to add to it. It then ends as the job did.
            Edit::Status(status)
                if follows_job && ended_at.is_some() && *status != Status::Running =>
            {
                *status = job.status()
            }
            Edit::Ended(Some(at)) if follows_job => *at = ended_at.unwrap_or(*at),
            _ => {}
        }
    }
    Ok(())
}

/// What a running process logs is the record itself; the audit log gets changes of status and every later edit.
fn is_audited(entity: &Entity, edits: &[Edit]) -> bool {
    let is_logging = |edit: &Edit| match edit {
        Edit::Status(status) => *status == entity.status,
        Edit::Set(Section::Attribute, name, _) if name == Entity::REPLACED => false,
        Edit::Set(Section::Attribute, ..)
            if entity.status == Status::Draft && entity.kind == Kind::Run =>
        {
            true
        }
        Edit::Set(..) | Edit::File(..) => entity.status == Status::Running,
        other => other.subject().is_none(),
    };
    entity.kind != Kind::Worker && !edits.iter().all(is_logging)
}
