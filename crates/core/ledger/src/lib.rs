//! Entries of the audit log and their hash chain, shared by the state machine that writes them and the clients that
//! verify them.

mod argument;
mod entry;
mod message;
pub mod messages;

pub use argument::{Argument, Part};
pub use entry::{Action, LedgerEntry, verify_chain};
pub use message::Message;
