//! A replica's search index over experiments and tracked entities, in SQLite.
//!
//! It is derived from the replicated state, its archives and the records of attempts, and can be deleted while the node is
//! stopped. Every call blocks.

mod cursor;
mod error;
mod read;
mod schema;
mod search;
mod write;

pub use error::Error;
pub use read::Sweep;
pub use schema::{Index, Progress, Ticket};
pub use write::{Job, Summarized, Update};
