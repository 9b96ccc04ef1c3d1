//! Membership: joining, liveness, node administration and health checks.

pub(crate) mod contacts;
pub(crate) mod doctor;
pub(crate) mod join;
pub(crate) mod liveness;
pub(crate) mod machines;
pub(crate) mod members;
pub(crate) mod nodes;
pub(crate) mod removal;
pub(crate) mod way_home;
