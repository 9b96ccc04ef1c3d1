//! The replicated part of experiment tracking: a journal of changes, and just enough about each entity to accept or
//! reject the next one. Each replica's search index folds the journal into entities.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::tracking::{Change, Edit, Id, Kind, Status};
use imbl::{OrdMap, Vector};
use serde::{Deserialize, Serialize};
use types::codec::Since;
use types::{BlobHash, CauseKind, LogIndex, NodeId};

use crate::archive::ArchiveRef;
use crate::claimed_length;
use crate::event::Event;
use crate::queue::Word;
use crate::records::{Experiment, ExperimentPhase};
use crate::state::{ClusterState, Context};

/// The data level that adds tracking.
pub const TRACKING_LEVEL: u32 = 8;

/// What `apply` knows of an entity: 16 bytes of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) kind: Kind,
    pub(crate) revision: u32,
}

/// An administrator's deletion of an experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Erasure {
    /// Who, when and why.
    pub word: Word,
    /// Its log entry.
    pub index: LogIndex,
    /// The experiment, its executions and its models.
    pub ids: Vec<Id>,
    /// A blob that lists the blobs to delete.
    pub manifest: BlobHash,
    /// Blobs that stay because something else references them.
    pub shared: u64,
    /// Nodes that have not confirmed it.
    pub pending: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tracking {
    #[serde(deserialize_with = "claimed_length::map")]
    pub(crate) heads: OrdMap<Id, Head>,
    /// The entities of kinds whose names are unique.
    #[serde(deserialize_with = "claimed_length::map")]
    pub(crate) names: OrdMap<(Kind, String), Id>,
    /// Live experiments, and the run whose status follows each.
    #[serde(deserialize_with = "claimed_length::map")]
    pub(crate) executions: OrdMap<Id, Id>,
    /// Changes that are in no archive yet.
    #[serde(deserialize_with = "claimed_length::list")]
    pub(crate) journal: Vector<Arc<Change>>,
    pub(crate) journal_bytes: usize,
    /// The sequence number of the newest change.
    pub(crate) sequence: u64,
    /// The sequence number of the newest archived change.
    pub(crate) archived_sequence: u64,
    #[serde(deserialize_with = "claimed_length::list")]
    pub(crate) archives: Vector<ArchiveRef>,
    /// Every erased id, and the experiment whose erasure covers it.
    #[serde(deserialize_with = "claimed_length::map")]
    pub(crate) erased: OrdMap<Id, Id>,
    #[serde(deserialize_with = "claimed_length::map")]
    pub(crate) erasures: OrdMap<Id, Erasure>,
    /// The log entry that last removed each of these users.
    pub(crate) removed_users: Since<9, BTreeMap<String, LogIndex>>,
}

impl Experiment {
    /// Its state as tracking clients see it.
    #[must_use]
    pub fn status(&self) -> Status {
        match &self.phase {
            ExperimentPhase::Ended { cause, .. } if cause.is_success() => Status::Finished,
            ExperimentPhase::Ended { cause, .. }
                if matches!(
                    cause.kind,
                    CauseKind::Stopped { .. } | CauseKind::RuleMet { .. }
                ) =>
            {
                Status::Stopped
            }
            ExperimentPhase::Ended { .. } => Status::Failed,
            ExperimentPhase::Active
                if self.current_attempt().is_some_and(|attempt| {
                    attempt.ranks.iter().any(|rank| rank.started_at.is_some())
                }) =>
            {
                Status::Running
            }
            ExperimentPhase::Active | ExperimentPhase::Queued { .. } => Status::Queued,
        }
    }
}

impl ClusterState {
    /// The sequence numbers of the newest archived change, and of the newest change.
    #[must_use]
    pub fn change_sequences(&self) -> (u64, u64) {
        (self.tracking.archived_sequence, self.tracking.sequence)
    }

    /// The changes after `sequence` that are in no archive, oldest first.
    #[must_use]
    pub fn changes_after(&self, sequence: u64) -> Vec<Arc<Change>> {
        let newest = self.tracking.journal.iter().rev();
        let mut changes: Vec<_> = newest
            .take_while(|change| change.sequence > sequence)
            .cloned()
            .collect();
        changes.reverse();
        changes
    }

    /// The archives of changes, oldest first.
    pub fn change_archives(&self) -> impl ExactSizeIterator<Item = &ArchiveRef> {
        self.tracking.archives.iter()
    }

    /// The archives of experiments, oldest first.
    pub fn experiment_archives(&self) -> impl ExactSizeIterator<Item = &ArchiveRef> {
        self.experiment_archives.iter()
    }

    /// The experiments that are new or different since `earlier`. The cost is proportional to their number.
    #[must_use]
    pub fn experiments_changed_since(&self, earlier: &Self) -> Vec<Arc<Experiment>> {
        use imbl::ordmap::DiffItem;
        let changed = earlier
            .experiments
            .diff(&self.experiments)
            .filter_map(|item| match item {
                DiffItem::Add(_, new) | DiffItem::Update { new: (_, new), .. } => {
                    Some(Arc::clone(new))
                }
                DiffItem::Remove(..) => None,
            });
        changed.collect()
    }

    /// The erasure that covers `id`.
    #[must_use]
    pub fn erasure(&self, id: Id) -> Option<&Erasure> {
        self.tracking.erasures.get(self.tracking.erased.get(&id)?)
    }

    /// All erasures, by experiment.
    pub fn erasures(&self) -> impl ExactSizeIterator<Item = (&Id, &Erasure)> {
        self.tracking.erasures.iter()
    }

    /// Whether the owner of an experiment was removed after submitting it.
    #[must_use]
    pub fn is_owner_removed(&self, id: Id) -> bool {
        self.experiments.get(&id).is_some_and(|experiment| {
            let removed = self.tracking.removed_users.get(&experiment.author.user);
            removed.is_some_and(|index| *index > experiment.submitted_index)
        })
    }

    /// Whether the entity or experiment has any change.
    #[must_use]
    pub fn is_tracked(&self, id: Id) -> bool {
        self.tracking.heads.contains_key(&id)
    }

    /// Whether a scheduled experiment has or had this id.
    pub(crate) fn is_experiment(&self, id: Id) -> bool {
        self.experiments.contains_key(&id) || self.archived_ids.experiments.contains_key(&id)
    }

    /// Appends a change of an entity that has a head.
    pub(crate) fn append_change(
        &mut self,
        context: &Context<'_>,
        id: Id,
        creates: Option<Kind>,
        edits: Vec<Edit>,
    ) {
        let tracking = &mut self.tracking;
        let Some(head) = tracking.heads.get_mut(&id) else {
            return;
        };
        if head.revision == 0 || !edits.iter().all(Edit::is_bookkeeping) {
            head.revision = head.revision.saturating_add(1);
        }
        tracking.sequence += 1;
        tracking.journal_bytes += 128 + edits.iter().map(Edit::size).sum::<usize>();
        tracking.journal.push_back(Arc::new(Change {
            sequence: tracking.sequence,
            index: context.index,
            at: context.now,
            user: context.author.user.clone(),
            id,
            creates,
            revision: head.revision,
            edits,
        }));
    }

    /// Copies the status of the experiments that a command has changed to the runs that follow them.
    pub(crate) fn update_followers(&mut self, context: &Context<'_>) {
        if self.tracking.executions.is_empty() {
            return;
        }
        let changed = context.events.iter().filter_map(|event| {
            if let Event::ExperimentQueued(id) | Event::ExperimentEnded(id) = event {
                Some(*id)
            } else if let Event::AttemptStarted(token) = event {
                Some(token.experiment)
            } else {
                None
            }
        });
        for id in changed.collect::<BTreeSet<_>>() {
            let (Some(run), Some(experiment)) = (
                self.tracking.executions.get(&id).copied(),
                self.experiments.get(&id),
            ) else {
                continue;
            };
            let status = experiment.status();
            let mut edits = vec![
                Edit::Status(status),
                Edit::Ended(status.is_final().then_some(context.now)),
            ];
            if status == Status::Running {
                edits.push(Edit::Started(Some(context.now)));
            }
            if status.is_final() {
                self.tracking.executions.remove(&id);
            }
            self.append_change(context, run, None, edits);
        }
    }
}
