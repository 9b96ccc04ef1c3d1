//! A person wants an experiment to end.

use ledger::{Action, messages};
use serde::{Deserialize, Serialize};
use types::{Cause, CauseKind, Dollars, ExperimentId};

use crate::commands::{may_steer, unknown_experiment};
use crate::event::Event;
use crate::outcome::{Outcome, RefusalCode};
use crate::records::{Experiment, ExperimentPhase, StopRequest};
use crate::state::{ClusterState, Context};

/// Ends an experiment: at once while it waits, else through its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopExperiment {
    /// Which.
    pub experiment: ExperimentId,
}

impl StopExperiment {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let id = self.experiment;
        let Some(experiment) = state.experiments.get(&id) else {
            return unknown_experiment(id);
        };
        if !may_steer(context.author, experiment) {
            let message = messages::not_owner_to_stop(&id, &experiment.author);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        let experiment = experiment.as_ref().clone();
        let by = context.author.to_string();
        state.stop(context, experiment, by)
    }
}

/// Ends an experiment that has cost what it may cost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndOverCost {
    /// Which.
    pub experiment: ExperimentId,
}

impl EndOverCost {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let id = self.experiment;
        let Some(experiment) = state.experiments.get(&id) else {
            return unknown_experiment(id);
        };
        let limit = experiment.spec.policy.max_cost_microdollars;
        let cost = experiment.cost(context.now);
        if limit == 0 || cost < limit {
            let message = messages::below_cost_limit(&id, &Dollars(cost));
            return Outcome::refused(RefusalCode::Stale, message);
        }
        let experiment = experiment.as_ref().clone();
        let by = format!("its limit of cost, {}", Dollars(limit));
        state.stop(context, experiment, by)
    }
}

impl ClusterState {
    /// Writes down that it is to end, by whom or by what, and ends it if nothing runs.
    fn stop(
        &mut self,
        context: &mut Context<'_>,
        mut experiment: Experiment,
        by: String,
    ) -> Outcome {
        let id = experiment.id;
        match &experiment.phase {
            ExperimentPhase::Ended { cause, .. } => {
                return Outcome::refused(
                    RefusalCode::AlreadyEnded,
                    messages::already_ended(&id, &cause),
                );
            }
            ExperimentPhase::Queued { .. } => {
                let cause = Cause::new(
                    CauseKind::Stopped { by: by.clone() },
                    vec!["it was waiting; nothing was running".to_owned()],
                );
                experiment.stop_requested = Some(StopRequest {
                    by,
                    at: context.now,
                });
                self.record(
                    context,
                    Action::StopRequested,
                    Some(id),
                    messages::stopped_while_waiting(),
                );
                self.end(context, experiment, cause);
            }
            ExperimentPhase::Active => {
                let token = experiment.current_attempt().map(|attempt| attempt.token);
                if experiment.stop_requested.is_none() {
                    experiment.stop_requested = Some(StopRequest {
                        by,
                        at: context.now,
                    });
                    self.record(
                        context,
                        Action::StopRequested,
                        Some(id),
                        messages::stopped_while_running(),
                    );
                    self.put(experiment);
                    context.events.extend(token.map(Event::AttemptChanged));
                }
            }
        }
        Outcome::Done
    }
}
