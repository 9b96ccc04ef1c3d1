//! Requests between nodes: message types, forwarding to the leader, and proposals.

pub(crate) mod arguments;
pub(crate) mod blob_names;
pub(crate) mod call;
pub(crate) mod caller;
pub(crate) mod peer;
pub(crate) mod peer_message;
pub(crate) mod propose;
pub(crate) mod quorum;
pub(crate) mod reach;
pub(crate) mod reads;
pub(crate) mod tracking;

use std::sync::atomic::AtomicU64;

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    /// When a member last said that it does not know this node, on the clock since boot.
    refused_at: AtomicU64,
}
