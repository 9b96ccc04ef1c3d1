//! A new experiment.

use std::sync::Arc;

use ledger::{Action, Message, messages};
use serde::{Deserialize, Serialize};
use types::{
    DurationMs, Environment, ExperimentId, ExperimentSpec, ParameterError, ResourceRequest,
    check_parameters, check_secret_uses, codec,
};

use crate::commands::order_experiment::refuse_high;
use crate::commands::shape_queue::unknown_queue;
use crate::event::Event;
use crate::outcome::{Outcome, RefusalCode};
use crate::records::{Experiment, ExperimentPhase, GroupPlace};
use crate::state::{ClusterState, Context};

/// Largest spec in the log (invariant 6): more goes to a blob.
pub(super) const MAX_SPEC_BYTES: usize = 64 << 10;
/// Most of command and variables once parameters are in their places: a few bytes of places can ask for a lot.
const MAX_FILLED_BYTES: u64 = 256 << 10;
/// Largest amount of anything: 2^50 bytes or thousandths, so that sums of all experiments stay far from 2^64.
const MAX_AMOUNT: u64 = 1 << 50;

/// Longest time between SIGTERM and SIGKILL: for so long a machine is neither its nor anybody else's.
const MAX_STOP_GRACE: DurationMs = DurationMs::from_secs(3_600);

/// Puts an experiment into a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubmitExperiment {
    /// What to run.
    pub spec: ExperimentSpec,
}

impl SubmitExperiment {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        if let Some(refused) = refusal(state, context, &self.spec) {
            return refused;
        }
        let id = free_id(state, context, &mut 0);
        queue(state, context, (id, self.spec.clone()), None);
        Outcome::Submitted(id)
    }
}

/// Why the author cannot submit `spec` now.
pub(super) fn refusal(
    state: &ClusterState,
    context: &Context<'_>,
    spec: &ExperimentSpec,
) -> Option<Outcome> {
    if let Err(why) = check(state, spec) {
        return Some(Outcome::refused(RefusalCode::Invalid, why));
    }
    if !state.queues.contains_key(&spec.queue) {
        return Some(unknown_queue(&spec.queue));
    }
    if let Some(refused) = refuse_high(context, spec.policy.priority) {
        return Some(refused);
    }
    if let Some(why) = state.missing_secret_reason(&context.author.user, spec) {
        return Some(Outcome::refused(RefusalCode::UnknownSecret, why));
    }
    let why = state.failed_prerequisite(spec)?;
    Some(Outcome::refused(RefusalCode::Invalid, why))
}

/// Puts an experiment into its queue.
pub(super) fn queue(
    state: &mut ClusterState,
    context: &mut Context<'_>,
    (id, spec): (ExperimentId, ExperimentSpec),
    group: Option<GroupPlace>,
) {
    let name = Message::verbatim(&spec.name);
    let experiment = Experiment {
        id,
        group,
        author: context.author.clone(),
        request: context.request,
        submitted_at: context.now,
        submitted_index: context.index,
        queue: spec.queue.clone(),
        priority: spec.policy.priority,
        rank: 0,
        held: None,
        yields: None,
        moving: None,
        checkpoints: spec.begins_from.iter().cloned().collect(),
        phase: ExperimentPhase::Queued { since: context.now },
        stop_requested: None,
        attempts: Vec::new(),
        spec: Arc::new(spec),
    };
    state.put(experiment);
    state.record(context, Action::ExperimentSubmitted, Some(id), name);
    context.events.push(Event::ExperimentQueued(id));
}

/// Why there can be no such experiment, whatever machines and queues the cluster has.
pub(super) fn check(state: &ClusterState, spec: &ExperimentSpec) -> Result<(), Message> {
    let resources = &spec.resources;
    if spec.command.first().is_none_or(String::is_empty) {
        return Err(messages::empty_command());
    }
    if spec.name.is_empty() || spec.name.len() > 128 || spec.name.chars().any(char::is_control) {
        return Err(messages::invalid_name());
    }
    let amounts = [
        resources.cpu_milli,
        resources.memory_bytes,
        resources.gpu_milli,
        resources.vram_bytes,
    ];
    if amounts
        .iter()
        .chain([&resources.disk_bytes])
        .any(|amount| *amount > MAX_AMOUNT)
    {
        return Err(messages::resources_too_large(&resources.to_string()));
    }
    let most = ResourceRequest::MAX_NODES;
    if !(1..=most).contains(&resources.nodes) {
        return Err(messages::invalid_node_count(&most, &resources.nodes));
    }
    if resources.gpu_milli > 1_000 && !resources.gpu_milli.is_multiple_of(1_000) {
        return Err(messages::fractional_gpus());
    }
    if spec.policy.stop_grace_ms > MAX_STOP_GRACE {
        return Err(messages::grace_too_long(
            &spec.policy.stop_grace_ms,
            &MAX_STOP_GRACE,
        ));
    }
    let outputs = spec.outputs.clone().checked();
    outputs.map_err(Message::verbatim)?;
    let mut names = spec.parameters.iter().map(|(name, _)| name);
    if let Some(name) = names.find(|name| name.contains('/') && state.data_level() < 9) {
        // As the releases before that level do.
        return Err(Message::verbatim(ParameterError::Name {
            name: name.clone(),
        }));
    }
    check_parameters(&spec.parameters).map_err(Message::verbatim)?;
    if !spec.sandbox.container.is_empty()
        && spec.environment != Environment::Host
        && state.data_level() < 9
    {
        return Err(Message::verbatim(
            "packages can be added to an image once every node is upgraded",
        ));
    }
    check_secret_uses(&spec.sandbox.secrets, &spec.variables).map_err(Message::verbatim)?;
    let bytes = codec::encode(spec).len();
    if bytes > MAX_SPEC_BYTES {
        return Err(messages::spec_too_large(&bytes, &MAX_SPEC_BYTES));
    }
    let bytes = spec.filled_bytes();
    if bytes > MAX_FILLED_BYTES {
        return Err(messages::filled_spec_too_large(&bytes, &MAX_FILLED_BYTES));
    }
    Ok(())
}

/// 40 bits from the log position, moved on while they are taken: the same on every replica.
pub(super) fn free_id(state: &ClusterState, context: &Context<'_>, salt: &mut u64) -> ExperimentId {
    loop {
        let hash = blake3::hash(&codec::encode(&(
            state.cluster,
            state.incarnation,
            context.index,
            *salt,
        )));
        *salt += 1;
        let mut bits = [0; 8];
        bits.copy_from_slice(&hash.as_bytes()[..8]);
        let id = ExperimentId::from_bits(u64::from_le_bytes(bits));
        if !state.is_experiment(id)
            && !state.tracking.heads.contains_key(&id)
            && state.erasure(id).is_none()
        {
            return id;
        }
    }
}
