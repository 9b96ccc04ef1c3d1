//! The client half of the `muster` binary: it finds a node, speaks its REST interface and prints what comes back.
//!
//! Nothing here knows the cluster but through [`api`], the wire model.

mod audit_file;
mod backup_file;
mod capture;
mod client;
mod commands;
mod download;
mod environment;
mod error;
#[cfg(fuzzing)]
pub mod fuzzing;
mod globals;
mod inside;
mod logs;
mod output;
mod retry;
mod secret_file;
mod secret_input;
mod surroundings;
mod terminal;
#[cfg(test)]
mod test_node;
mod upload;
mod verification_file;

pub use commands::{Command, execute, plan_worker};
pub use error::Error;
pub use globals::Globals;
pub use secret_file::read_secret_file;
pub use surroundings::{Job, Surroundings, default_data_directory};
