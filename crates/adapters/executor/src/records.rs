//! Segment files with the records of attempts, and mirrors of those of other nodes.

pub mod mirror;
pub(crate) mod segment;
pub(crate) mod tail;
