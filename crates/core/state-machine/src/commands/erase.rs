//! Erases an experiment from the state, and tracks which nodes have erased it from their disks.

use ::tracking::Id;
use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::codec::Requires;
use types::{BlobHash, NodeId};

use crate::outcome::{Outcome, RefusalCode};
use crate::queue::Word;
use crate::state::{ClusterState, Context};
use crate::tracking::{Erasure, TRACKING_LEVEL};

/// Removes an experiment from the hot state and leaves a tombstone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erase {
    /// The data level.
    pub level: Requires<TRACKING_LEVEL>,
    /// The experiment.
    pub experiment: Id,
    /// Its further executions and its models.
    pub related: Vec<Id>,
    /// See [`Erasure::manifest`].
    pub manifest: BlobHash,
    /// See [`Erasure::shared`].
    pub shared: u64,
    /// Why, for the audit log.
    pub reason: String,
}

impl Erase {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        if state.erasure(self.experiment).is_some() {
            return Outcome::Done;
        }
        let ids: Vec<_> = [self.experiment]
            .into_iter()
            .chain(self.related.iter().copied())
            .collect();
        if let Some(why) = obstacle(state, &ids) {
            return Outcome::refused(RefusalCode::Invalid, why);
        }
        let forgotten: Vec<_> = ids.iter().filter_map(|id| state.forget(*id)).collect();
        state.forget_groups(&forgotten);
        state.ended = state
            .ended
            .iter()
            .copied()
            .filter(|id| !ids.contains(id))
            .collect();
        let tracking = &mut state.tracking;
        tracking.journal = tracking
            .journal
            .iter()
            .filter(|change| !ids.contains(&change.id))
            .cloned()
            .collect();
        for id in &ids {
            tracking.heads.remove(id);
            tracking.erased.insert(*id, self.experiment);
        }
        let erasure = Erasure {
            word: Word {
                by: context.author.to_string(),
                at: context.now,
                reason: self.reason.clone(),
            },
            index: context.index,
            ids,
            manifest: self.manifest,
            shared: self.shared,
            pending: state.nodes.keys().cloned().collect(),
        };
        tracking.erasures.insert(self.experiment, erasure);
        state.record(
            context,
            Action::ExperimentErased,
            Some(self.experiment),
            Message::verbatim(&self.reason),
        );
        Outcome::Done
    }
}

fn obstacle(state: &ClusterState, ids: &[Id]) -> Option<Message> {
    state
        .experiments()
        .filter(|one| one.is_live())
        .find_map(|live| {
            if ids.contains(&live.id) {
                return Some(messages::not_ended(&live.id));
            }
            let needed = live.spec.prerequisites().find(|id| ids.contains(id))?;
            Some(messages::erasing_prerequisite(&needed, &live.id))
        })
}

/// A node has erased an experiment from its disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfirmErasure {
    /// The data level.
    pub level: Requires<TRACKING_LEVEL>,
    /// The experiment.
    pub experiment: Id,
    /// The node.
    pub node: NodeId,
}

impl ConfirmErasure {
    pub(crate) fn apply(&self, state: &mut ClusterState) -> Outcome {
        if let Some(erasure) = state.tracking.erasures.get_mut(&self.experiment) {
            erasure.pending.remove(&self.node);
        }
        Outcome::Done
    }
}
