//! The audit log, backups, restore and recovery.

pub(crate) mod audit;
pub(crate) mod backup;
pub mod offline;
