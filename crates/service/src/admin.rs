//! The audit log, backups, restore and recovery.

pub(crate) mod audit;
pub(crate) mod backup;
mod erase;
pub mod offline;

use self::backup::session::Sessions;

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    backups: Sessions,
    /// Held while an erasure is planned.
    planning_erasure: tokio::sync::Mutex<()>,
    /// Held while nodes are asked to erase.
    erasing: tokio::sync::Mutex<()>,
}
