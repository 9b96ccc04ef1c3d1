//! A person has what an experiment left deleted.

use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::{ExperimentId, Role};

use crate::commands::{may_steer, unknown_experiment};
use crate::outcome::{Outcome, RefusalCode};
use crate::queue::Word;
use crate::state::{ClusterState, Context};

/// Lets go of the outputs, artifacts and checkpoints of an ended experiment. Its record, code and log stay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PurgeOutputs {
    /// Which.
    pub experiment: ExperimentId,
    /// Why, for people; may be empty.
    pub reason: String,
}

impl PurgeOutputs {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let id = self.experiment;
        match state.experiments.get(&id) {
            Some(experiment) if !may_steer(context.author, experiment) => {
                let message = messages::not_owner_to_purge(&id, &experiment.author);
                return Outcome::refused(RefusalCode::NotAllowed, message);
            }
            Some(experiment) if experiment.is_live() => {
                let message = messages::not_ended(&id);
                return Outcome::refused(RefusalCode::Invalid, message);
            }
            Some(_) => {}
            // In an archive, where its owner cannot be read from here.
            None if context.author.role == Role::Admin => {}
            None => return unknown_experiment(id),
        }
        if state.purged.contains_key(&id) {
            return Outcome::Done; // Who asked first is kept.
        }
        let word = Word {
            by: context.author.to_string(),
            at: context.now,
            reason: self.reason.clone(),
        };
        state.purged.insert(id, word);
        state.record(
            context,
            Action::OutputsPurged,
            Some(id),
            Message::verbatim(&self.reason),
        );
        Outcome::Done
    }
}
