//! Blobs and what is built from them: source trees, data sets, packages, replication and garbage collection.

pub(crate) mod blobs;
pub(crate) mod copies;
pub(crate) mod data;
pub(crate) mod downloads;
pub(crate) mod environment;
pub(crate) mod far;
pub(crate) mod large_blobs;
pub(crate) mod packages;
pub(crate) mod safe_trees;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use types::{BlobHash, NodeId};

use self::copies::NameCache;
use self::packages::Packages;
use crate::handle::Config;
use crate::rpc::blob_names::Names;

/// The newest change, and the number of erasures.
type TrackedVersion = (u64, usize);

/// In-memory state, private to this folder.
pub(crate) struct State {
    replicated_trees: Mutex<BTreeMap<BlobHash, u64>>,
    copies_under_way: Arc<safe_trees::CopiesUnderWay>,
    /// Large blobs that were read again before their use, with the day.
    sound_blobs: Mutex<BTreeMap<BlobHash, u64>>,
    archived_names: NameCache,
    /// The blobs of tracked entities.
    tracked_names: Mutex<Option<(TrackedVersion, Arc<Names>)>>,
    /// Purged blobs that a node has not released yet.
    unreleased: Mutex<BTreeMap<NodeId, BTreeSet<BlobHash>>>,
    packages: Packages,
    far_copies: Mutex<far::FarCopies>,
}

impl State {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            replicated_trees: Mutex::new(BTreeMap::new()),
            copies_under_way: Arc::default(),
            sound_blobs: Mutex::default(),
            archived_names: NameCache::default(),
            tracked_names: Mutex::default(),
            unreleased: Mutex::default(),
            packages: Packages::new(config.packages_directory.clone()),
            far_copies: Mutex::default(),
        }
    }
}
