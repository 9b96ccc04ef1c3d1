//! All that a decision is made from, as plain values: the leader fills it from the cluster's state, the simulator from a
//! trace.

use std::collections::BTreeMap;
use std::sync::Arc;

use scheduler::Outlooks;
use state_machine::{RestingOffer, Spending};
use types::{
    DurationMs, ExperimentId, InstanceId, MachineOffer, QueueName, ResourceRequest, Spender,
    Timestamp,
};

/// What waits, what runs, and what could be started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Situation {
    /// Experiments that no machine has room for now, first in line first.
    pub waiting: Vec<Waiting>,
    /// Those who wait and need no machine.
    pub patient: Vec<Patient>,
    /// Machines of providers that are not gone.
    pub machines: Vec<Machine>,
    /// What providers have to offer now; those that failed lately are left out.
    pub offers: Vec<MachineOffer>,
    /// What failed lately, and when it is tried again.
    pub resting: Vec<RestingOffer>,
    /// Machines that could not take what they were started for: their kind is not started for such.
    pub unfit: Vec<Unfit>,
    /// A person wants no machine to be started now.
    pub is_paused: bool,
    /// What machines have cost so far, those that still run included.
    pub spent: Spent,
    /// What was submitted in the last two hours, whether it waits or not, as far as machines of one's own have no room for
    /// more of it: what may be expected to come.
    pub lately: Vec<(Timestamp, ResourceRequest)>,
    /// How long experiments of each kind run, as those that ended have taught.
    pub outlooks: Arc<Outlooks>,
}

/// A kind of machine that cannot take a request, though by its provider's words it could.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unfit {
    /// Name of the provider.
    pub provider: String,
    /// The provider's name of the kind.
    pub name: String,
    /// The request.
    pub needs: ResourceRequest,
    /// Why, after its name.
    pub why: String,
}

/// Money that is gone, in millionths of a dollar, up to now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spent {
    /// Since midnight, UTC.
    pub today_microdollars: u64,
    /// Since the first of the month, UTC.
    pub month_microdollars: u64,
    /// What of it each user and each queue caused; empty where nobody has a limit.
    pub by: BTreeMap<Spender, Spending>,
    /// Besides, what machines have cost if they exist: that no provider has promised, or after their own end.
    pub unsure_microdollars: u64,
    /// What those cost an hour that no provider has promised.
    pub unsure_microdollars_per_hour: u64,
}

/// An experiment that waits for room.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Waiting {
    /// Which.
    pub experiment: ExperimentId,
    /// What it needs.
    pub needs: ResourceRequest,
    /// Of a gang: nodes that are not rented and have room for a rank of it now.
    pub own_nodes: u32,
    /// Since when it waits.
    pub since: Timestamp,
    /// How long it will run, as its time limit says; none: nobody knows.
    pub expected: Option<DurationMs>,
    /// It goes on elsewhere from a checkpoint, so that a spot machine may be taken.
    pub resumes: bool,
    /// Where it waits.
    pub queue: QueueName,
    /// Who submitted it: the user, without a node.
    pub user: String,
    /// Millionths of a dollar that are left of what it may cost; none: it has no limit of its own.
    pub cost_left_microdollars: Option<u64>,
}

/// An experiment that waits and for which no machine is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patient {
    /// Which.
    pub experiment: ExperimentId,
    /// Why not, for people.
    pub reason: String,
    /// Until when that is so, if time alone changes it.
    pub until: Option<Timestamp>,
}

/// A machine that the cluster pays for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Machine {
    /// Which.
    pub instance: InstanceId,
    /// What it was started as; its processors, memory and GPUs as its node reports them, once it does.
    pub offer: MachineOffer,
    /// When it was asked for: from then on it is paid.
    pub requested_at: Timestamp,
    /// How far it is.
    pub phase: MachinePhase,
    /// For whom it was started, as its [`Action::Launch`](crate::Action::Launch) said.
    pub serves: Vec<ExperimentId>,
    /// It takes new work now, if it is ready: its node answers, and nobody keeps it for something else.
    pub is_open: bool,
    /// What runs on it, or is placed there in a moment.
    pub running: Vec<Running>,
    /// Since when nothing makes progress on it; none: something does, or it is not ready.
    pub idle_since: Option<Timestamp>,
}

/// How far a machine is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachinePhase {
    /// Asked for, starting or joining; expected to take work from then on.
    Booting {
        /// When.
        ready_at: Timestamp,
    },
    /// It takes work.
    Ready,
    /// It takes nothing new, and what runs there may finish.
    Closed,
    /// It takes nothing new, and what runs there was told to go.
    Leaving,
}

impl MachinePhase {
    /// It takes work, or will.
    pub(crate) fn takes_work(self) -> bool {
        matches!(self, Self::Booting { .. } | Self::Ready)
    }
}

/// An experiment on a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Running {
    /// Which.
    pub experiment: ExperimentId,
    /// Who submitted it: the user, without a node.
    pub user: String,
    /// Where it was submitted.
    pub queue: QueueName,
    /// What it holds.
    pub needs: ResourceRequest,
    /// When it was placed.
    pub since: Timestamp,
    /// How long it will run in all, as its time limit says; none: nobody knows.
    pub expected: Option<DurationMs>,
    /// It leaves checkpoints, from which it goes on elsewhere.
    pub resumes: bool,
    /// From when on its work is lost if it is moved: its last checkpoint, or its start from one; none: it has none yet.
    pub saved_at: Option<Timestamp>,
    /// Name of a node that is not rented and has room for it now, besides others of its machine; none: there is none, or
    /// somebody who waits comes first.
    pub own_node: Option<String>,
    /// Millionths of a dollar that are left of what it may cost; none: it has no limit of its own.
    pub cost_left_microdollars: Option<u64>,
}
