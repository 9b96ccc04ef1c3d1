//! Which waiting experiments a round need not try. Free resources and limits only shrink within a round, so an answer for one
//! experiment also holds for later ones of its kind.

use state_machine::ClusterState;

use crate::queue_index::{Waiting, slot};
use crate::round::Round;
use crate::shares::Shares;

#[derive(Debug, Default)]
pub(crate) struct Skips {
    /// By request: the shortest duration in milliseconds with which it fits nowhere.
    misfit_from_ms: Vec<Option<u64>>,
    /// By kind.
    is_over_limit: Vec<bool>,
}

impl Skips {
    /// Whether it is passed over, held or over a limit.
    pub(crate) fn covers(
        &mut self,
        (state, round): (&ClusterState, &Round<'_>),
        waiting: &Waiting,
        shares: &Shares,
    ) -> bool {
        let experiment = &waiting.experiment;
        let is_over_limit = slot(&mut self.is_over_limit, waiting.kind);
        if *is_over_limit {
            return true;
        }
        if !round.may_keep_nodes(waiting.queued_since) && state.kept_place(waiting.id).is_none() {
            let length_ms = waiting.duration.map_or(u64::MAX, |duration| duration.0);
            let known = slot(&mut self.misfit_from_ms, waiting.request);
            if known.is_some_and(|shortest_ms| shortest_ms <= length_ms) {
                return true;
            }
            if round.is_passed_over(experiment) {
                *known = Some(length_ms);
                return true;
            }
        }
        *is_over_limit = round.over_limit(shares, experiment).is_some();
        *is_over_limit || round.held(experiment).is_some()
    }
}
