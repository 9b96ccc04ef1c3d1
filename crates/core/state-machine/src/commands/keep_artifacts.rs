//! A node has the artifacts and outputs of an attempt that still runs, on their copies.

use ledger::messages;
use serde::{Deserialize, Serialize};
use types::{AttemptToken, KeptOutputs, NodeId};

use crate::commands::{current, stale};
use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};

/// Keeps what a rank has so far, in place of what it had before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepArtifacts {
    /// Fencing token.
    pub token: AttemptToken,
    /// Sender, known by its connection.
    pub node: NodeId,
    /// What.
    pub kept: KeptOutputs,
}

impl KeepArtifacts {
    pub(crate) fn apply(&self, state: &mut ClusterState, _context: &mut Context<'_>) -> Outcome {
        let Some(mut experiment) = current(state, &self.token) else {
            return stale(&self.token);
        };
        let attempt = experiment
            .attempts
            .last_mut()
            .expect("current() found an attempt");
        let rank = attempt.rank_on(&self.node);
        let Some(rank) = rank.and_then(|number| attempt.rank_mut(number)) else {
            let message = messages::attempt_not_on_node(&self.token, &self.node);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        };
        rank.artifacts = Some(Box::new(self.kept.clone().cut()));
        state.put(experiment);
        Outcome::Done
    }
}
