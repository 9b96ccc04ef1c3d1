//! Another node keeps the second copy of a running attempt's records.

use ledger::messages;
use serde::{Deserialize, Serialize};
use types::{AttemptToken, NodeId};

use crate::commands::nodes::unknown;
use crate::commands::{current, stale};
use crate::event::Event;
use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};

/// Names the mirror of an attempt that has none, or whose mirror is away.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChooseMirror {
    /// Which attempt.
    pub token: AttemptToken,
    /// Who keeps the copy from now on.
    pub mirror: NodeId,
}

impl ChooseMirror {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let Some(mut experiment) = current(state, &self.token) else {
            return stale(&self.token);
        };
        if !state.nodes.contains_key(&self.mirror) {
            return unknown(&self.mirror);
        }
        let attempt = experiment
            .attempts
            .last_mut()
            .expect("current() found an attempt");
        if attempt.is_gang() || attempt.rank_on(&self.mirror).is_some() {
            let message = messages::invalid_mirror(&self.mirror, &self.token);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        attempt.mirror = Some(self.mirror.clone());
        state.put(experiment);
        context.events.push(Event::AttemptChanged(self.token));
        Outcome::Done
    }
}
