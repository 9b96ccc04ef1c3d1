//! A node has a checkpoint of an attempt, on its copies.

use ledger::messages;
use serde::{Deserialize, Serialize};
use types::{AttemptToken, Checkpoint, NodeId};

use crate::commands::{current, stale};
use crate::event::Event;
use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};

/// So many are kept, the newest: the one before, should the last be of no use.
const KEPT: usize = 2;

/// Keeps a checkpoint for later attempts. Of a gang only that of its first rank: others have the same, or a part of it on
/// shared storage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordCheckpoint {
    /// Fencing token.
    pub token: AttemptToken,
    /// Sender, known by its connection.
    pub node: NodeId,
    /// What.
    pub checkpoint: Checkpoint,
}

impl RecordCheckpoint {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let Some(mut experiment) = current(state, &self.token) else {
            return stale(&self.token);
        };
        let attempt = experiment.current_attempt();
        let on = attempt.and_then(|attempt| attempt.rank_on(&self.node));
        if on != Some(0) {
            let message = messages::first_rank_not_on_node(&self.token, &self.node);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        let known = experiment.checkpoints.last();
        if known.is_some_and(|known| known.tree == self.checkpoint.tree) {
            return Outcome::Done; // Told again.
        }
        experiment.checkpoints.push(Checkpoint {
            attempt: self.token.attempt,
            at: self.checkpoint.at.min(context.now),
            ..self.checkpoint.clone()
        });
        let over = experiment.checkpoints.len().saturating_sub(KEPT);
        experiment.checkpoints.drain(..over);
        state.put(experiment);
        context.events.push(Event::AttemptChanged(self.token));
        Outcome::Done
    }
}
