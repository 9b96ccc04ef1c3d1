//! Which blobs the cluster names, and who keeps blobs: what a replica says about it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use blobs::{NameFilter, StorageNode};
use membership::failure_domain;
use serde::{Deserialize, Serialize};
use state_machine::{
    ArchiveContent, ClusterState, NamedBlobs, NodeRecord, decode_archive, fleeting_label,
};
use types::{BlobHash, NodeId, Timestamp};

use super::failed_to;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock, view_now};
use crate::rpc::peer_message::{BulkMessage, BulkReply};
use crate::worker::running_artifacts::place_so_far;

/// Time for a replica to answer: it may have to read archives.
const DEADLINE: Duration = Duration::from_secs(60);

/// Names of one archive or of the hot state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Names {
    trees: NameFilter,
    others: NameFilter,
}

impl Names {
    fn of(named: &NamedBlobs) -> Self {
        Self {
            trees: NameFilter::of(named.trees.iter()),
            others: NameFilter::of(named.others.iter()),
        }
    }
}

/// All names, and the nodes that keep blobs now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlobNames {
    parts: Vec<Arc<Names>>,
    pub(super) storage: Vec<StorageNode>,
    /// Data sets that have a number of copies of their own.
    own_copies: BTreeMap<BlobHash, u32>,
    /// Data sets that nobody has pinned.
    unpinned: BTreeSet<BlobHash>,
    /// What attempts that run have left so far, with what stands for its homes: a new list of mostly the same files does not
    /// move them all.
    so_far: BTreeMap<BlobHash, BlobHash>,
}

impl BlobNames {
    /// Whether something names it; rarely true for what nothing names.
    pub(super) fn may_have(&self, hash: &BlobHash) -> bool {
        let named = |names: &Arc<Names>| names.trees.may_have(hash) || names.others.may_have(hash);
        self.parts.iter().any(named)
    }

    /// On how many nodes a tree or a blob by itself belongs.
    pub(super) fn copies_of(&self, head: &BlobHash, ordinary: usize) -> usize {
        let own = self.own_copies.get(head).copied();
        own.map_or(ordinary, |own| usize::try_from(own).unwrap_or(usize::MAX))
    }

    /// The nodes on which it belongs, in this order.
    pub(super) fn homes_of(&self, head: &BlobHash) -> Vec<NodeId> {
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
    pub(super) fn may_be_tree(&self, hash: &BlobHash) -> bool {
        self.parts.iter().any(|names| names.trees.may_have(hash))
    }
}

/// Names of archives by their file.
pub(crate) type NameCache = Mutex<BTreeMap<String, ArchivedNames>>;

/// What an archive names, as long as nothing of it is let go.
#[derive(Clone, Debug)]
pub(crate) struct ArchivedNames {
    names: Arc<Names>,
    /// Then the time of some outputs is over.
    good_until: Option<Timestamp>,
    /// So many outputs had been deleted on somebody's word.
    purged: usize,
}

impl Handle {
    /// The names of now, from here or from a replica.
    pub(crate) async fn blob_names(&self) -> Result<BlobNames, ServiceError> {
        if self.is_replica() {
            return self.answer_blob_names().await;
        }
        let Some(replica) = self.leader().or_else(|| self.any_replica()) else {
            let message = "no member with the state is known";
            return Err(ServiceError::new(
                ErrorKind::Unavailable,
                "no-leader",
                message,
            ));
        };
        match self
            .ask_bulk(&replica, &BulkMessage::BlobNames, DEADLINE)
            .await?
        {
            BulkReply::BlobNames(names) => Ok(names),
            other => Err(failed_to(
                "learn the names of blobs",
                &format!("{replica} answered {other:?}"),
            )),
        }
    }

    /// What this replica knows, confirmed by a majority: one that was cut off must not say that a name is none.
    pub(crate) async fn answer_blob_names(&self) -> Result<BlobNames, ServiceError> {
        self.freshen(crate::ReadOptions::default()).await?;
        let (state, time) = (self.inner.consensus.state(), self.cluster_time());
        let mut parts = vec![Arc::new(Names::of(&state.named_blobs(time)))];
        for (name, _) in state.archives() {
            if !name.starts_with("experiments") {
                continue;
            }
            let known = lock(&self.inner.archived_names).get(name).cloned();
            let is_good = |known: &ArchivedNames| {
                known.purged == state.purged_count()
                    && known.good_until.is_none_or(|end| time < end)
            };
            parts.push(match known.filter(is_good) {
                Some(known) => known.names,
                None => self.read_names(name, &state, time).await?,
            });
        }
        let mut names = BlobNames {
            parts,
            storage: self.storage_nodes(&state),
            own_copies: BTreeMap::new(),
            unpinned: BTreeSet::new(),
            so_far: BTreeMap::new(),
        };
        for (_, attempt) in state.active() {
            let kept = attempt.ranks.iter().filter_map(|rank| {
                let kept = rank.artifacts.as_ref()?;
                Some((
                    kept.tree,
                    place_so_far(&attempt.token, &rank.placement.node),
                ))
            });
            names.so_far.extend(kept);
        }
        let mut pinned = BTreeSet::new();
        for (_, set) in state.data_sets() {
            for version in &set.versions {
                if set.copies > 0 {
                    let copies = names.own_copies.entry(version.tree).or_default();
                    *copies = set.copies.max(*copies);
                }
                match version.pinned_by {
                    Some(_) => pinned.insert(version.tree),
                    None => names.unpinned.insert(version.tree),
                };
            }
        }
        // The same content may be pinned by another name.
        names.unpinned.retain(|tree| !pinned.contains(tree));
        Ok(names)
    }

    async fn read_names(
        &self,
        archive: &str,
        state: &ClusterState,
        time: Timestamp,
    ) -> Result<Arc<Names>, ServiceError> {
        let read = self.inner.consensus.archive(archive).await;
        let bytes = read.map_err(|error| failed_to("read an archive", &error))?;
        let content = decode_archive(&bytes.unwrap_or_default());
        let mut named = NamedBlobs::default();
        let content = content.map_err(|error| failed_to("read an archive", &error))?;
        named.add_archive(&content, state, time);
        let names = Arc::new(Names::of(&named));
        let known = ArchivedNames {
            names: Arc::clone(&names),
            good_until: next_end(&content, time),
            purged: state.purged_count(),
        };
        lock(&self.inner.archived_names).insert(archive.to_owned(), known);
        Ok(names)
    }

    /// Nodes whose copies count: they keep blobs, stay, and were heard of lately. If none is like that, all that keep any.
    pub(crate) fn storage_nodes(&self, state: &ClusterState) -> Vec<StorageNode> {
        let keeps = |record: &&NodeRecord| record.facts.keeps_blobs;
        let stays = |record: &&NodeRecord| {
            !record.draining && fleeting_label(&record.labels).is_none() && self.is_heard(record)
        };
        let mut chosen: Vec<_> = state.nodes().filter(keeps).filter(stays).collect();
        if chosen.is_empty() {
            chosen = state.nodes().filter(keeps).collect();
        }
        let node = |record: &NodeRecord| StorageNode {
            node: record.node.clone(),
            domain: failure_domain(&record.node, &record.labels),
        };
        chosen.into_iter().map(node).collect()
    }

    fn is_heard(&self, record: &NodeRecord) -> bool {
        let limit = self.inner.config.copies.remake_after;
        if record.node == *self.node_id() {
            return true;
        }
        let view = lock(&self.inner.view);
        match view.get(&record.node) {
            Some(seen) => Duration::from_millis(view_now().since(seen.received_at).0) < limit,
            // Never since this node started: that may be soon.
            None => self.inner.started_at.elapsed() < limit,
        }
    }
}

/// When the next outputs of an archive are not kept any more.
fn next_end(content: &ArchiveContent, time: Timestamp) -> Option<Timestamp> {
    let ArchiveContent::Experiments { entries, .. } = content else {
        return None;
    };
    let ends = entries.iter().filter_map(|one| one.outputs_until());
    ends.filter(|end| *end > time).min()
}
