//! What the blobs of each machine are there for, and what would go, or goes, because nothing needs it.

use std::collections::BTreeSet;
use std::time::Duration;

use api::{BlobsView, StorageView};
use futures::future::join_all;
use types::codec::Requires;
use types::{BlobHash, DurationMs, NodeId, Role};

use super::failed_to;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock, now};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{BulkMessage, BulkReply, StoredBlobs};
use crate::storage::blobs::blocking;

/// Time for a machine to look through its blobs.
const PATIENCE: Duration = Duration::from_secs(60);
/// How long `muster purge` waits for a node to free the space.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// Hashes in one message.
const RELEASE_BATCH: usize = 200_000;

impl Handle {
    /// What the blobs of every machine are there for; with `remove`, what nothing needs goes now.
    ///
    /// # Errors
    /// Only an administrator removes; no majority answers. A machine that does not answer says so in its line.
    pub async fn storage(
        &self,
        caller: &Caller,
        remove: bool,
        read: ReadOptions,
    ) -> Result<StorageView, ServiceError> {
        if remove && caller.role != Role::Admin {
            let message = "only an administrator removes blobs";
            let error = ServiceError::new(ErrorKind::Forbidden, "not-allowed", message);
            return Err(error.hint("each machine does it by itself every hour"));
        }
        let nodes = self.nodes(caller, read).await?.body.nodes;
        let asked = nodes.into_iter().map(async |node| {
            let stored = self.storage_of(&node.id, remove).await;
            let (stored, silent) = match stored {
                Ok(stored) => (stored, String::new()),
                Err(error) => (StoredBlobs::default(), error.message),
            };
            api::NodeStorageView {
                node: node.name,
                named: stored.named,
                fresh: stored.fresh,
                removable: stored.removable,
                far: stored.far,
                silent,
            }
        });
        Ok(StorageView {
            nodes: join_all(asked).await,
            removed: remove,
        })
    }

    async fn storage_of(&self, id: &str, remove: bool) -> Result<StoredBlobs, ServiceError> {
        let node = id.parse::<NodeId>();
        let node = node.map_err(|error| failed_to("ask", &error))?;
        if node == *self.node_id() {
            return self.stored_blobs(remove).await;
        }
        let message = BulkMessage::Storage { remove };
        match self.ask_bulk(&node, &message, PATIENCE).await? {
            BulkReply::Storage(stored) => Ok(stored),
            other => Err(failed_to("count blobs", &format!("it answered {other:?}"))),
        }
    }

    /// Tells every node that these blobs were purged. [`Self::send_releases`] repeats it for those that fail.
    pub(crate) async fn release_blobs(&self, hashes: Vec<BlobHash>) {
        let members = self.member_facts().into_keys();
        for node in members.filter(|node| node == self.node_id() || self.data_level() >= 9) {
            let mut unreleased = lock(&self.inner.storage.unreleased);
            unreleased.entry(node).or_default().extend(&hashes);
        }
        self.send_releases().await;
    }

    /// Sends each node the purged blobs that it has not released yet. After a restart of this node, they wait for collection.
    pub(crate) async fn send_releases(&self) {
        let unreleased = &self.inner.storage.unreleased;
        let mut pending = std::mem::take(&mut *lock(unreleased));
        if pending.is_empty() {
            return;
        }
        let members = self.member_facts();
        pending.retain(|node, _| members.contains_key(node));
        let sent = pending.into_iter().map(async |(node, hashes)| {
            if let Err(error) = self.release_on(&node, &hashes).await {
                tracing::debug!(%node, %error, "purged blobs not released yet");
                lock(unreleased).entry(node).or_default().extend(hashes);
            }
        });
        join_all(sent).await;
    }

    async fn release_on(
        &self,
        node: &NodeId,
        hashes: &BTreeSet<BlobHash>,
    ) -> Result<(), ServiceError> {
        for batch in Vec::from_iter(hashes.iter().copied()).chunks(RELEASE_BATCH) {
            if node == self.node_id() {
                self.answer_release(batch.to_vec()).await?;
            } else {
                let message = BulkMessage::Release(Requires, batch.to_vec());
                self.ask_bulk(node, &message, RELEASE_TIMEOUT).await?;
            }
        }
        Ok(())
    }

    /// Collection still keeps whatever else references them. An upload of the same content that is not referenced yet has an hour
    /// for that, unless the disk is full.
    pub(crate) async fn answer_release(
        &self,
        hashes: Vec<BlobHash>,
    ) -> Result<BulkReply, ServiceError> {
        let store = self.inner.blobs.clone();
        let is_full = store.check_room(0).is_err();
        let until = if is_full {
            now() - DurationMs::from_secs(1)
        } else {
            now() + DurationMs::from_secs(3_600)
        };
        let unpinned = hashes.clone();
        blocking(move || (unpinned.iter()).try_for_each(|hash| store.unpin(hash, until)))
            .await?
            .map_err(|error| failed_to("release blobs", &error))?;

        let is_here = |hash: &BlobHash| self.inner.blobs.has(hash);
        if is_full && hashes.iter().any(is_here) {
            let kept = self.kept_blobs().await?;
            let unneeded = Vec::from_iter(hashes.into_iter().filter(|hash| !kept.contains(hash)));
            self.remove_others(kept).await?;
            // Replication that started before the purge renews pins.
            if unneeded.iter().any(is_here) {
                return Err(failed_to("release blobs", &"some were pinned again"));
            }
        }
        Ok(BulkReply::Done)
    }

    /// Counts the blobs of this node; with `remove`, those that nothing needs go.
    pub(crate) async fn stored_blobs(&self, remove: bool) -> Result<StoredBlobs, ServiceError> {
        let kept = self.kept_blobs().await?;
        let (store, own) = (self.inner.blobs.clone(), kept.clone());
        let counted = tokio::task::spawn_blocking(move || count(&store, &own)).await;
        let counted = counted.map_err(|error| failed_to("count blobs", &error))?;
        let mut stored = counted.map_err(|error| failed_to("count blobs", &error))?;
        if remove {
            let gone = self.remove_others(kept).await?;
            stored.removable = BlobsView {
                count: gone.blobs,
                bytes: gone.bytes,
            };
        }
        stored.far = self.far_state();
        Ok(stored)
    }
}

fn count(store: &blobs::Handle, kept: &BTreeSet<BlobHash>) -> Result<StoredBlobs, blobs::Error> {
    let mut stored = StoredBlobs::default();
    let now = now();
    for hash in store.list()? {
        let Some(bytes) = store.size(&hash) else {
            continue; // It went meanwhile.
        };
        let is_fresh = store.pinned_until(&hash).is_some_and(|until| until > now);
        let part = match (kept.contains(&hash), is_fresh) {
            (true, _) => &mut stored.named,
            (false, true) => &mut stored.fresh,
            (false, false) => &mut stored.removable,
        };
        part.count += 1;
        part.bytes += bytes;
    }
    Ok(stored)
}
