//! What attempts produce: console output, metrics, resource samples, outputs and artifacts.

pub(crate) mod artifacts;
pub(crate) mod attempt_records;
pub(crate) mod logs;
pub(crate) mod metrics;
pub(crate) mod outputs;
pub(crate) mod points;
pub(crate) mod samples;
pub(crate) mod series;
pub(crate) mod tails;
