//! The files of a job: code, data sets, checkpoints, outputs and artifacts.

pub(crate) mod artifacts;
pub(crate) mod carry_over;
pub(crate) mod checkpoints;
pub(crate) mod data;
pub(crate) mod file_order;
pub(crate) mod ignored;
pub(crate) mod layout;
pub(crate) mod mount_point;
pub(crate) mod named_paths;
pub(crate) mod outputs;
pub(crate) mod start;
pub(crate) mod submitted_log;
pub(crate) mod tool_state;
