//! The data level that a cluster uses, and the level that each node supports.

use serde::{Deserialize, Serialize};

use crate::NodeFacts;
use crate::codec::{DATA_LEVEL, OLDEST_LEVEL};

/// A node announces its level as build metadata of its version, which nodes of every release can store.
const SEPARATOR: &str = "+level.";

/// The data level that a cluster uses. Records that predate it are at the oldest level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterLevel(u32);

impl Default for ClusterLevel {
    fn default() -> Self {
        Self(OLDEST_LEVEL)
    }
}

impl ClusterLevel {
    /// The level as a number.
    #[must_use]
    pub const fn get(self) -> u32 {
        self.0
    }

    /// Raises the level; it never goes down.
    pub fn raise(&mut self, level: u32) {
        self.0 = self.0.max(level);
    }
}

impl NodeFacts {
    /// The value of `version` for this build, such as `0.2.0+level.8`.
    #[must_use]
    pub fn own_version() -> String {
        format!("{}{SEPARATOR}{DATA_LEVEL}", env!("CARGO_PKG_VERSION"))
    }

    /// The version without the data level.
    #[must_use]
    pub fn release(&self) -> &str {
        self.version
            .split_once(SEPARATOR)
            .map_or(&self.version, |(release, _)| release)
    }

    /// The highest data level that the node supports.
    #[must_use]
    pub fn data_level(&self) -> u32 {
        let parts = self.version.split_once(SEPARATOR);
        parts.map_or(OLDEST_LEVEL, |(_, level)| {
            level.parse().unwrap_or(OLDEST_LEVEL)
        })
    }
}
