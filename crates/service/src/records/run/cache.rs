//! Surveys of sealed records, so that a long run is not read from its start for each listing.

use std::collections::{BTreeMap, BTreeSet};

use ::records::{Bounds, Plan, Survey, Timeline};
use ::tracking::Id;
use types::BlobHash;

use super::pieces::Piece;

/// Metrics and segments of all entries, of about 300 bytes each.
const MAX_WEIGHT: usize = 50_000;

/// The run, the rank, and whether the survey follows a plan.
type Key = (Id, u32, bool);

/// A survey of some sealed pieces.
#[derive(Clone, Debug)]
pub(super) struct Surveyed {
    pub(super) survey: Survey,
    pub(super) bounds: BTreeMap<BlobHash, Bounds>,
    timeline: Timeline,
    plan: Option<Plan>,
}

impl Surveyed {
    pub(super) fn new(timeline: &Timeline, plan: Option<&Plan>) -> Self {
        Self {
            survey: Survey::default(),
            bounds: BTreeMap::new(),
            timeline: timeline.clone(),
            plan: plan.cloned(),
        }
    }

    /// Whether a new survey of these pieces can start from it.
    pub(super) fn fits(&self, pieces: &[Piece], timeline: &Timeline, plan: Option<&Plan>) -> bool {
        let hashes: BTreeSet<_> = pieces.iter().filter_map(Piece::hash).collect();
        self.timeline == *timeline
            && self.plan.as_ref() == plan
            && self.bounds.keys().all(|hash| hashes.contains(hash))
    }

    fn weight(&self) -> usize {
        1 + self.survey.weight() + self.bounds.len()
    }
}

/// Emptied when it is full.
#[derive(Debug, Default)]
pub(in crate::records) struct SurveyCache {
    entries: BTreeMap<Key, Surveyed>,
    weight: usize,
}

impl SurveyCache {
    pub(super) fn get(&self, key: Key) -> Option<Surveyed> {
        self.entries.get(&key).cloned()
    }

    pub(super) fn insert(&mut self, key: Key, new: Surveyed) {
        self.weight -= self.entries.remove(&key).map_or(0, |old| old.weight());
        if self.weight + new.weight() > MAX_WEIGHT {
            *self = Self::default();
        }
        self.weight += new.weight();
        self.entries.insert(key, new);
    }
}
