//! Switches a cluster to newer formats.

use ledger::{Action, messages};
use serde::{Deserialize, Serialize};
use types::NodeFacts;
use types::codec::Requires;

use crate::event::Event;
use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};

/// Raises the data level if every member supports it. There is one variant per level, so that a build cannot even
/// decode a raise that it does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RaiseLevel {
    /// To level 8.
    To8(Requires<8>),
    /// To level 9.
    To9(Requires<9>),
}

impl RaiseLevel {
    /// To the highest level of this build.
    pub const LATEST: Self = Self::To9(Requires);

    /// The level that it raises to.
    #[must_use]
    pub const fn level(self) -> u32 {
        match self {
            Self::To8(_) => 8,
            Self::To9(_) => 9,
        }
    }

    pub(crate) fn apply(self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let (from, to) = (state.data_level(), self.level());
        if to <= from {
            return Outcome::Done;
        }
        if let Some(refused) = state
            .nodes()
            .find_map(|node| refuse_outdated(&node.facts, to))
        {
            return refused;
        }
        state.level.raise(to);
        state.reorder_waiting();
        // A new cluster sets its level before it is founded; that is not an upgrade.
        if state.cluster.is_some() {
            state.members_version = context.index.0;
            state.record(
                context,
                Action::DataLevelRaised,
                None,
                messages::level_raised(&from, &to),
            );
            context.events.push(Event::MembersChanged);
        }
        Outcome::Done
    }
}

/// Refuses a node that cannot read data of `level`.
pub(super) fn refuse_outdated(facts: &NodeFacts, level: u32) -> Option<Outcome> {
    (facts.data_level() < level).then(|| {
        let message = messages::node_outdated(&facts.name, &facts.release(), &level);
        Outcome::refused(RefusalCode::NotAllowed, message)
    })
}

impl ClusterState {
    /// The data level that the cluster uses. Every change to what a command does must be conditional on it.
    #[must_use]
    pub const fn data_level(&self) -> u32 {
        self.level.get()
    }
}
