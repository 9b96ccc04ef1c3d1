//! The leader's review of a change: what muster recorded of a job stays as it is, a registered file is never replaced, and the audit
//! log gets the old and new values of whatever changes after a run's end.

use ::tracking::{Edit, Entity, File, Id, Kind, Part, Section, Status};
use state_machine::{Experiment, ExperimentPhase};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::replica::index::experiment_in;
use crate::tracking::leader::unknown_entity;
use crate::tracking::registry::ALIAS;

/// Where a job's own value for a submitted parameter goes.
const LOGGED: &str = "logged/";
/// Characters of one value, and bytes of all, in an audit entry.
const MAX_VALUE_CHARACTERS: usize = 200;
const MAX_DESCRIPTION_BYTES: usize = 16 << 10;

/// Prefixes of the attributes of a run that say what it ran or produced.
const RECORDED: [&str; 5] = [
    Entity::SCRIPT,
    "clearml/configuration/",
    "clearml/artifacts/",
    "clearml/fields/container",
    "clearml/fields/models",
];

fn is_recorded(attribute: &str) -> bool {
    RECORDED.iter().any(|prefix| attribute.starts_with(prefix))
}

/// An entity before a change.
pub(super) struct Before {
    pub(super) entity: Entity,
    execution: Option<std::sync::Arc<Experiment>>,
}

/// A change as it is committed.
pub(super) struct Reviewed {
    pub(super) edits: Vec<Edit>,
    pub(super) audited: bool,
    /// For the audit entry itself, which cannot be erased.
    pub(super) detail: String,
}

impl Before {
    /// A run that muster executes is over when its job is, whatever a client says.
    fn is_over(&self) -> bool {
        let of_job = self.execution.as_ref().map(|job| !job.is_live());
        self.entity.kind == Kind::Run && of_job.unwrap_or(self.entity.status.is_final())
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

impl Handle {
    pub(super) async fn before(
        &self,
        id: Id,
        mut parts: Vec<Part>,
    ) -> Result<Before, ServiceError> {
        parts.extend([Entity::EDITED, Entity::QUEUE].map(|name| Part::Attributes(name.to_owned())));
        let found = self.with_index(move |index, state| {
            let entity = index.entity(id, &parts)?;
            let execution = entity.as_ref().and_then(|entity| entity.execution);
            let execution = execution
                .map(|id| experiment_in(index, state, id))
                .transpose()?
                .flatten();
            Ok(entity.map(|entity| Before { entity, execution }))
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
        }
        let has_files = edits.iter().any(|edit| matches!(edit, Edit::File(..)));
        let is_registry = matches!(kind, Kind::RegisteredModel | Kind::ModelVersion)
            || kind == Kind::Model && has_files && before.entity.status.is_final();
        let is_described =
            (is_registry || before.has_history()) && !edits.iter().all(Edit::is_bookkeeping);
        if is_described {
            let has_recorded = |edit: &Edit| matches!(edit, Edit::Set(Section::Attribute, name, _) if is_recorded(name));
            let mut parts = if is_registry || edits.iter().any(has_recorded) {
                Part::metadata()
            } else {
                vec![Part::Parameters, Part::Tags]
            };
            if edits
                .iter()
                .any(|edit| matches!(edit, Edit::Status(_) | Edit::ClearEvents))
            {
                self.refresh_metrics(Some(vec![id])).await?;
                parts.push(Part::Metrics);
            }
            before = self.before(id, parts).await?;
        }
        if has_files {
            before.entity.files = self.replaced_files(id, &edits).await?;
        }

        let mut reviewed = Reviewed {
            audited: is_audited(&before.entity, &edits),
            edits,
            detail: String::new(),
        };
        let changes: Vec<_> = (reviewed.edits.iter().filter(|_| is_described))
            .filter_map(|edit| describe(&before, edit))
            .collect();
        if changes.is_empty() {
            return Ok(reviewed);
        }
        reviewed.audited = true;
        let text = joined(changes.iter().map(|(text, _)| text.clone()));
        // A job may add to the runs that it has started for as long as it runs.
        let state = self.inner.consensus.state();
        let parent = before.entity.parent.filter(|_| before.execution.is_none());
        let is_of_live_job = parent
            .and_then(|id| state.experiment(id))
            .is_some_and(|job| job.is_live());
        if before.is_over() && !is_of_live_job && changes.iter().any(|(_, is_result)| *is_result) {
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

    /// The files that `edits` replace or remove; an error if a model version names one.
    async fn replaced_files(
        &self,
        id: Id,
        edits: &[Edit],
    ) -> Result<std::collections::BTreeMap<String, File>, ServiceError> {
        let mut files = std::collections::BTreeMap::new();
        for edit in edits {
            let Edit::File(path, new) = edit else {
                continue;
            };
            let parts = [Part::Files(path.clone())];
            let entity = self
                .with_index(move |index, _| index.entity(id, &parts))
                .await?;
            let Some(old) = entity.and_then(|mut entity| entity.files.remove(path)) else {
                continue;
            };
            if Some(old) != *new
                && let Some(version) = self.versions_here(id).await?.naming(path)
            {
                let message =
                    format!("{path} belongs to {version}, so it cannot be replaced or removed");
                let error = ServiceError::new(ErrorKind::Forbidden, "registered", message);
                return Err(
                    error.hint("upload it under another name, or delete that version first")
                );
            }
            files.insert(path.clone(), old);
        }
        Ok(files)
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
        ExperimentPhase::Ended { at, .. } => Some(*at).filter(|_| !detaches),
        ExperimentPhase::Queued { .. } | ExperimentPhase::Active => None,
    };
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
            Edit::Status(status) if ended_at.is_some() && *status != Status::Running => {
                *status = job.status()
            }
            Edit::Ended(Some(at)) => *at = ended_at.unwrap_or(*at),
            _ => {}
        }
    }
    Ok(())
}

fn quoted(value: Option<&String>) -> String {
    match value {
        Some(value) if value.chars().count() > MAX_VALUE_CHARACTERS => {
            format!(
                "{:?}… ({} bytes)",
                value.chars().take(MAX_VALUE_CHARACTERS).collect::<String>(),
                value.len()
            )
        }
        Some(value) => format!("{value:?}"),
        None => "none".to_owned(),
    }
}

/// Joins the parts of a description, and counts those that do not fit.
pub(super) fn joined(parts: impl Iterator<Item = String>) -> String {
    let (mut text, mut more) = (String::new(), 0);
    for part in parts {
        match text.len() {
            0 => text = part,
            1..MAX_DESCRIPTION_BYTES => text.extend(["; ", &part]),
            _ => more += 1,
        }
    }
    if more > 0 {
        format!("{text}; and {more} more")
    } else {
        text
    }
}

fn last_values(run: &Entity) -> String {
    joined(run.metrics.iter().map(|(name, summary)| {
        format!(
            "{name} = {} ({} to {})",
            summary.last.value(),
            summary.min(),
            summary.max()
        )
    }))
}

fn attribute_title(entity: &Entity, name: &str) -> String {
    match name.strip_prefix(ALIAS) {
        Some(alias) => format!("version of {}@{alias}", entity.name),
        None => format!("{name} of {}", entity.name),
    }
}

/// What an edit changes, and whether that is a result of the run.
fn describe(before: &Before, edit: &Edit) -> Option<(String, bool)> {
    let entity = &before.entity;
    let is_settled = before.is_over() || entity.kind != Kind::Run;
    let has_ended_before = is_settled || entity.attributes.contains_key(Entity::EDITED);
    // While a run goes on, new values are its record, and only replacements are changes.
    let change = |what: String, old: Option<&String>, new: Option<&String>| {
        (old != new && (is_settled || old.is_some()))
            .then(|| format!("{what}: {} -> {}", quoted(old), quoted(new)))
    };
    let (text, is_result) = match edit {
        Edit::Set(Section::Parameter, name, new) => (
            change(
                format!("parameter {name}"),
                entity.parameters.get(name),
                new.as_ref(),
            )?,
            true,
        ),
        Edit::File(path, new) => {
            let [old, new] = [entity.files.get(path), new.as_ref()]
                .map(|file| file.map(|file| file.hash.to_string()));
            (
                change(format!("file {path}"), old.as_ref(), new.as_ref())?,
                true,
            )
        }
        Edit::Status(new)
            if *new != entity.status
                && entity.status != Status::Queued
                && (is_settled || new.is_final()) =>
        {
            let (old, new, values) = (entity.status.word(), new.word(), last_values(entity));
            let text = format!("status: {old} -> {new}, with the last values [{values}]");
            (text, true)
        }
        Edit::Ended(Some(new)) if before.is_over() => {
            let [old, new] = [entity.ended, Some(*new)].map(|at| at.map(|at| at.0.to_string()));
            (
                change("end time".to_owned(), old.as_ref(), new.as_ref())?,
                false,
            )
        }
        Edit::ClearEvents => (format!("cleared [{}]", last_values(entity)), true),
        Edit::Set(Section::Tag, name, new) if has_ended_before => (
            change(format!("tag {name}"), entity.tags.get(name), new.as_ref())?,
            false,
        ),
        Edit::Name(new) if has_ended_before => (
            change("name".to_owned(), Some(&entity.name), Some(new))?,
            false,
        ),
        Edit::Notes(new) if has_ended_before => (
            change("notes".to_owned(), Some(&entity.notes), Some(new))?,
            false,
        ),
        Edit::Set(Section::Attribute, name, new)
            if entity.kind != Kind::Run || has_ended_before && is_recorded(name) =>
        {
            let what = attribute_title(entity, name);
            (
                change(what, entity.attributes.get(name), new.as_ref())?,
                entity.kind == Kind::Run,
            )
        }
        _ => return None,
    };
    Some((text, is_result))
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
