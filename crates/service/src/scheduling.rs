//! Placement, leases and queues: the leader's side and the requests that nodes send to it.

pub(crate) mod histories;
pub(crate) mod leases;
pub(crate) mod placing;
pub(crate) mod succession;
