//! Authentication, users, tokens and secrets.

pub(crate) mod author;
pub(crate) mod doorkeeper;
pub(crate) mod lockout;
pub(crate) mod secrets;
pub(crate) mod tokens;
pub(crate) mod users;
