//! Entries of the audit log and their hash chain, shared by the state machine that writes them and the clients that
//! verify them.

mod entry;

pub use entry::{Action, LedgerEntry, verify_chain};
