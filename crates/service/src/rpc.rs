//! Requests between nodes: message types, forwarding to the leader, and proposals.

pub(crate) mod call;
pub(crate) mod peer;
pub(crate) mod peer_message;
pub(crate) mod propose;
pub(crate) mod quorum;
pub(crate) mod reach;
