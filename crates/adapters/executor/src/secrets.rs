//! Delivery of secrets to jobs, and their redaction from output.

pub(crate) mod delivery;
pub(crate) mod hidden;
