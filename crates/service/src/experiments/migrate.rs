//! A running experiment goes on elsewhere: only where it can, and only if it does not lose its work unasked.

use api::{Answer, ExperimentSummary, MigrateRequest};
use scheduler::{NodeExplanation, Shortfall, Verdict, explain};
use state_machine::{Attempt, Command, Experiment, MigrateExperiment};
use types::{ExperimentId, NodeId};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, view_now};
use crate::rpc::arguments::Steer;
use crate::rpc::caller::Caller;

impl Handle {
    /// Has a running experiment go on on other nodes.
    ///
    /// # Errors
    /// It is unknown, does not run, is somebody else's, leaves no checkpoints (unless it may start anew), or no other
    /// node has room for it now.
    pub async fn migrate(
        &self,
        caller: &Caller,
        id: &str,
        request: MigrateRequest,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        self.steer(caller, id, Steer::Migrate(request)).await
    }

    /// The command, if there is a place for it.
    pub(crate) fn migration(
        &self,
        id: ExperimentId,
        request: &MigrateRequest,
    ) -> Result<Command, ServiceError> {
        let state = self.inner.consensus.state();
        let to = match &request.to {
            Some(text) => Some(state.resolve_node(text).map_err(|error| {
                ServiceError::new(ErrorKind::NotFound, "unknown-node", error.to_string())
            })?),
            None => None,
        };
        let command = Command::MigrateExperiment(MigrateExperiment {
            experiment: id,
            to: to.clone(),
        });
        let experiment = state.experiment(id);
        let runs =
            experiment.and_then(|experiment| Some((experiment, experiment.current_attempt()?)));
        let Some((experiment, attempt)) = runs else {
            return Ok(command); // Refused with its reason where it is applied.
        };
        if experiment.spec.policy.checkpoint_directory.is_empty() && !request.restart {
            let message =
                format!("{id} has no checkpoints: it would restart and lose its progress");
            let error = ServiceError::new(ErrorKind::Conflict, "no-checkpoints", message);
            return Err(error.hint("submit it with --checkpoint DIR, or pass --restart"));
        }
        self.check_room(experiment, attempt, to.as_ref())?;
        Ok(command)
    }

    /// That another node, or the named one, has room for it now, and that all its ranks have a place.
    fn check_room(
        &self,
        experiment: &Experiment,
        attempt: &Attempt,
        to: Option<&NodeId>,
    ) -> Result<(), ServiceError> {
        let state = self.inner.consensus.state();
        let config = self.scheduler_config(&state);
        let explained = explain(&state, &self.view(), view_now(), experiment, &config);
        let nodes = &explained.nodes;
        let is_own = |node: &NodeId| attempt.rank_on(node).is_some();
        let is_goal = |node: &&NodeExplanation| match to {
            Some(to) => node.node == *to,
            None => !is_own(&node.node),
        };
        // When it has ended its own nodes are free for it again.
        let has_room = |node: &&NodeExplanation| {
            let is_left = is_own(&node.node) && node.short.iter().all(may_be_its_own);
            node.verdict == Verdict::Fits || is_left
        };
        let free = nodes.iter().filter(is_goal);
        let free = free.filter(|node| node.verdict == Verdict::Fits);
        // Of several ranks one goes there, and the others where it reaches them.
        let contacts = self.view().contacts;
        let reached_from = |goal: &NodeExplanation| {
            let cut_off = contacts.cut_off_from(&goal.node);
            let room = nodes.iter().filter(has_room);
            let is_reached =
                |node: &&NodeExplanation| cut_off.is_none_or(|all| !all.contains(&node.node));
            room.filter(is_reached).count()
        };
        let (most, ranks) = (free.map(reached_from).max(), attempt.ranks.len());
        let (can_move, room) = (most.is_some(), most.unwrap_or(0));
        if to.is_some_and(is_own) || can_move && room >= ranks {
            return Ok(()); // That it runs there already is said where the command is applied.
        }
        let short = nodes.iter().filter(|node| !has_room(node));
        let short = short.filter(|node| can_move || is_goal(node));
        let why = short.map(|node| match &node.verdict {
            Verdict::Fits => node.name.clone(),
            Verdict::Short(reasons) | Verdict::Impossible(reasons) => {
                format!("{}: {}", node.name, reasons.join(", "))
            }
        });
        let why = why.collect::<Vec<_>>().join("; ");
        let id = experiment.id;
        let message = match to {
            _ if can_move => format!(
                "{id} needs {ranks} nodes that reach each other, and with its own only {room} can fit it now: {why}"
            ),
            _ if why.is_empty() => format!("there is no other node that {id} could go to"),
            Some(_) => format!("{id} cannot go there now: {why}"),
            None => format!("no other node can fit {id} now: {why}"),
        };
        let error = ServiceError::new(ErrorKind::Conflict, "no-room", message);
        Err(error.hint("nothing was changed; it keeps running where it is"))
    }
}

/// Whether a node of its own may be short of this only because it runs there.
fn may_be_its_own(short: &Shortfall) -> bool {
    let is_held = matches!(
        short,
        Shortfall::Cpu(_)
            | Shortfall::Memory(_)
            | Shortfall::Disk(_)
            | Shortfall::Gpu(_)
            | Shortfall::TakenAlone
            | Shortfall::NotEmpty { .. }
    );
    is_held && !short.is_lasting()
}
