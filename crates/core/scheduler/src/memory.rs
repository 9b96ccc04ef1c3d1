//! What one scheduling round keeps for the next. It saves time and changes no decision.

use std::sync::Arc;

use membership::View;
use state_machine::{ClusterState, Event};
use types::{AttemptToken, Timestamp};

use crate::mirror::Mirrors;
use crate::offer::{offer_of, offers};
use crate::packing::Packing;
use crate::place::SchedulerConfig;
use crate::queue_index::QueueIndex;
use crate::round::Round;

/// With more ended attempts than this, all nodes are read again.
const MAX_ENDED: usize = 1_024;

/// Debug builds compare up to this many tracked nodes with the state.
const MAX_CHECKED: usize = 8;

/// What earlier rounds found out about the nodes.
#[derive(Debug, Default)]
pub struct Memory {
    known: Option<(Packing, Mirrors)>,
    index: QueueIndex,
    /// Nodes change only by the events that it is told of, so the others need not be read again.
    pub(crate) has_static_view: bool,
    ended: Vec<AttemptToken>,
    /// Since the last round, only `ended` and that round's own bookings have changed any node.
    is_current: bool,
}

impl Memory {
    pub(crate) fn note(&mut self, event: &Event) {
        match event {
            Event::RankEnded(token) | Event::AttemptEnded(token) if self.is_current => {
                self.ended.push(*token);
                self.is_current = self.ended.len() <= MAX_ENDED;
            }
            Event::MembersChanged => self.is_current = false,
            _ => {}
        }
    }

    /// Frees the copy of a queue that is empty now.
    pub(crate) fn forget_queue(&mut self) {
        self.index = QueueIndex::default();
    }

    /// Runs `decide` on a round over the present nodes.
    pub(crate) fn with_round<'a, T>(
        &mut self,
        state: &'a ClusterState,
        (view, now): (&View, Timestamp),
        config: &'a SchedulerConfig,
        decide: impl FnOnce(&mut Round<'a>) -> T,
    ) -> T {
        // Places that preemption keeps free expire without an event.
        let can_track = self.has_static_view && state.kept_places().next().is_none();
        let changed = self.changed(state).filter(|_| can_track);
        let (packing, mirrors) = match (self.known.take(), changed) {
            (Some((mut packing, mirrors)), Some(changed))
                if packing.has_learned(&config.experience) =>
            {
                for at in changed {
                    if let Some(record) = state.node(&packing.offers()[at].node) {
                        packing.replace(at, offer_of(state, view, now, record));
                    }
                }
                debug_assert!(
                    packing.offers().len() > MAX_CHECKED
                        || packing.offers() == offers(state, view, now),
                    "a node changed without an event"
                );
                (packing, mirrors)
            }
            (known, _) => {
                let offers = offers(state, view, now);
                let mirrors = Mirrors::of(&offers);
                match known {
                    Some((packing, _)) => (packing.renewed(offers, &config.experience), mirrors),
                    None => (
                        Packing::new(offers, Arc::clone(&config.experience)),
                        mirrors,
                    ),
                }
            }
        };
        let mut round = Round::with(state, (packing, mirrors), config);
        round.packing.touched.clear();
        round.index = std::mem::take(&mut self.index);
        let decision = decide(&mut round);
        self.index = round.index;
        self.known = Some((round.packing, round.mirrors));
        self.ended.clear();
        self.is_current = can_track;
        decision
    }

    /// The nodes that differ from what is known, by position; none if any may.
    fn changed(&self, state: &ClusterState) -> Option<Vec<usize>> {
        let (packing, _) = self.known.as_ref().filter(|_| self.is_current)?;
        let mut changed: Vec<_> = packing.touched.iter().copied().collect();
        for token in &self.ended {
            let mut attempts = state.experiment(token.experiment)?.attempts.iter();
            for rank in &attempts.rfind(|attempt| attempt.token == *token)?.ranks {
                let found = packing
                    .offers()
                    .binary_search_by(|offer| offer.node.cmp(&rank.placement.node));
                changed.extend(found);
            }
        }
        Some(changed)
    }
}
