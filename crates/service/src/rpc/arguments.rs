//! Arguments and results of forwarded requests, by subject. They travel as JSON.

use api::{
    Answer, CloneRequest, CostView, DrainRequest, EndInstanceRequest, GroupReply, GroupRequest,
    GroupSummary, GroupView, HoldRequest, LabelRequest, MigrateRequest, OrderRequest, PauseRequest,
    PauseScalingRequest, PricesRequest, PriorityRequest, ProviderCheckView, PutDataRequest,
    RemoveNodeRequest, RerunRequest, ReserveRequest, ScaleHistoryView, ScalePlanView,
    ScalePolicyView, ScaleToZeroRequest, ScaleView, SetSecretRequest, ShapeQueueRequest,
    SubmitRequest,
};
use serde::{Deserialize, Serialize};
use state_machine::{DataChange, PinnedRole};
use types::codec::Requires;
use types::{BackupHeader, NodeId, Role};

use crate::rpc::call::ReadOptions;

/// In what way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Again {
    Clone(Box<CloneRequest>),
    Rerun(RerunRequest),
    /// The clone of a run that muster did not execute, as a whole submission.
    Tracked(Requires<9>, Box<SubmitRequest>),
}

/// What a person can ask of groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum GroupAsk {
    Submit(Box<GroupRequest>),
    Stop(String),
    Show(String, ReadOptions),
    List(ReadOptions),
}

/// The answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum GroupAnswer {
    Submitted(GroupReply),
    Stopped(Answer<GroupSummary>),
    Shown(Answer<GroupView>),
    List(Answer<Vec<GroupSummary>>),
}

impl GroupAsk {
    pub(crate) fn is_read(&self) -> bool {
        match self {
            Self::Submit(_) | Self::Stop(_) => false,
            Self::Show(..) | Self::List(_) => true,
        }
    }

    /// Least role that may ask it.
    pub(crate) fn needed_role(&self) -> Role {
        if self.is_read() {
            Role::Viewer
        } else {
            Role::Member
        }
    }
}

/// What is to become of a waiting experiment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Steer {
    Hold(HoldRequest),
    Release,
    Order(OrderRequest),
    Priority(PriorityRequest),
    Migrate(MigrateRequest),
    /// With the reason.
    PurgeOutputs(String),
}

/// What is to become of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum QueueChange {
    Pause(PauseRequest),
    Resume,
    Shape(ShapeQueueRequest),
}

/// What a person does to data sets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DataAsk {
    List(ReadOptions),
    Put(PutDataRequest),
    Change(String, u32, DataChange),
}

impl DataAsk {
    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Self::List(_))
    }
}

/// What a person does with secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SecretAsk {
    List(ReadOptions),
    Set {
        name: String,
        request: SetSecretRequest,
        /// The log keeps the entry node's signature under this request. Without these random bytes, which nobody keeps,
        /// a short value could be guessed from it.
        salt: [u8; 16],
    },
    Remove {
        name: String,
        shared: bool,
    },
}

impl SecretAsk {
    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Self::List(_))
    }
}

/// What is to become of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NodeChange {
    Drain(DrainRequest),
    Undrain,
    Pin(Option<PinnedRole>),
    Label(LabelRequest),
    Reserve(Option<ReserveRequest>),
    Remove(RemoveNodeRequest),
}

/// What a bill is made for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CostRequest {
    /// `user`, `queue`, `node`, `day` or `experiment`.
    pub by: String,
    /// Time back from now, cut to whole days, UTC; 0: today.
    pub since_ms: u64,
}

/// What a person asks or changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScaleAsk {
    /// Policy, machines, providers and what was spent.
    Show(ReadOptions),
    /// What would be done now.
    Plan(ReadOptions),
    /// All machines that are remembered.
    History(ReadOptions),
    /// A bill.
    Cost(CostRequest, ReadOptions),
    /// What providers say about themselves.
    Check,
    /// Change what may be rented.
    Policy(ScalePolicyView),
    /// Rent nothing for now, or go on.
    Pause(PauseScalingRequest),
    /// Replace the table of prices.
    Prices(PricesRequest),
    /// End a rented machine: what runs there goes on elsewhere.
    End(String, EndInstanceRequest),
    /// Rent nothing for now, and give back all machines.
    ToZero(ScaleToZeroRequest),
}

/// The answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScaleAnswer {
    /// To [`ScaleAsk::Show`] and to changes.
    Show(Box<ScaleView>),
    /// To [`ScaleAsk::Plan`].
    Plan(ScalePlanView),
    /// To [`ScaleAsk::History`].
    History(ScaleHistoryView),
    /// To [`ScaleAsk::Cost`].
    Cost(CostView),
    /// To [`ScaleAsk::Check`].
    Checks(Vec<ProviderCheckView>),
}

impl ScaleAsk {
    /// Answered by any replica; checks go through the leader, who may speak with providers.
    pub(crate) fn is_read(&self) -> bool {
        match self {
            Self::Show(_) | Self::Plan(_) | Self::History(_) | Self::Cost(..) => true,
            Self::Check
            | Self::Policy(_)
            | Self::Pause(_)
            | Self::Prices(_)
            | Self::End(..)
            | Self::ToZero(_) => false,
        }
    }

    pub(crate) fn needed_role(&self) -> Role {
        match self {
            Self::Show(_) | Self::Plan(_) | Self::History(_) | Self::Cost(..) => Role::Viewer,
            Self::Check
            | Self::Policy(_)
            | Self::Pause(_)
            | Self::Prices(_)
            | Self::End(..)
            | Self::ToZero(_) => Role::Admin,
        }
    }
}

/// A backup that can be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct BackupOpened {
    /// Who has it.
    pub(crate) served_by: NodeId,
    /// Random, known to the reader alone.
    pub(crate) session: [u8; 16],
    /// What it is about.
    pub(crate) header: BackupHeader,
    /// Archives to read.
    pub(crate) archives: Vec<String>,
}
