//! Authentication, users, tokens and secrets.

pub(crate) mod author;
pub(crate) mod doorkeeper;
pub(crate) mod lockout;
pub(crate) mod secrets;
pub(crate) mod tokens;
pub(crate) mod users;

use std::sync::Mutex;

use self::doorkeeper::Doorkeeper;

/// In-memory state, private to this folder.
#[derive(Default)]
pub(crate) struct State {
    doorkeeper: Mutex<Doorkeeper>,
}
