//! Somebody wants to go inside a running experiment: run a command there, sit at its terminal, reach its port.

use ledger::{Action, messages};
use serde::{Deserialize, Serialize};
use types::AttemptToken;

use crate::commands::{may_steer, unknown_experiment};
use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};

/// Written down before the first byte of the session: its node lets nobody in without this entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenSession {
    /// Inside which attempt.
    pub token: AttemptToken,
    /// Which rank of it.
    pub rank: u32,
    /// What for, for people.
    pub what: String,
}

impl OpenSession {
    /// Longest text of what for.
    pub const MAX_WHAT_BYTES: usize = 512;

    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let id = self.token.experiment;
        let Some(experiment) = state.experiments.get(&id) else {
            return unknown_experiment(id);
        };
        if !may_steer(context.author, experiment) {
            let message = messages::not_owner_to_exec(&id, &experiment.author);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        if self.what.len() > Self::MAX_WHAT_BYTES {
            let message = messages::session_purpose_too_long(&self.what.len());
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        let attempt = experiment.current_attempt();
        let attempt = attempt.filter(|attempt| attempt.token == self.token);
        let rank = attempt.and_then(|attempt| attempt.rank(self.rank));
        let Some(rank) = rank.filter(|rank| !rank.ended && rank.started_at.is_some()) else {
            let message = messages::rank_not_running(&self.rank, &id);
            return Outcome::refused(RefusalCode::Stale, message);
        };
        let node = &rank.placement.node;
        let name = state
            .node(node)
            .map_or(node.short(), |record| record.facts.name.as_str());
        let detail = messages::session_opened(&name, &self.what);
        state.record(context, Action::SessionOpened, Some(id), detail);
        Outcome::Done
    }
}
