//! A person wants a running experiment to go on elsewhere.

use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::{ExperimentId, NodeId};

use crate::commands::place_attempt::open;
use crate::commands::{may_steer, unknown_experiment};
use crate::event::Event;
use crate::outcome::{Outcome, RefusalCode};
use crate::records::{ExperimentPhase, Moving};
use crate::state::{ClusterState, Context};

/// Ends its attempt, after a checkpoint if it leaves some, and has it placed anew: on the named node before others, and
/// on those that it leaves only as far as there are no others. Of several ranks one goes to the named node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrateExperiment {
    /// Which.
    pub experiment: ExperimentId,
    /// Where to; none: anywhere else.
    pub to: Option<NodeId>,
}

impl MigrateExperiment {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let id = self.experiment;
        let Some(experiment) = state.experiments.get(&id) else {
            return unknown_experiment(id);
        };
        if !may_steer(context.author, experiment) {
            let message = messages::not_owner_to_move(&id, &experiment.author);
            return Outcome::refused(RefusalCode::NotAllowed, message);
        }
        let attempt = match (&experiment.phase, experiment.current_attempt()) {
            (ExperimentPhase::Active, Some(attempt)) => attempt,
            (ExperimentPhase::Ended { cause, .. }, _) => {
                let message = messages::already_ended(&id, &cause);
                return Outcome::refused(RefusalCode::AlreadyEnded, message);
            }
            _ => {
                let message = messages::not_placed_yet(&id);
                return Outcome::refused(RefusalCode::Invalid, message);
            }
        };
        let going = experiment.stop_requested.is_some() || experiment.yields.is_some();
        if going || experiment.moving.is_some() {
            let message = messages::already_moving(&id);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        if let Some(to) = &self.to {
            if let Err(why) = open(state, to, &experiment.author.user) {
                return Outcome::refused(RefusalCode::DoesNotFit, why);
            }
            if attempt.rank_on(to).is_some() {
                let message = messages::already_on_node(&id);
                return Outcome::refused(RefusalCode::Invalid, message);
            }
        }
        let token = attempt.token;
        let from = attempt.open_ranks();
        let from = from.map(|(_, rank)| rank.placement.node.clone());
        let moving = Moving {
            by: context.author.to_string(),
            from: from.collect(),
            to: self.to.clone(),
            at: context.now,
        };
        let name = |node: &NodeId| {
            let record = state.nodes.get(node);
            record.map_or_else(|| node.short().to_owned(), |node| node.facts.name.clone())
        };
        let from: Vec<_> = moving.from.iter().map(name).collect();
        let to = moving
            .to
            .as_ref()
            .map(name)
            .map_or_else(messages::any_other_node, Message::verbatim);
        let detail = messages::attempt_moved(&token.attempt, &from.join(", "), &to);
        let mut experiment = experiment.as_ref().clone();
        experiment.moving = Some(moving);
        state.put(experiment);
        state.record(context, Action::AttemptMoved, Some(id), detail);
        context.events.push(Event::AttemptChanged(token));
        Outcome::Done
    }
}
