//! The ids of archived experiments and groups, which are never issued again.

use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use types::{ExperimentId, GroupId};

use crate::archive::ArchiveRef;
use crate::claimed_length;
use crate::records::Experiment;
use crate::state::ClusterState;

/// The data level from which ids are reserved.
pub(crate) const SINCE: u32 = 8;

/// An experiment and its group.
pub(crate) type Ids = (ExperimentId, Option<GroupId>);

pub(crate) fn ids_of(entries: &[Arc<Experiment>]) -> Vec<Ids> {
    entries
        .iter()
        .map(|one| (one.id, one.group.map(|place| place.group)))
        .collect()
}

/// Takes 8 bytes of a snapshot per id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ArchivedIds {
    #[serde(deserialize_with = "claimed_length::map")]
    pub(crate) experiments: OrdMap<ExperimentId, ()>,
    #[serde(deserialize_with = "claimed_length::map")]
    pub(crate) groups: OrdMap<GroupId, ()>,
    /// All archives with a lower number are included.
    complete_below: usize,
}

impl ArchivedIds {
    pub(crate) fn add(&mut self, archive: usize, ids: &[Ids]) {
        for (experiment, group) in ids {
            self.experiments.insert(*experiment, ());
            self.groups.extend(group.map(|group| (group, ())));
        }
        if archive == self.complete_below {
            self.complete_below = archive.saturating_add(1);
        }
    }
}

impl ClusterState {
    /// The next archive, with its number, for which the leader must propose [`crate::IndexArchive`].
    #[must_use]
    pub fn unindexed_archive(&self) -> Option<(usize, &ArchiveRef)> {
        let number = self.archived_ids.complete_below;
        let archive = self.experiment_archives.get(number)?;
        (self.data_level() >= SINCE).then_some((number, archive))
    }
}
