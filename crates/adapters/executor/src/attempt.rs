//! What a node and the holder of an attempt share: its directory, files and socket protocol.

pub(crate) mod attempt_directory;
pub(crate) mod protocol;
pub(crate) mod stored;
pub(crate) mod workspace_plan;
