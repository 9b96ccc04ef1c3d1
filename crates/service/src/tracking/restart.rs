//! Sets aside what earlier attempts attached to a job's own run, when a later attempt starts that run over.
//!
//! On a client's own server each attempt would be a new run. Here they share one, so a tag or a child run of a failed attempt would
//! pass for a result of the last one.

use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Entity, Id, Kind, Part, Section};
use state_machine::{Experiment, Target};

use crate::error::ServiceError;
use crate::rpc::call::ReadOptions;
use crate::tracking::client::Tracker;

/// MLflow's clients find a run's children by this tag.
const PARENT_TAG: &str = "mlflow.parentRunId";

impl Tracker {
    /// Whether the caller is a later attempt of the job `id` that has restored no checkpoint.
    ///
    /// # Errors
    /// As for the other methods.
    pub async fn starts_over(&self, id: Id) -> Result<bool, ServiceError> {
        if !self.repeats(id) {
            return Ok(false);
        }
        let (text, read) = (id.to_string(), ReadOptions::default());
        let job = self.handle.record(&self.caller, &text, read).await?;
        Ok((job.attempts.last()).is_some_and(|last| last.restored.is_none()))
    }

    /// Marks the runs, models and model versions that the earlier attempts of `job` created.
    pub(super) async fn discard_earlier(&self, job: &Experiment) -> Result<(), ServiceError> {
        let created = Field::Attribute(Entity::CREATED_BY.to_owned()).equals(job.id);
        for kind in [Kind::Run, Kind::Model, Kind::ModelVersion] {
            let query = Query::all(kind, vec![created.clone()]).with(vec![Part::Tags]);
            for entity in self.search(query).await?.entities {
                let edits = discard(job, &entity);
                if !edits.is_empty() {
                    self.change_tags(entity.id, edits).await?;
                }
            }
        }
        Ok(())
    }

    /// Removes that mark from a run to which a later attempt of its job reports.
    pub(super) async fn reclaim(&self, id: Id) -> Result<(), ServiceError> {
        let Some(job) = self.job().filter(|job| *job != id && self.repeats(*job)) else {
            return Ok(());
        };
        let parts = vec![Part::Tags, Part::Attributes(Entity::CREATED_BY.to_owned())];
        let Some(run) = self.handle.entity(id, parts).await?.filter(|run| {
            run.kind == Kind::Run
                && run.tags.contains_key(Entity::DISCARDED_ATTEMPT)
                && run.attribute(Entity::CREATED_BY) == job.to_string()
        }) else {
            return Ok(());
        };
        let mut edits = vec![Edit::unset(Section::Tag, Entity::DISCARDED_ATTEMPT)];
        edits.extend(rename_tag(&run, &earlier(PARENT_TAG), PARENT_TAG));
        self.change_tags(id, edits).await
    }

    /// Unlike `edit`, it does not count as something that the job has logged to that run.
    async fn change_tags(&self, id: Id, edits: Vec<Edit>) -> Result<(), ServiceError> {
        let change = self
            .handle
            .change(&self.caller, Target::Any(id), edits, None);
        Box::pin(change).await.map(drop)
    }

    /// Notes in `edits` which tags the job gives to its own run. Those that people give it outlast a restart.
    pub(super) fn note_tags(&self, id: Id, edits: &mut Vec<Edit>) {
        let mut notes = Vec::new();
        for edit in edits.iter().filter(|_| self.job() == Some(id)) {
            if let Edit::Set(Section::Tag, name, Some(_)) = edit
                && !name.starts_with(Entity::EARLIER)
            {
                notes.push(Edit::attribute(format!("{}{name}", Entity::JOB_TAG), ""));
                notes.extend((self.repeats(id)).then(|| Edit::unset(Section::Tag, earlier(name))));
            }
        }
        // The prefix may make a name too long.
        edits.extend(notes.into_iter().filter(|note| note.check().is_ok()));
    }
}

/// Renames the tags that the job gave to its own run to `earlier/NAME`.
pub(super) fn set_tags_aside(own: &Entity) -> Vec<Edit> {
    let mut edits = Vec::new();
    for (name, _) in own.attributes_under(Entity::JOB_TAG) {
        edits.extend(rename_tag(own, name, &earlier(name)));
        edits.push(Edit::unset(
            Section::Attribute,
            format!("{}{name}", Entity::JOB_TAG),
        ));
    }
    edits
}

fn discard(job: &Experiment, entity: &Entity) -> Vec<Edit> {
    let mut attempts = job.attempts.iter().rev();
    let creator = attempts.find(|attempt| attempt.placed_at <= entity.created);
    // A task that the job enqueued has a life of its own.
    let is_unmarked =
        entity.execution.is_none() && !entity.tags.contains_key(Entity::DISCARDED_ATTEMPT);
    let Some(creator) = creator.filter(|attempt| is_unmarked && attempt.end.is_some()) else {
        return Vec::new();
    };
    let number = creator.token.attempt.to_string();
    let mut edits = vec![Edit::tag(Entity::DISCARDED_ATTEMPT, number)];
    if entity.parent == Some(job.id) {
        edits.extend(rename_tag(entity, PARENT_TAG, &earlier(PARENT_TAG)));
    }
    edits
}

fn earlier(name: &str) -> String {
    format!("{}{name}", Entity::EARLIER)
}

fn rename_tag(entity: &Entity, from: &str, to: &str) -> Vec<Edit> {
    entity.tags.get(from).map_or_else(Vec::new, |value| {
        vec![Edit::unset(Section::Tag, from), Edit::tag(to, value)]
    })
}
