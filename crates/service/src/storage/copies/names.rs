//! Which blobs the cluster names, and who keeps blobs: what a replica says about it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use blobs::StorageNode;
use membership::failure_domain;
use state_machine::{ArchiveContent, ClusterState, NamedBlobs, NodeRecord, fleeting_label};
use types::{AttemptToken, BlobHash, NodeId, Timestamp};

use super::failed_to;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock, view_now};
use crate::rpc::blob_names::{BlobNames, Names};
use crate::rpc::call::ReadOptions;
use crate::rpc::peer_message::{BulkMessage, BulkReply};

/// Time for a replica to answer: it may have to read archives.
const DEADLINE: Duration = Duration::from_secs(60);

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
        self.freshen(ReadOptions::default()).await?;
        let (state, time) = (self.inner.consensus.state(), self.cluster_time());
        let mut parts = vec![Arc::new(Names::of(&state.named_blobs(time)))];
        for (name, _) in state.archives() {
            if !name.starts_with("experiments") {
                continue;
            }
            let known = lock(&self.inner.storage.archived_names).get(name).cloned();
            let is_good = |known: &ArchivedNames| {
                known.purged == state.purged_count()
                    && known.good_until.is_none_or(|end| time < end)
            };
            parts.push(match known.filter(is_good) {
                Some(known) => known.names,
                None => self.read_names(name, &state, time).await?,
            });
        }
        parts.extend(self.tracked_names(&state).await?);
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

    /// The files and segments of tracked entities.
    pub(crate) async fn tracked_blob_names(&self) -> Result<Vec<BlobHash>, ServiceError> {
        match self.inner.consensus.state().change_sequences() {
            (_, 0) => Ok(Vec::new()),
            _ => self.with_index(|index, _| index.blobs(&[])).await,
        }
    }

    async fn tracked_names(
        &self,
        state: &ClusterState,
    ) -> Result<Option<Arc<Names>>, ServiceError> {
        let version = (state.change_sequences().1, state.erasures().len());
        let known = lock(&self.inner.storage.tracked_names).clone();
        if version.0 == 0 || known.as_ref().is_some_and(|(known, _)| *known == version) {
            return Ok(known.map(|(_, names)| names));
        }
        let others = self.tracked_blob_names().await?.into_iter().collect();
        let names = Arc::new(Names::of(&NamedBlobs {
            others,
            ..NamedBlobs::default()
        }));
        *lock(&self.inner.storage.tracked_names) = Some((version, Arc::clone(&names)));
        Ok(Some(names))
    }

    async fn read_names(
        &self,
        archive: &str,
        state: &ClusterState,
        time: Timestamp,
    ) -> Result<Arc<Names>, ServiceError> {
        let content = self.read_archive(archive).await?;
        let mut named = NamedBlobs::default();
        named.add_archive(&content, state, time);
        let names = Arc::new(Names::of(&named));
        let known = ArchivedNames {
            names: Arc::clone(&names),
            good_until: next_end(&content, time),
            purged: state.purged_count(),
        };
        lock(&self.inner.storage.archived_names).insert(archive.to_owned(), known);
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
        let view = self.lock_view();
        match view.get(&record.node) {
            Some(seen) => Duration::from_millis(view_now().since(seen.received_at).0) < limit,
            // Never since this node started: that may be soon.
            None => self.uptime() < limit,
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

/// What stands for the homes of all that an attempt has left so far.
pub(crate) fn place_so_far(token: &AttemptToken, node: &NodeId) -> BlobHash {
    BlobHash::of(format!("{token} on {node}").as_bytes())
}
