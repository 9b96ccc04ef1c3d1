//! What is to be done, and why.

use types::{ExperimentId, InstanceId, MachineOffer, Timestamp};

/// What the autoscaler wants now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// In the order in which they are done.
    pub actions: Vec<Action>,
    /// Experiments for which nothing is started, each with the reason for people.
    pub unserved: Vec<(ExperimentId, String)>,
    /// When time alone may change the decision; none: only an event does.
    pub look_again_at: Option<Timestamp>,
}

impl Decision {
    /// Time alone may change it then.
    pub(crate) fn look_again(&mut self, at: Option<Timestamp>) {
        self.look_again_at = match (self.look_again_at, at) {
            (Some(known), Some(at)) => Some(known.min(at)),
            (known, at) => known.or(at),
        };
    }
}

/// One thing to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Start a machine.
    Launch {
        /// Which kind.
        offer: MachineOffer,
        /// For whom.
        serves: Vec<ExperimentId>,
        /// With the arithmetic, for people.
        reason: String,
    },
    /// Let a machine take nothing new and end when what runs there has finished.
    Close {
        /// Which.
        instance: InstanceId,
        /// With the arithmetic, for people.
        reason: String,
    },
    /// Give back an empty machine, unless it has taken work meanwhile.
    Retire {
        /// Which.
        instance: InstanceId,
        /// With the arithmetic, for people.
        reason: String,
    },
    /// Move away what runs on a machine, by a last checkpoint where it leaves them, and end the machine.
    Evacuate {
        /// Which.
        instance: InstanceId,
        /// With the arithmetic, for people.
        reason: String,
    },
}

impl Action {
    /// Why, for people.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Launch { reason, .. }
            | Self::Close { reason, .. }
            | Self::Retire { reason, .. }
            | Self::Evacuate { reason, .. } => reason,
        }
    }
}
