//! The blobs that the cluster references, in the compact form that a replica sends to other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blobs::{NameFilter, StorageNode};
use serde::{Deserialize, Serialize};
use state_machine::NamedBlobs;
use types::{BlobHash, NodeId};

/// Names of one archive or of the hot state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Names {
    trees: NameFilter,
    others: NameFilter,
}

impl Names {
    pub(crate) fn of(named: &NamedBlobs) -> Self {
        Self {
            trees: NameFilter::of(named.trees.iter()),
            others: NameFilter::of(named.others.iter()),
        }
    }
}

/// All names, and the nodes that keep blobs now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobNames {
    pub(crate) parts: Vec<Arc<Names>>,
    pub(crate) storage: Vec<StorageNode>,
    /// Data sets that have a number of copies of their own.
    pub(crate) own_copies: BTreeMap<BlobHash, u32>,
    /// Data sets that nobody has pinned.
    pub(crate) unpinned: BTreeSet<BlobHash>,
    /// What attempts that run have left so far, with what stands for its homes: a new list of mostly the same files does not
    /// move them all.
    pub(crate) so_far: BTreeMap<BlobHash, BlobHash>,
}

impl BlobNames {
    /// Whether something names it; rarely true for what nothing names.
    pub(crate) fn may_have(&self, hash: &BlobHash) -> bool {
        let named = |names: &Arc<Names>| names.trees.may_have(hash) || names.others.may_have(hash);
        self.parts.iter().any(named)
    }

    /// On how many nodes a tree or a blob by itself belongs.
    pub(crate) fn copies_of(&self, head: &BlobHash, ordinary: usize) -> usize {
        let own = self.own_copies.get(head).copied();
        own.map_or(ordinary, |own| usize::try_from(own).unwrap_or(usize::MAX))
    }

    /// The nodes on which it belongs, in this order.
    pub(crate) fn homes_of(&self, head: &BlobHash) -> Vec<NodeId> {
        let place = self.so_far.get(head).unwrap_or(head);
        blobs::homes(place, &self.storage)
    }

    /// The first of them.
    pub(crate) fn first_home(&self, head: &BlobHash) -> Option<NodeId> {
        self.homes_of(head).into_iter().next()
    }

    /// It is a data set, and nobody has pinned it.
    pub(crate) fn is_unpinned_data(&self, head: &BlobHash) -> bool {
        self.unpinned.contains(head)
    }

    /// Whether it is named as a source tree.
    pub(crate) fn may_be_tree(&self, hash: &BlobHash) -> bool {
        self.parts.iter().any(|names| names.trees.may_have(hash))
    }
}
