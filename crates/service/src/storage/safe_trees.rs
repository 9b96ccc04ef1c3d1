//! Trees whose files must outlive the machine that they came to: copied to storage nodes by tasks that outlive the request,
//! and, if they were stored before, only asked for where they are.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use blobs::COPIES;
use tokio::sync::watch;
use types::{BlobHash, NodeId, SourceTree, Timestamp, TreeEntryKind};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock, now};
use crate::storage::blobs::{blob_error, blocking, tree_blobs};

/// Time for which a tree counts as secured: half of the pin that a put gives it.
const SECURED_MS: u64 = 12 * 3_600_000;
/// Trees that are remembered as stored twice; a day's worth of a busy team.
const MAX_REMEMBERED_TREES: usize = 4_096;

/// Longest wait until a machine says which files of a tree it has: it looks for each on its disk.
const ANSWER_PATIENCE: Duration = Duration::from_secs(60);

/// How a copy ended; none while it is being made.
type Outcome = Option<Result<(), ServiceError>>;

/// Copies that are being made, by their trees.
#[derive(Debug, Default)]
pub(crate) struct CopiesUnderWay(Mutex<BTreeMap<BlobHash, watch::Receiver<Outcome>>>);

impl CopiesUnderWay {
    /// Begins to copy a tree, or joins whoever does already, and waits for so long. The copy goes on all the same.
    async fn wait(
        self: &Arc<Self>,
        tree: BlobHash,
        copy: impl Future<Output = Result<(), ServiceError>> + Send + 'static,
        patience: Duration,
    ) -> Result<(), ServiceError> {
        let mut outcome = self.join(tree, copy);
        let ended = tokio::time::timeout(patience, outcome.wait_for(Option::is_some)).await;
        match ended {
            Ok(Ok(ended)) => ended.clone().unwrap_or(Ok(())),
            Ok(Err(_panicked)) => {
                let message = "the task that copies the files ended unexpectedly";
                Err(ServiceError::new(ErrorKind::Internal, "copies", message))
            }
            Err(_elapsed) => {
                let message = format!(
                    "the files are still being copied to another machine after {} s",
                    patience.as_secs()
                );
                let error = ServiceError::new(ErrorKind::Unavailable, "slow-copy", message);
                Err(error.hint("the copy continues: try again, and check the network between the nodes if it stays slow"))
            }
        }
    }

    fn join(
        self: &Arc<Self>,
        tree: BlobHash,
        copy: impl Future<Output = Result<(), ServiceError>> + Send + 'static,
    ) -> watch::Receiver<Outcome> {
        let mut under_way = lock(&self.0);
        // One whose task is gone without having removed it does not count.
        let known = under_way.get(&tree);
        if let Some(known) = known.filter(|known| known.has_changed().is_ok()) {
            return known.clone();
        }
        let (sender, receiver) = watch::channel(None);
        under_way.insert(tree, receiver.clone());
        let own = Arc::clone(self);
        tokio::spawn(async move {
            let copied = copy.await;
            lock(&own.0).remove(&tree);
            sender.send_replace(Some(copied));
        });
        receiver
    }
}

/// How a tree is kept that was stored before.
#[derive(Debug)]
pub(crate) struct StoredTree {
    /// Paths of files that no machine that answers has.
    pub(crate) lost: Vec<String>,
    /// As many storage nodes have all of it as should.
    pub(crate) is_safe: bool,
}

/// Longest wait for copies of a source tree on other storage nodes.
pub(crate) const REPLICATION_PATIENCE: Duration = Duration::from_secs(600);

impl Handle {
    /// Makes sure that a source tree and its files are durable here and on another storage node (invariant 16). What takes
    /// longer than `patience` goes on without the caller, and whoever asks again waits for the same copy.
    pub(crate) async fn secure_tree(
        &self,
        tree: BlobHash,
        patience: Duration,
    ) -> Result<(), ServiceError> {
        if self.is_secured(&tree) {
            return Ok(());
        }
        let own = self.clone();
        let copy = async move { own.copy_tree(tree).await };
        self.inner
            .storage
            .copies_under_way
            .wait(tree, copy, patience)
            .await
    }

    fn is_secured(&self, tree: &BlobHash) -> bool {
        let secured = lock(&self.inner.storage.replicated_trees)
            .get(tree)
            .copied();
        secured.is_some_and(|at| now().since(Timestamp(at)).0 < SECURED_MS)
    }

    async fn copy_tree(&self, tree: BlobHash) -> Result<(), ServiceError> {
        let mut hashes = tree_blobs(&self.source_tree(tree, &[]).await?);
        hashes.push(tree);
        // From now on until the state names them nothing may collect them.
        let mut missing = self.renew_here(hashes.clone()).await?;
        if !missing.is_empty() {
            // A submission that is tried again at another node finds there what was copied from the first.
            if let Err(error) = self.fetch_blobs(&missing, &[]).await {
                tracing::debug!(%error, "no member has all blobs of a submitted tree");
            }
            missing = self.renew_here(missing).await?;
        }
        if !missing.is_empty() {
            let message = format!(
                "{} blobs of the source tree were not sent to this node, the first is {}",
                missing.len(),
                missing[0]
            );
            return Err(
                ServiceError::new(ErrorKind::Invalid, "blobs-missing", message)
                    .hint("send them with PUT /api/v1/blobs/{hash} before the submission"),
            );
        }
        self.copy_to_storage(&tree, &hashes).await?;
        let mut remembered = lock(&self.inner.storage.replicated_trees);
        if remembered.len() >= MAX_REMEMBERED_TREES {
            remembered.clear();
        }
        remembered.insert(tree, now().0);
        Ok(())
    }

    /// Looks where the files of a tree are that was stored before, and has them stay there for a day; only the list of them
    /// comes to this node. Fewer copies than there should be are made again by whoever has one.
    ///
    /// # Errors
    /// No machine that answers has the list.
    pub(crate) async fn stored_tree(&self, tree: BlobHash) -> Result<StoredTree, ServiceError> {
        let list = self.source_tree(tree, &[]).await?;
        let mut hashes = tree_blobs(&list);
        hashes.push(tree);
        hashes.sort_unstable();
        let storage = self.storage_for(&tree);
        let target = storage.len().min(COPIES);
        let missing = self.renew_here(hashes.clone()).await?;
        let mut lacking = BTreeSet::from_iter(missing);
        if lacking.is_empty() && self.is_secured(&tree) {
            return Ok(StoredTree {
                lost: Vec::new(),
                is_safe: true,
            });
        }
        let is_whole = lacking.is_empty() && storage.contains(self.node_id());
        let mut whole = usize::from(is_whole);
        let others = storage.iter().filter(|node| *node != self.node_id());
        let asked = others
            .clone()
            .take(target)
            .map(|node| self.whats_at(node, &hashes));
        for had in futures::future::join_all(asked).await {
            whole += usize::from(had.len() == hashes.len());
            lacking.retain(|hash| had.binary_search(hash).is_err());
        }
        let peers = self.inner.network.peers().into_iter();
        let peers = peers.map(|peer| peer.node);
        let peers = peers.filter(|node| !storage.contains(node));
        let rest: Vec<NodeId> = others.skip(target).cloned().chain(peers).collect();
        for node in &rest {
            if lacking.is_empty() {
                break;
            }
            let had = self.whats_at(node, &hashes).await;
            whole += usize::from(had.len() == hashes.len() && storage.contains(node));
            lacking.retain(|hash| had.binary_search(hash).is_err());
        }
        self.leave_far(&mut lacking).await;
        Ok(StoredTree {
            lost: paths_of(&list, &lacking),
            is_safe: whole >= target,
        })
    }

    /// Those that are not here; the others stay for a day.
    async fn renew_here(&self, hashes: Vec<BlobHash>) -> Result<Vec<BlobHash>, ServiceError> {
        let blobs = self.inner.blobs.clone();
        let lacking = blocking(move || {
            let renewed = |hash| match blobs.renew(&hash, now()) {
                Ok(is_here) => (!is_here).then_some(Ok(hash)),
                Err(error) => Some(Err(error)),
            };
            hashes.into_iter().filter_map(renewed).collect()
        });
        let lacking: Result<_, blobs::Error> = lacking.await?;
        lacking.map_err(|error| blob_error(&error))
    }

    /// Which of these a machine has, which keeps them for a day; none if it does not say so in time.
    async fn whats_at(&self, node: &NodeId, hashes: &[BlobHash]) -> Vec<BlobHash> {
        let asked = tokio::time::timeout(ANSWER_PATIENCE, self.offer_blobs(node, hashes));
        match asked.await {
            Ok(Ok(had)) => had,
            Ok(Err(error)) => {
                tracing::debug!(node_id = %node, %error, "not asked for files that it may have");
                Vec::new()
            }
            Err(_elapsed) => {
                tracing::warn!(node_id = %node, "does not say which files it has");
                Vec::new()
            }
        }
    }

    async fn offer_blobs(
        &self,
        node: &NodeId,
        hashes: &[BlobHash],
    ) -> Result<Vec<BlobHash>, ServiceError> {
        let mut stream = self.bulk_stream(node).await?;
        let had = self.inner.blobs.offer(&mut stream, hashes).await;
        had.map_err(|error| blob_error(&error))
    }
}

/// Where these are in a tree; a patch of uncommitted changes has no path of its own.
fn paths_of(tree: &SourceTree, wanted: &BTreeSet<BlobHash>) -> Vec<String> {
    let SourceTree::V1 { entries, git } = tree;
    let paths = entries.iter().filter_map(|entry| match &entry.kind {
        TreeEntryKind::File { hash, .. } if wanted.contains(hash) => Some(entry.path.clone()),
        TreeEntryKind::File { .. } | TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => {
            None
        }
    });
    let patch = git.iter().filter_map(|git| git.diff);
    let patch = patch.filter(|patch| wanted.contains(patch));
    paths
        .chain(patch.map(|_| "the patch of uncommitted changes".to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::Notify;

    use super::*;

    #[tokio::test]
    async fn a_copy_outlives_who_asked_for_it_and_a_second_request_joins_it() {
        let copies = Arc::new(CopiesUnderWay::default());
        let (tree, begun) = (BlobHash::of(b"a tree"), Arc::new(AtomicUsize::new(0)));
        let whole = Arc::new(Notify::new());
        let copy = || {
            let (begun, whole) = (Arc::clone(&begun), Arc::clone(&whole));
            async move {
                begun.fetch_add(1, Ordering::Relaxed);
                whole.notified().await;
                Ok(())
            }
        };
        let minute = Duration::from_secs(60);
        let late = copies.wait(tree, copy(), Duration::ZERO).await;
        let late = late.unwrap_err();
        assert_eq!(
            (late.code.as_str(), late.kind),
            ("slow-copy", ErrorKind::Unavailable)
        );
        whole.notify_one();
        copies.wait(tree, copy(), minute).await.unwrap();
        assert_eq!(begun.load(Ordering::Relaxed), 1);
        // It is over: the next one is another.
        whole.notify_one();
        copies.wait(tree, copy(), minute).await.unwrap();
        assert_eq!(begun.load(Ordering::Relaxed), 2);
    }
}
