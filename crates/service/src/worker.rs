//! Services for the attempts that run on this node.

pub(crate) mod attempt_facts;
pub(crate) mod checkpoints;
pub(crate) mod gang;
pub(crate) mod gpu_facts;
pub(crate) mod gpu_watch;
pub(crate) mod results;
pub(crate) mod running_artifacts;
pub(crate) mod sessions;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use types::AttemptToken;

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    checkpoints: Mutex<checkpoints::WatchedCheckpoints>,
    followers: Mutex<BTreeMap<AttemptToken, Arc<running_artifacts::Follower>>>,
    used_tickets: Mutex<sessions::UsedTickets>,
}
