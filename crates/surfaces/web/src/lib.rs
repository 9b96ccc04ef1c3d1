//! The files of the web UI, which `build.rs` builds from `ui/`. `rest` serves them.

mod files;

pub use files::{File, find};
