//! Data sets: versions are added, pinned and removed.

use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::{BlobHash, Role, check_data_name};

use crate::data::{DataSet, DataVersion};
use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};

/// Most data sets, so that the state stays small.
const MAX_DATA_SETS: usize = 4_096;
/// Most versions of one, likewise.
const MAX_VERSIONS: usize = 1_024;

/// Most copies that may be asked for: more protect from nothing that these do not.
const MAX_COPIES: u32 = 16;

/// Adds a version. The same content as the newest adds none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutData {
    /// Of which data set; made if there is none.
    pub name: String,
    /// Hash of the encoded list of its files.
    pub tree: BlobHash,
    /// Files.
    pub files: u64,
    /// Bytes in them.
    pub bytes: u64,
    /// From now on the files of all versions are on so many storage nodes (0: as many as everything else); none: as it was.
    pub copies: Option<u32>,
    /// From now on so many versions stay by themselves (0: all); none: as it was.
    pub kept_versions: Option<u32>,
}

impl PutData {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        if let Err(error) = check_data_name(&self.name) {
            return Outcome::refused(RefusalCode::Invalid, Message::verbatim(error));
        }
        let known = state.data_sets.get(&self.name).cloned();
        if known.is_none() && state.data_sets.len() >= MAX_DATA_SETS {
            let message = messages::too_many_data_sets(&MAX_DATA_SETS);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        let mut set = known.unwrap_or_else(|| DataSet {
            owner: context.author.user.clone(),
            next: 1,
            versions: Vec::new(),
            copies: 0,
            kept_versions: 0,
        });
        if let Err(refused) = self.shape(&mut set, context) {
            return refused;
        }
        if set
            .version(None)
            .is_some_and(|newest| newest.tree == self.tree)
        {
            state.data_sets.insert(self.name.clone(), set);
            return Outcome::Done; // The content is there already.
        }
        if set.versions.len() >= MAX_VERSIONS {
            let message = messages::too_many_versions(&self.name, &MAX_VERSIONS);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        let number = set.next;
        set.next = set.next.saturating_add(1);
        set.versions.push(DataVersion {
            number,
            tree: self.tree,
            files: self.files,
            bytes: self.bytes,
            at: context.now,
            by: context.author.to_string(),
            pinned_by: None,
        });
        let gone = state.surplus_versions(&self.name, &set);
        set.versions.retain(|one| !gone.contains(&one.number));
        state.data_sets.insert(self.name.clone(), set);
        let detail =
            messages::data_added(&self.name, &number, &self.files, &self.bytes, &self.tree);
        state.record(context, Action::DataPut, None, detail);
        for number in gone {
            let detail = messages::data_expired(&self.name, &number);
            state.record(context, Action::DataRemoved, None, detail);
        }
        Outcome::Done
    }

    /// How many copies and versions are kept, which only the owner and admins say.
    fn shape(&self, set: &mut DataSet, context: &Context<'_>) -> Result<(), Outcome> {
        let copies = self.copies.unwrap_or(set.copies);
        let kept_versions = self.kept_versions.unwrap_or(set.kept_versions);
        if (copies, kept_versions) == (set.copies, set.kept_versions) {
            return Ok(());
        }
        if context.author.role != Role::Admin && context.author.user != set.owner {
            let message = messages::not_owner_to_configure_data(&self.name, &set.owner);
            return Err(Outcome::refused(RefusalCode::NotAllowed, message));
        }
        if copies > MAX_COPIES {
            let message = messages::too_many_copies(&copies, &MAX_COPIES);
            return Err(Outcome::refused(RefusalCode::Invalid, message));
        }
        (set.copies, set.kept_versions) = (copies, kept_versions);
        Ok(())
    }
}

/// What is to become of a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataChange {
    /// It goes: nothing names its files any more but experiments that have read it.
    Remove,
    /// Nobody removes it until it is unpinned.
    Pin,
    /// It may be removed.
    Unpin,
}

/// Changes a version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeData {
    /// Of which data set.
    pub name: String,
    /// Number.
    pub version: u32,
    /// How.
    pub change: DataChange,
}

impl ChangeData {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let label = messages::data_version(&self.name, &self.version);
        let known = state.data_sets.get(&self.name).cloned();
        let known = known.filter(|set| set.version(Some(self.version)).is_some());
        let Some(mut set) = known else {
            let message = messages::unknown_data(&label);
            return Outcome::refused(RefusalCode::UnknownData, message);
        };
        if context.author.role != Role::Admin && context.author.user != set.owner {
            let message = messages::not_owner_to_change_data(&label, &set.owner);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        let reader = state.reader_of(&self.name, self.version).map(|one| one.id);
        let place = set
            .versions
            .iter()
            .position(|one| one.number == self.version);
        let Some(version) = place.and_then(|at| set.versions.get_mut(at)) else {
            return Outcome::Done;
        };
        let action = match self.change {
            DataChange::Remove => {
                if let Some(by) = &version.pinned_by {
                    let message = messages::data_pinned(&label, &by);
                    return Outcome::refused(RefusalCode::Invalid, message);
                }
                if let Some(id) = reader {
                    let message = messages::data_in_use(&label, &id);
                    return Outcome::refused(RefusalCode::Invalid, message);
                }
                set.versions.retain(|one| one.number != self.version);
                Action::DataRemoved
            }
            DataChange::Pin => {
                version.pinned_by.get_or_insert(context.author.to_string());
                Action::DataPinned
            }
            DataChange::Unpin => {
                version.pinned_by = None;
                Action::DataUnpinned
            }
        };
        // Its numbers go on where it stood, should it come again: an empty one stays.
        state.data_sets.insert(self.name.clone(), set);
        state.record(context, action, None, label);
        Outcome::Done
    }
}
