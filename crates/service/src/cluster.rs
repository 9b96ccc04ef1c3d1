//! Membership: joining, liveness, node administration and health checks.

pub(crate) mod contacts;
pub(crate) mod doctor;
pub(crate) mod hosts;
pub(crate) mod join;
pub(crate) mod liveness;
pub(crate) mod machines;
pub(crate) mod members;
pub(crate) mod nodes;
pub(crate) mod removal;
pub(crate) mod upgrade;
pub(crate) mod way_home;

use std::sync::{Arc, Mutex};

use tokio::sync::Notify;

use self::liveness::Liveness;

/// In-memory state, private to this folder.
pub(crate) struct State {
    /// Held while machines try to reach each other.
    finding_contacts: Arc<tokio::sync::Mutex<()>>,
    /// Version of the member list that the network acts on.
    members_in_force: tokio::sync::watch::Sender<u64>,
    liveness: Mutex<Liveness>,
    speak_up: Notify,
    /// By whom and why this node was taken out of the cluster.
    removed: tokio::sync::watch::Sender<Option<String>>,
}

impl State {
    pub(crate) fn new() -> Self {
        Self {
            finding_contacts: Arc::default(),
            members_in_force: tokio::sync::watch::Sender::new(0),
            liveness: Mutex::new(Liveness::new()),
            speak_up: Notify::new(),
            removed: tokio::sync::watch::Sender::new(None),
        }
    }
}
