//! Services for the attempts that run on this node.

pub(crate) mod attempt_facts;
pub(crate) mod checkpoints;
pub(crate) mod gang;
pub(crate) mod gpu_facts;
pub(crate) mod gpu_watch;
pub(crate) mod running_artifacts;
pub(crate) mod sessions;
