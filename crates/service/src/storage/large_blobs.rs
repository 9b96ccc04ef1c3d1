//! Trees with their files, brought to this node: large files from several members at once, the others one member after the other.

use std::collections::BTreeMap;
use std::path::PathBuf;

use futures::future::join_all;
use types::{BlobHash, SourceTree, TreeEntryKind};

use crate::error::ServiceError;
use crate::handle::Handle;

/// From this size on: below, asking who has it costs more than it saves.
const LARGE_BYTES: u64 = 32 << 20;
/// Members that are asked at once; more do not fill a link any better.
const SOURCES: usize = 4;

impl Handle {
    /// Brings a tree and its files to this node, sound; with the path of each file here.
    ///
    /// # Errors
    /// No member that answers has all of it.
    pub async fn bring_tree(
        &self,
        tree: BlobHash,
    ) -> Result<(SourceTree, BTreeMap<BlobHash, PathBuf>), ServiceError> {
        let (name, tree) = (tree, self.source_tree(tree, &[]).await?);
        self.fetch_large(&tree).await;
        let SourceTree::V1 { entries, .. } = &tree;
        let hashes = entries.iter().filter_map(|entry| match entry.kind {
            TreeEntryKind::File { hash, .. } => Some(hash),
            TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => None,
        });
        let hashes: Vec<_> = hashes.collect();
        self.fetch_sound_files(name, &hashes).await?;
        let files = hashes.into_iter();
        let files = files.map(|hash| (hash, self.inner.blobs.path(&hash)));
        let files = files.collect();
        Ok((tree, files))
    }

    /// Fetches the large files of a tree. Whatever does not come this way is still missing afterwards, and asked for as
    /// everything else.
    async fn fetch_large(&self, tree: &SourceTree) {
        let SourceTree::V1 { entries, .. } = tree;
        let large = entries.iter().filter_map(|entry| match entry.kind {
            TreeEntryKind::File { hash, bytes, .. } if bytes >= LARGE_BYTES => Some(hash),
            TreeEntryKind::File { .. }
            | TreeEntryKind::Symlink { .. }
            | TreeEntryKind::Directory => None,
        });
        let large: Vec<BlobHash> = large.collect();
        for hash in self.inner.blobs.missing(&large) {
            let peers = self.inner.network.peers().into_iter();
            let near = peers.filter(|peer| peer.connected);
            let opened = near.map(async |peer| self.bulk_stream(&peer.node).await);
            let opened = join_all(opened).await.into_iter().flatten(); // Who does not answer is left out.
            let holders = join_all(opened.map(async |mut stream| {
                let has = self.inner.blobs.ask(&mut stream, &[hash]).await;
                has.is_ok_and(|found| !found.is_empty()).then_some(stream)
            }));
            let holders: Vec<_> = holders.await.into_iter().flatten().take(SOURCES).collect();
            if holders.len() < 2 {
                continue; // Of one alone it comes sooner in one piece: nobody cuts it into chunks first.
            }
            match self.inner.blobs.fetch_parts(holders, hash).await {
                Ok(Some(sent)) => tracing::info!(%hash, ?sent, "large blob fetched"),
                Ok(None) => {}
                Err(error) => tracing::debug!(%hash, %error, "large blob not fetched by parts"),
            }
        }
    }
}
