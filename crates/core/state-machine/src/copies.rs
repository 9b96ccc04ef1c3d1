//! The state as it leaves the cluster in a backup, and the blobs that it names.

use std::collections::BTreeSet;

use imbl::OrdMap;
use types::{BlobHash, Environment, Timestamp};

use crate::archive::ArchiveContent;
use crate::records::{Attempt, Experiment};
use crate::state::ClusterState;

/// Blobs that a state or an archive names. A tree stands for itself and all files that it lists.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamedBlobs {
    /// Encoded source trees, and what attempts left in the same form.
    pub trees: BTreeSet<BlobHash>,
    /// Everything else: sealed records, locked environments.
    pub others: BTreeSet<BlobHash>,
}

impl NamedBlobs {
    /// Adds what an archive names at this time. The blobs of tracked entities are known to the search index only.
    pub fn add_archive(&mut self, content: &ArchiveContent, state: &ClusterState, now: Timestamp) {
        match content {
            ArchiveContent::Ledger { .. } | ArchiveContent::Changes { .. } => {}
            ArchiveContent::Experiments { entries, .. } => {
                for experiment in entries.iter().filter(|one| state.erasure(one.id).is_none()) {
                    self.add(experiment, state, now);
                }
            }
        }
    }

    fn add(&mut self, experiment: &Experiment, state: &ClusterState, now: Timestamp) {
        self.add_experiment(experiment, state.outputs_gone(experiment, now).is_none());
    }

    /// Adds the code, environment, inputs and records of an experiment, and optionally its outputs and checkpoints.
    pub fn add_experiment(&mut self, experiment: &Experiment, with_outputs: bool) {
        if let Some(source) = &experiment.spec.source {
            self.trees.insert(source.tree);
        }
        if let Environment::Locked(lock) = &experiment.spec.environment {
            self.others.insert(lock.spec);
            self.others.extend(lock.pins);
        }
        self.trees
            .extend(experiment.spec.data.iter().map(|data| data.tree));
        let begun = experiment.spec.begins_from.iter();
        self.trees.extend(begun.map(|checkpoint| checkpoint.tree));
        for attempt in &experiment.attempts {
            let segments = attempt.segments.iter();
            self.others.extend(segments.map(|segment| segment.hash));
            let facts = attempt.ranks.iter().filter_map(|rank| rank.facts.as_ref());
            self.others.extend(facts.filter_map(|facts| facts.packages));
        }
        if !with_outputs {
            return;
        }
        let checkpoints = experiment.checkpoints.iter();
        self.trees
            .extend(checkpoints.map(|checkpoint| checkpoint.tree));
        let kept = experiment.attempts.iter().flat_map(Attempt::kept);
        self.trees.extend(kept.map(|(_, kept)| kept.tree));
    }
}

impl ClusterState {
    /// Why nothing is kept any more of what an experiment left; none: it is kept.
    #[must_use]
    pub fn outputs_gone(&self, experiment: &Experiment, now: Timestamp) -> Option<String> {
        if let Some(word) = self.purged.get(&experiment.id) {
            return Some(format!("deleted by {word}"));
        }
        let kept_until = experiment.outputs_until()?;
        let kept_for = experiment.spec.outputs.kept_for;
        (kept_until <= now).then(|| format!("kept for {kept_for} after its end"))
    }

    /// Experiments that were erased, or whose outputs were deleted on request.
    #[must_use]
    pub fn purged_count(&self) -> usize {
        self.purged.len() + self.tracking.erasures.len()
    }

    /// The blobs that the hot state names at this time; archives name others.
    #[must_use]
    pub fn named_blobs(&self, now: Timestamp) -> NamedBlobs {
        let mut named = NamedBlobs::default();
        for experiment in self.experiments() {
            named.add(experiment, self, now);
        }
        let versions = self.data_sets.values().flat_map(|set| &set.versions);
        named.trees.extend(versions.map(|version| version.tree));
        let unfinished = self
            .erasures()
            .filter(|(_, erasure)| !erasure.pending.is_empty());
        named
            .others
            .extend(unfinished.map(|(_, erasure)| erasure.manifest));
        named
    }

    /// A copy that lets nobody into the cluster: join tokens are left out, since what checks a proof can also make one.
    #[must_use]
    pub fn without_join_tokens(&self) -> Self {
        Self {
            join_tokens: OrdMap::new(),
            ..self.clone()
        }
    }
}
