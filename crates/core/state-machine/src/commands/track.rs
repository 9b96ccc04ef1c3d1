//! Creates and edits tracked entities, and schedules a tracked run.

use std::collections::BTreeSet;

use ::tracking::{Edit, Entity, Id, Kind, Section};
use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::ExperimentSpec;
use types::codec::{Requires, Since};

use crate::commands::submit_experiment::{free_id, queue, refusal};
use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};
use crate::tracking::{Head, TRACKING_LEVEL};

/// The entity that a change is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// A new entity of this kind.
    New(Kind),
    /// This entity, whatever its revision.
    Any(Id),
    /// This entity, if it still has this revision.
    Revision(Id, u32),
}

/// Changes an entity. The leader has checked ownership, which only the search index knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Track {
    /// The data level.
    pub level: Requires<TRACKING_LEVEL>,
    /// The entity.
    pub target: Target,
    /// What changes.
    pub edits: Vec<Edit>,
    /// Whether the audit log gets an entry.
    pub audited: bool,
    /// Schedules the run with this spec.
    pub submit: Option<ExperimentSpec>,
    /// What the audit entry says instead of the names of the changed fields.
    pub detail: Since<9, String>,
}

impl Track {
    /// Whether it does nothing but end a run or remove its files.
    #[must_use]
    pub fn only_ends_or_removes(&self) -> bool {
        self.submit.is_none()
            && self.edits.iter().all(|edit| {
                matches!(edit, Edit::File(_, None) | Edit::Ended(Some(_)))
                    || matches!(edit, Edit::Status(status) if status.is_final())
            })
    }

    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let (id, head) = match self.check(state, context) {
            Ok(found) => found,
            Err(refused) => return refused,
        };
        let creates = matches!(self.target, Target::New(_)).then_some(head.kind);
        let mut edits = self.edits.clone();
        if head.revision == 0 && creates.is_none() {
            // The first change of a scheduled experiment.
            edits.insert(0, Edit::Execution(Some(id)));
        }
        state.tracking.heads.insert(id, head);
        if self.audited {
            let (action, detail) = self.audit_entry(head.kind, id);
            state.record(
                context,
                action,
                (head.kind == Kind::Run).then_some(id),
                detail,
            );
        }
        if let Some(spec) = &self.submit {
            let execution = if state.is_experiment(id) {
                free_id(state, context, &mut 0)
            } else {
                id
            };
            queue(state, context, (execution, spec.clone()), None);
            edits.push(Edit::Execution(Some(execution)));
        }
        for edit in &edits {
            update_lookups(state, id, head.kind, edit);
        }
        state.append_change(context, id, creates, edits);
        Outcome::Submitted(id)
    }

    fn check(&self, state: &ClusterState, context: &Context<'_>) -> Result<(Id, Head), Outcome> {
        let (id, head) = match self.target {
            Target::New(kind) => (free_id(state, context, &mut 0), Head { kind, revision: 0 }),
            Target::Any(id) | Target::Revision(id, _) => {
                let unedited = state.is_experiment(id).then_some(Head {
                    kind: Kind::Run,
                    revision: 0,
                });
                let head = state.tracking.heads.get(&id).copied().or(unedited);
                let head = head.filter(|_| state.erasure(id).is_none());
                let unknown = || {
                    Outcome::refused(
                        RefusalCode::UnknownExperiment,
                        messages::unknown_entity(&id),
                    )
                };
                (id, head.ok_or_else(unknown)?)
            }
        };
        if matches!(self.target, Target::Revision(_, revision) if revision != head.revision) {
            return Err(Outcome::refused(
                RefusalCode::Stale,
                messages::entity_changed(&id),
            ));
        }
        for edit in &self.edits {
            if let Edit::Name(name) = edit
                && state
                    .tracking
                    .names
                    .get(&(head.kind, name.clone()))
                    .is_some_and(|other| *other != id)
            {
                let message = messages::entity_name_taken(&head.kind.noun(), name);
                return Err(Outcome::refused(RefusalCode::NameTaken, message));
            }
        }
        match self
            .submit
            .as_ref()
            .and_then(|spec| refusal(state, context, spec))
        {
            Some(refused) => Err(refused),
            None => Ok((id, head)),
        }
    }

    fn audit_entry(&self, kind: Kind, id: Id) -> (Action, Message) {
        if matches!(self.target, Target::New(_)) {
            let message = match self.detail.as_str() {
                "" => messages::entity_created(&kind.noun(), &id),
                detail => messages::entity_edited(&kind.noun(), &id, &detail),
            };
            return (Action::Created, message);
        }
        let subjects: BTreeSet<_> = self.edits.iter().filter_map(Edit::subject).collect();
        let subjects = match self.detail.as_str() {
            "" => Vec::from_iter(subjects).join(", "),
            detail => detail.to_owned(),
        };
        (
            Action::Changed,
            messages::entity_edited(&kind.noun(), &id, &subjects),
        )
    }
}

/// Keeps the unique names and the executions in step with an edit.
fn update_lookups(state: &mut ClusterState, id: Id, kind: Kind, edit: &Edit) {
    let tracking = &mut state.tracking;
    if kind.has_unique_names() && matches!(edit, Edit::Name(_) | Edit::Remove) {
        let old = tracking.names.iter().find(|(_, named)| **named == id);
        if let Some(old) = old.map(|(name, _)| name.clone()) {
            tracking.names.remove(&old);
        }
        if let Edit::Name(name) = edit {
            tracking.names.insert((kind, name.clone()), id);
        }
    }
    let followed = if let Edit::Execution(execution) = edit {
        Some(*execution)
    } else if let Edit::Set(Section::Attribute, name, value) = edit
        && name == Entity::OWN_STATUS
    {
        Some(value.is_none().then_some(id))
    } else {
        None
    };
    if let Some(execution) = followed {
        let old = tracking.executions.iter().find(|(_, run)| **run == id);
        if let Some(old) = old.map(|(execution, _)| *execution) {
            tracking.executions.remove(&old);
        }
        let is_live = |execution: &Id| {
            state
                .experiments
                .get(execution)
                .is_some_and(|one| one.is_live())
        };
        if let Some(execution) = execution.filter(is_live) {
            tracking.executions.insert(execution, id);
        }
    }
}
