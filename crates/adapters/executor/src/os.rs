//! Operating system primitives: accounts, clocks, files and processes.

pub(crate) mod accounts;
pub(crate) mod beneath;
pub(crate) mod clock;
pub(crate) mod durable_file;
pub(crate) mod listeners;
pub(crate) mod login_shell;
pub(crate) mod process_tree;
pub(crate) mod process_use;
pub(crate) mod programs;
pub(crate) mod python;
pub(crate) mod remove_tree;
