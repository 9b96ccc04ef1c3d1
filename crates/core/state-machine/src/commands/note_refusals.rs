//! A node tells the cluster that somebody tries to get in.

use ledger::{Action, messages};
use serde::{Deserialize, Serialize};

use crate::outcome::{Outcome, RefusalCode};
use crate::state::{ClusterState, Context};

/// Longest source: an IPv6 address with a peer id.
const MAX_SOURCE_BYTES: usize = 128;

/// Where somebody was refused. Appended only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Entrance {
    /// Tokens of people, over HTTP.
    Http,
    /// Join tokens, on the control plane.
    Join,
    /// Connections of machines that are no members.
    Connection,
}

/// Refused entries from one source, or from all: counted by a node, which says it seldom (see `service::doorkeeper`), so
/// that nobody fills the ledger by knocking.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoteRefusals {
    /// Where.
    pub entrance: Entrance,
    /// Who: an address, a peer id, or `all sources`.
    pub source: String,
    /// How often since the last word about it.
    pub times: u64,
    /// Locked out for so long; 0: not.
    pub locked_out_ms: u64,
}

impl NoteRefusals {
    pub(crate) fn apply(&self, state: &mut ClusterState, context: &mut Context<'_>) -> Outcome {
        let plain = |c: char| c.is_ascii_graphic() || c == ' ';
        if self.source.len() > MAX_SOURCE_BYTES || !self.source.chars().all(plain) {
            let message = messages::invalid_source(&MAX_SOURCE_BYTES);
            return Outcome::refused(RefusalCode::Invalid, message);
        }
        let what = match self.entrance {
            Entrance::Http => messages::bad_user_tokens(),
            Entrance::Join => messages::bad_join_tokens(),
            Entrance::Connection => messages::unauthenticated_connections(),
        };
        let mut detail = messages::entry_refused(&self.times, &what, &self.source);
        if self.locked_out_ms > 0 {
            detail = messages::with_lockout(&detail, &(self.locked_out_ms / 1_000));
        }
        state.record(context, Action::EntryRefused, None, detail);
        Outcome::Done
    }
}
