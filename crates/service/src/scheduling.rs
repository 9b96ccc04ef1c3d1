//! Placement, leases and queues: the leader's side and the requests that nodes send to it.

pub(crate) mod histories;
pub(crate) mod leases;
pub(crate) mod placing;
pub(crate) mod queues;
mod restarts;
pub(crate) mod succession;

use std::sync::Mutex;

use agent::leases::LeaseTable;
use tokio::sync::Notify;
use types::WantedSet;

use self::placing::Learned;

/// In-memory state, private to this folder.
pub(crate) struct State {
    /// The term that the table belongs to, and the table.
    leases: Mutex<(u64, LeaseTable)>,
    leases_changed: Notify,
    /// An orderly stop has begun.
    is_stopping: std::sync::atomic::AtomicBool,
    wanted: tokio::sync::watch::Sender<Option<(WantedSet, bool)>>,
    experience: Mutex<Option<Learned>>,
}

impl State {
    pub(crate) fn new() -> Self {
        Self {
            leases: Mutex::new((0, LeaseTable::new())),
            leases_changed: Notify::new(),
            is_stopping: false.into(),
            wanted: tokio::sync::watch::Sender::new(None),
            experience: Mutex::default(),
        }
    }
}
