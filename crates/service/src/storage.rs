//! Blobs and what is built from them: source trees, data sets, packages, replication and garbage collection.

pub(crate) mod blobs;
pub(crate) mod copies;
pub(crate) mod data;
pub(crate) mod environment;
pub(crate) mod far;
pub(crate) mod large_blobs;
pub(crate) mod packages;
pub(crate) mod safe_trees;
