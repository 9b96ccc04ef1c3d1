//! Readers for the files and patterns that users bring. Each format has one reader, shared by every crate that needs it.

pub mod events;
pub mod metric_pattern;
pub mod path_pattern;
pub mod table;
pub mod text;
