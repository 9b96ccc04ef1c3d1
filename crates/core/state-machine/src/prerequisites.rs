//! Experiments that start only after others have succeeded.

use ledger::{Message, messages};
use types::{Cause, CauseKind, ExperimentId, ExperimentSpec};

use crate::records::ExperimentPhase;
use crate::state::{ClusterState, Context};

impl ClusterState {
    /// Why an experiment must still wait. A prerequisite that is absent from the state succeeded and was archived: one that
    /// fails stops its dependents first.
    pub(crate) fn pending_prerequisite(&self, spec: &ExperimentSpec) -> Option<Message> {
        let is_live = |id: &ExperimentId| self.experiments.get(id).is_some_and(|one| one.is_live());
        let pending = spec.prerequisites().find(is_live)?;
        Some(messages::prerequisite_pending(&pending))
    }

    /// Whether what waits for an experiment may start after this end of it.
    #[must_use]
    pub fn lets_dependents_start(&self, cause: &Cause) -> bool {
        cause.is_success() || self.data_level() >= 9 && cause.is_intended()
    }

    /// Why an experiment could never start.
    pub(crate) fn failed_prerequisite(&self, spec: &ExperimentSpec) -> Option<Message> {
        let has_failed = |id: &ExperimentId| {
            let phase = self.experiments.get(id).map(|one| &one.phase);
            matches!(phase, Some(ExperimentPhase::Ended { cause, .. }) if !self.lets_dependents_start(cause))
        };
        let failed = spec.prerequisites().find(has_failed)?;
        Some(messages::prerequisite_failed(&failed))
    }

    /// Stops everything that waits, directly or not, for an experiment that did not succeed.
    pub(crate) fn stop_dependents(&mut self, context: &mut Context<'_>, failed: ExperimentId) {
        let mut unvisited = vec![failed];
        while let Some(failed) = unvisited.pop() {
            let waiting = self.waiting();
            let dependents = waiting.filter(|one| one.spec.prerequisites().any(|id| id == failed));
            let dependents: Vec<_> = dependents.map(|one| one.as_ref().clone()).collect();
            for dependent in dependents {
                unvisited.push(dependent.id);
                let by = format!("the failure of {failed}");
                let evidence = vec![messages::prerequisite_failed(&failed).text()];
                self.end_alone(
                    context,
                    dependent,
                    Cause::new(CauseKind::Stopped { by }, evidence),
                );
            }
        }
    }
}
