//! Migration to data level 8: `apply` cannot read archives, so the leader proposes their ids.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use types::codec::Requires;

use crate::archived_ids::{Ids, SINCE, ids_of};
use crate::outcome::Outcome;
use crate::records::Experiment;
use crate::state::ClusterState;

/// Reserves the ids of one archive. A repeat changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexArchive {
    level: Requires<SINCE>,
    number: usize,
    ids: Vec<Ids>,
}

impl IndexArchive {
    /// For the archive that [`ClusterState::unindexed_archive`] names.
    #[must_use]
    pub fn new(number: usize, entries: &[Arc<Experiment>]) -> Self {
        Self {
            level: Requires,
            number,
            ids: ids_of(entries),
        }
    }

    pub(crate) fn apply(&self, state: &mut ClusterState) -> Outcome {
        if state
            .unindexed_archive()
            .is_some_and(|(next, _)| next == self.number)
        {
            state.archived_ids.add(self.number, &self.ids);
        }
        Outcome::Done
    }
}
