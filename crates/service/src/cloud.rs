//! Autoscaling: providers, instances and cost.

pub(crate) mod cost;
pub(crate) mod own_machine;
pub(crate) mod providers;
pub(crate) mod rent;
pub(crate) mod sleeping;
