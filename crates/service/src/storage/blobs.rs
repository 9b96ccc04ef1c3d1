//! Blobs: from people, to storage nodes, between nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use blobs::{COPIES, StorageNode};
use bytes::Bytes;
use futures::StreamExt as _;
use membership::failure_domain;
use state_machine::Steadiness;
use tokio::io::AsyncRead;
use types::{BlobHash, MAX_DATA_ENTRIES, NodeFacts, NodeId, SourceTree, TreeEntryKind, codec};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock, now};

/// Largest encoded tree: the most entries of a data set, with paths of 140 bytes.
pub(crate) const MAX_TREE_BYTES: u64 = 384 << 20;
/// Time for a peer to accept a stream; a live one takes milliseconds.
const STREAM_PATIENCE: Duration = Duration::from_secs(5);
/// Members without a connection that are dialled at the same time for a blob.
const DIALLED_AT_ONCE: usize = 8;

/// Blobs from this size on are read again for use once a day, and not each time.
const LARGE_BYTES: u64 = 1 << 20;
/// Blobs that are read at the same time.
const CHECKED_AT_ONCE: usize = 4;
/// Blobs that one thread reads in a row: handing a small one to a thread costs more than reading it.
const MAX_CHECK_BATCH: usize = 256;
const DAY_MS: u64 = 86_400_000;

/// Runs what waits for the disk, for each of perhaps a million files, beside the runtime.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ServiceError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| ServiceError::new(ErrorKind::Internal, "blobs", error.to_string()))
}

impl Handle {
    /// Those of `hashes` that this node lacks.
    #[must_use]
    pub fn missing_blobs(&self, hashes: &[BlobHash]) -> Vec<BlobHash> {
        self.inner.blobs.missing(hashes)
    }

    /// Stores a blob that a person sends; durable when it returns.
    ///
    /// # Errors
    /// The bytes have another hash, or the disk is full.
    pub async fn put_blob<R: AsyncRead + Unpin + Send>(
        &self,
        hash: BlobHash,
        reader: R,
    ) -> Result<(), ServiceError> {
        self.inner
            .blobs
            .put_stream(Some(hash), reader)
            .await
            .map(drop)
            .map_err(|error| blob_error(&error))
    }

    /// Bytes that an interrupted [`Self::resume_blob`] has left of a blob.
    #[must_use]
    pub fn received_bytes(&self, hash: &BlobHash) -> u64 {
        self.inner.blobs.received_bytes(hash)
    }

    /// Stores a blob from `offset` on, and keeps what has arrived if the upload breaks off.
    ///
    /// # Errors
    /// As [`Self::put_blob`], or fewer bytes than `offset` were received, or another transfer of it is under way.
    pub async fn resume_blob<R: AsyncRead + Unpin + Send>(
        &self,
        hash: BlobHash,
        offset: u64,
        reader: R,
    ) -> Result<(), ServiceError> {
        match self.inner.blobs.put_from(hash, offset, reader).await {
            Ok(true) => Ok(()),
            Ok(false) => {
                let message = format!("the upload of {hash} cannot continue at byte {offset} now");
                let error = ServiceError::new(ErrorKind::Unavailable, "upload-conflict", message);
                Err(error
                    .hint("get the offset from GET /api/v1/blobs/{hash}/upload, and try again"))
            }
            Err(error) => Err(blob_error(&error)),
        }
    }

    /// Stores many small blobs at once.
    ///
    /// # Errors
    /// One of them has another hash, or the disk is full; nothing is half stored.
    pub async fn put_blobs(&self, blobs: Vec<(BlobHash, Bytes)>) -> Result<(), ServiceError> {
        self.inner
            .blobs
            .put_many(blobs)
            .await
            .map_err(|error| blob_error(&error))
    }

    /// Those that are not on this node.
    async fn missing_here(&self, hashes: &[BlobHash]) -> Result<Vec<BlobHash>, ServiceError> {
        let (blobs, hashes) = (self.inner.blobs.clone(), hashes.to_vec());
        blocking(move || blobs.missing(&hashes)).await
    }

    /// Makes sure that all blobs are on this node, asking `first` and then every other member.
    ///
    /// # Errors
    /// Some are on no reachable member.
    pub async fn fetch_blobs(
        &self,
        hashes: &[BlobHash],
        first: &[NodeId],
    ) -> Result<(), ServiceError> {
        let mut missing = self.missing_here(hashes).await?;
        if missing.is_empty() {
            return Ok(());
        }
        let peers = self.inner.network.peers();
        // Dialling a node that is down takes seconds, for each blob.
        let mut first = first.to_vec();
        first.sort_by_key(|node| {
            !peers
                .iter()
                .any(|peer| peer.node == *node && peer.connected)
        });
        let others = peers.into_iter().filter(|peer| !first.contains(&peer.node));
        let (near, far): (Vec<_>, Vec<_>) = others.partition(|peer| peer.connected);
        let near = first
            .iter()
            .cloned()
            .chain(near.into_iter().map(|peer| peer.node));
        let near = near.filter(|node| node != self.node_id());
        let open = |node: NodeId| async move { (self.bulk_stream(&node).await, node) };
        let far = futures::stream::iter(far.into_iter().map(|peer| peer.node));
        let opened = futures::stream::iter(near).then(open);
        // Whoever is not connected is dialled, some at a time: one that is down takes its time.
        let opened = opened.chain(far.map(open).buffer_unordered(DIALLED_AT_ONCE));
        let mut opened = std::pin::pin!(opened);
        while let Some((stream, node)) = opened.next().await {
            let mut stream = match stream {
                Ok(stream) => stream,
                Err(error) => {
                    tracing::debug!(node_id = %node, %error, "no bulk stream for blobs");
                    continue;
                }
            };
            match self.inner.blobs.fetch(&mut stream, &missing).await {
                Ok(_) => {}
                // No other peer can help, and the caller must not conclude that the blobs are lost.
                Err(
                    error @ (blobs::Error::DiskFull { .. } | blobs::Error::BelowReserve { .. }),
                ) => {
                    return Err(blob_error(&error));
                }
                Err(error) => tracing::debug!(node_id = %node, %error, "blobs not fetched"),
            }
            missing = self.missing_here(&missing).await?;
            if missing.is_empty() {
                return Ok(());
            }
        }
        self.fetch_far(&missing).await;
        missing = self.missing_here(hashes).await?;
        if missing.is_empty() {
            return Ok(());
        }
        let message = format!(
            "{} of {} blobs are on no reachable node",
            missing.len(),
            hashes.len()
        );
        Err(
            ServiceError::new(ErrorKind::Unavailable, "blobs-missing", message)
                .hint("start the machine from which it was submitted, or submit it again"),
        )
    }

    /// The same for files that an experiment is about to use: those that were here are read again first, and damaged ones
    /// come from another member. Large ones once a day: they take as long to read as the experiment will.
    ///
    /// # Errors
    /// Some are on no reachable member, or only damaged.
    pub async fn fetch_sound_blobs(&self, hashes: &[BlobHash]) -> Result<(), ServiceError> {
        let fetched = BTreeSet::from_iter(self.missing_here(hashes).await?);
        if !fetched.is_empty() {
            self.fetch_blobs(hashes, &[]).await?;
        }
        let today = now().0 / DAY_MS;
        let due = hashes.iter().copied().filter(|hash| {
            let seen = lock(&self.inner.storage.sound_blobs).get(hash).copied();
            !fetched.contains(hash) && seen != Some(today)
        });
        let due: Vec<BlobHash> = due.collect();
        let batch = (due.len() / (4 * CHECKED_AT_ONCE)).clamp(1, MAX_CHECK_BATCH);
        let batches: Vec<_> = due.chunks(batch).map(<[_]>::to_vec).collect();
        let checks = futures::stream::iter(batches)
            .map(|batch| self.clone().check_again(batch, today))
            .buffer_unordered(CHECKED_AT_ONCE);
        let all: Vec<Result<bool, ServiceError>> = checks.collect().await;
        let mut are_sound = true;
        for one in all {
            are_sound &= one?;
        }
        match are_sound {
            true => Ok(()),
            false => self.fetch_blobs(hashes, &[]).await,
        }
    }

    /// [`Self::fetch_sound_blobs`] for the files of a tree. A tree of very many files is read again once a day, like a large blob.
    pub(super) async fn fetch_sound_files(
        &self,
        tree: BlobHash,
        hashes: &[BlobHash],
    ) -> Result<(), ServiceError> {
        if hashes.len() <= types::MAX_TREE_ENTRIES {
            return self.fetch_sound_blobs(hashes).await;
        }
        // Not the tree's own hash, which stands for the list alone.
        let (key, today) = (BlobHash::of(&tree.0), now().0 / DAY_MS);
        if lock(&self.inner.storage.sound_blobs).get(&key) == Some(&today) {
            return self.fetch_blobs(hashes, &[]).await;
        }
        for chunk in hashes.chunks(types::MAX_TREE_ENTRIES) {
            self.fetch_sound_blobs(chunk).await?;
        }
        lock(&self.inner.storage.sound_blobs).insert(key, today);
        Ok(())
    }

    /// Reads blobs again, and says whether all are sound. A damaged one is set aside, and missing from now on.
    async fn check_again(self, hashes: Vec<BlobHash>, today: u64) -> Result<bool, ServiceError> {
        let results = self.inner.blobs.check_all_for_use(hashes.clone()).await;
        let mut are_sound = true;
        for (hash, result) in std::iter::zip(hashes, results.map_err(|error| blob_error(&error))?) {
            match result {
                Ok(Some(bytes)) if bytes >= LARGE_BYTES => {
                    let mut sound = lock(&self.inner.storage.sound_blobs);
                    sound.retain(|_, day| *day == today);
                    sound.insert(hash, today);
                }
                Ok(_) => {}
                Err(blobs::Error::Damaged { .. }) => are_sound = false,
                Err(error) => return Err(blob_error(&error)),
            }
        }
        Ok(are_sound)
    }

    /// A source tree, from this node or from another.
    ///
    /// # Errors
    /// No reachable node has it, it is damaged, or it has too many entries.
    pub async fn source_tree(
        &self,
        tree: BlobHash,
        first: &[NodeId],
    ) -> Result<SourceTree, ServiceError> {
        self.fetch_blobs(&[tree], first).await?;
        let bytes = self
            .inner
            .blobs
            .get_bytes(&tree, MAX_TREE_BYTES)
            .await
            .map_err(|error| blob_error(&error))?;
        let bytes = bytes.ok_or_else(|| {
            ServiceError::new(
                ErrorKind::NotFound,
                "unknown-blob",
                format!("no node has the source tree {tree}"),
            )
        })?;
        decode_tree(tree, &bytes)
    }

    /// Storage nodes, those first on which what `name` stands for belongs.
    pub(crate) fn storage_for(&self, name: &BlobHash) -> Vec<NodeId> {
        let mut facts = self.member_facts();
        lend_storage(&mut facts, self.node_id());
        let storage = facts.iter().filter(|(_, facts)| facts.keeps_blobs);
        let storage: Vec<_> = storage
            .map(|(node, facts)| StorageNode {
                node: node.clone(),
                domain: failure_domain(node, &facts.labels),
            })
            .collect();
        blobs::homes(name, &storage)
    }

    /// Pushes blobs to storage nodes until min(2, storage nodes) have them.
    pub(crate) async fn copy_to_storage(
        &self,
        name: &BlobHash,
        hashes: &[BlobHash],
    ) -> Result<Vec<NodeId>, ServiceError> {
        let storage = self.storage_for(name);
        let mut copies: Vec<NodeId> = Vec::new();
        if storage.is_empty() || storage.contains(self.node_id()) {
            copies.push(self.node_id().clone());
        }
        let target = storage.len().min(COPIES);
        let mut last = String::new();
        for node in storage.into_iter().filter(|node| node != self.node_id()) {
            if copies.len() >= target {
                break;
            }
            match self.push_blobs(&node, hashes).await {
                Ok(()) => copies.push(node),
                Err(error) => last = error.message,
            }
        }
        // With one machine of two gone, one copy must do: refusing all work would help nobody.
        if copies.is_empty() {
            let message = format!("no storage node took a copy: {last}");
            return Err(
                ServiceError::new(ErrorKind::Unavailable, "no-storage", message).hint(
                    "start a machine that keeps blobs (`keeps_blobs = true`, the default on-prem)",
                ),
            );
        }
        Ok(copies)
    }

    pub(crate) async fn bulk_stream(
        &self,
        node: &NodeId,
    ) -> Result<network::BulkStream, ServiceError> {
        let unavailable =
            |message: String| ServiceError::new(ErrorKind::Unavailable, "unreachable", message);
        let open = async {
            self.connect_bulk(node).await?;
            self.inner.network.open_bulk_stream(node).await
        };
        match tokio::time::timeout(STREAM_PATIENCE, open).await {
            Ok(opened) => opened.map_err(|error| unavailable(error.to_string())),
            Err(_late) => Err(unavailable(format!("{node} opened no stream in time"))),
        }
    }

    pub(crate) async fn push_blobs(
        &self,
        node: &NodeId,
        hashes: &[BlobHash],
    ) -> Result<(), ServiceError> {
        let unavailable =
            |message: String| ServiceError::new(ErrorKind::Unavailable, "push-failed", message);
        let mut stream = self.bulk_stream(node).await?;
        self.inner
            .blobs
            .push(&mut stream, hashes)
            .await
            .map_err(|error| unavailable(error.to_string()))
    }
}

/// Where nobody keeps blobs for others, machines that stay do it for one that goes: what it alone has is gone with it.
fn lend_storage(members: &mut BTreeMap<NodeId, NodeFacts>, own: &NodeId) {
    let stays = |facts: &NodeFacts| Steadiness::of(&facts.labels) == Steadiness::OnPrem;
    let is_needed = members.get(own).is_some_and(|facts| !stays(facts));
    if is_needed && !members.values().any(|facts| facts.keeps_blobs) {
        for facts in members.values_mut() {
            facts.keeps_blobs = stays(facts);
        }
    }
}

/// Whoever sends a tree may have made it himself: what the command line captures is within the limit.
fn decode_tree(tree: BlobHash, bytes: &[u8]) -> Result<SourceTree, ServiceError> {
    let decoded = codec::decode(bytes, bytes.len()).map_err(|error| {
        ServiceError::new(
            ErrorKind::Invalid,
            "bad-tree",
            format!("blob {tree} is not a source tree: {error}"),
        )
    })?;
    let SourceTree::V1 { entries, .. } = &decoded;
    if entries.len() > MAX_DATA_ENTRIES {
        let message = format!(
            "tree {tree} has {} entries, over the limit of {MAX_DATA_ENTRIES}, which bounds the memory of nodes",
            entries.len()
        );
        return Err(
            ServiceError::new(ErrorKind::TooLarge, "too-many-files", message)
                .hint("leave data and packages out of a source tree, and pack the small files of a data set into archives"),
        );
    }
    Ok(decoded)
}

/// All file blobs of a tree.
pub(crate) fn tree_blobs(tree: &SourceTree) -> Vec<BlobHash> {
    let SourceTree::V1 { entries, git } = tree;
    let files = entries.iter().filter_map(|entry| match &entry.kind {
        TreeEntryKind::File { hash, .. } => Some(*hash),
        TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => None,
    });
    let mut hashes: Vec<_> = files.chain(git.iter().filter_map(|git| git.diff)).collect();
    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

pub(crate) fn blob_error(error: &blobs::Error) -> ServiceError {
    let kind = match error {
        blobs::Error::DiskFull { .. } | blobs::Error::BelowReserve { .. } => ErrorKind::Unavailable,
        blobs::Error::HashMismatch { .. } => ErrorKind::Invalid,
        blobs::Error::TooLarge { .. } => ErrorKind::TooLarge,
        _ => ErrorKind::Internal,
    };
    ServiceError::new(kind, "blob", error.to_string())
}

#[cfg(test)]
mod tests {
    use types::TreeEntry;

    use super::*;

    /// Of files with paths like those of COCO.
    fn tree_of(count: usize) -> Vec<u8> {
        let entry = |number: usize| TreeEntry {
            path: format!("data/coco/images/train2017/{number:012}.jpg"),
            kind: TreeEntryKind::File {
                hash: BlobHash([0; 32]),
                bytes: 150_000,
                executable: false,
            },
        };
        codec::encode(&SourceTree::V1 {
            entries: (0..count).map(entry).collect(),
            git: None,
        })
    }

    #[test]
    fn a_data_set_of_imagenets_size_is_read_and_one_over_the_limit_is_refused_by_the_server_too() {
        let name = BlobHash::of(b"a tree");
        let imagenet = decode_tree(name, &tree_of(1_300_000));
        assert_eq!(tree_blobs(&imagenet.unwrap()).len(), 1);
        let count = MAX_DATA_ENTRIES + 1;
        let bytes = tree_of(count);
        assert!((bytes.len() as u64) < MAX_TREE_BYTES / 2);
        let error = decode_tree(name, &bytes).unwrap_err();
        assert_eq!(error.kind, ErrorKind::TooLarge);
        assert!(error.message.contains(&count.to_string()), "{error:?}");
    }

    #[test]
    fn machines_that_stay_keep_blobs_for_one_that_goes_where_nobody_else_does() {
        let node = |name: &str| name.parse::<NodeId>().unwrap();
        let facts = |label: &str, keeps_blobs| NodeFacts {
            name: String::new(),
            version: String::new(),
            control_addresses: Vec::new(),
            bulk_addresses: Vec::new(),
            takes_work: true,
            may_vote: true,
            keeps_blobs,
            labels: vec![(label.to_owned(), "yes".to_owned())],
            price_microdollars_per_hour: 0,
            providers: Vec::new(),
        };
        let keepers = |own: &str, house_keeps: bool| {
            let mut members = BTreeMap::from([
                (node("house"), facts("room", house_keeps)),
                (node("other"), facts("room", false)),
                (node("spot"), facts("spot", false)),
            ]);
            lend_storage(&mut members, &node(own));
            let keepers = members.into_iter().filter(|(_, facts)| facts.keeps_blobs);
            keepers.map(|(node, _)| node).collect::<Vec<_>>()
        };
        assert_eq!(keepers("spot", false), [node("house"), node("other")]);
        assert_eq!(keepers("spot", true), [node("house")]);
        assert!(keepers("house", false).is_empty(), "it stays itself");
    }
}
