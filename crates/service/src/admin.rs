//! The audit log, backups, restore and recovery.

pub(crate) mod audit;
pub(crate) mod backup;
pub mod offline;

use self::backup::session::Sessions;

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    backups: Sessions,
}
