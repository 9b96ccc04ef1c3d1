//! What a leader sees of machines beside the state: the lists of their providers, and who answers.

use state_machine::{ClusterState, Instance};
use types::{DurationMs, Timestamp};

/// A machine as its provider lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListedMachine {
    /// The provider's name of it.
    pub id: String,
    /// The token that it was launched with.
    pub client_token: String,
    /// What it is doing.
    pub state: ListedState,
    /// Why it has ended, in a person's words; empty if nobody knows.
    pub ended_because: String,
    /// For how long it ran, if it has ended and its provider knows.
    pub ran: Option<DurationMs>,
    /// Addresses to dial it at: `IP` or `IP:PORT`.
    pub addresses: Vec<String>,
    /// It carries the mark of this cluster.
    pub is_marked: bool,
}

/// What a listed machine is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListedState {
    /// Promised, not there yet.
    Starting,
    /// There.
    Running,
    /// Going, and still paid.
    Stopping,
    /// Gone for good.
    Ended,
}

/// What a provider listed: its machines of this cluster, ended ones for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    /// When it was asked, on the steady clock: whatever was launched later may be missing.
    pub asked_at: Timestamp,
    /// The machines.
    pub machines: Vec<ListedMachine>,
}

impl Listing {
    pub(crate) fn asked_by_cluster_clock(&self, clocks: Clocks) -> Timestamp {
        clocks.cluster - clocks.steady.since(self.asked_at)
    }

    /// The entry of a machine: by its name there, or by its token while that is not known.
    #[must_use]
    pub fn entry(&self, state: &ClusterState, instance: &Instance) -> Option<&ListedMachine> {
        let token = state.client_token(instance.id);
        let mut all = self.machines.iter();
        all.find(|one| match &instance.provider_id {
            Some(id) => one.id == *id,
            None => one.client_token == token,
        })
    }
}

/// What a leader sees of a machine beside the state.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sight<'a> {
    /// What its provider listed last.
    pub listing: Option<&'a Listing>,
    /// Its member answers.
    pub is_heard: bool,
    /// Its member has a vote.
    pub is_voter: bool,
}

/// The time, twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clocks {
    /// As the state has it.
    pub cluster: Timestamp,
    /// One that never steps, of this leader alone.
    pub steady: Timestamp,
}
