//! Copies of blobs: made again when a machine that kept them is gone, and collected when nobody names them.
//!
//! Every node looks at what it has itself. Which names count, and which nodes keep blobs, a replica says: names travel as
//! filters of some bits each. Whoever has something that the state names offers it to the two nodes where it belongs;
//! they take what they lack.

mod checking;
pub(crate) mod names;
mod storage;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::time::Duration;

use blobs::{COPIES, Collected};
use tokio_util::sync::CancellationToken;
use types::{BlobHash, EnvironmentSpec, NodeId, SourceTree, codec};

use crate::error::ServiceError;
use crate::handle::{Handle, lock, now};
use crate::rpc::blob_names::BlobNames;
use crate::storage::blobs::{MAX_TREE_BYTES, tree_blobs};

pub(crate) use self::names::NameCache;

/// Hashes that are offered at once.
const OFFER: usize = 4_096;

/// When copies are looked after.
#[derive(Clone, Copy, Debug)]
pub struct CopyTimes {
    /// Between two looks for copies that are missing.
    pub look: Duration,
    /// Silence after which a node's copies are made again elsewhere: longer than a reboot.
    pub remake_after: Duration,
    /// Storage nodes on which everything is, where there are as many.
    pub copies: usize,
    /// Between two collections of what nobody names.
    pub collect: Duration,
    /// In which each blob is read again once.
    pub check: Duration,
    /// Bytes that are read again in a second at most.
    pub check_bytes_per_second: NonZeroU64,
}

impl Default for CopyTimes {
    fn default() -> Self {
        Self {
            look: Duration::from_secs(15),
            remake_after: Duration::from_mins(10),
            copies: COPIES,
            collect: Duration::from_hours(1),
            check: Duration::from_hours(7 * 24),
            // A week of it is 18 TiB; a disk that turns reads four times as fast.
            check_bytes_per_second: NonZeroU64::MIN.saturating_add((32 << 20) - 1),
        }
    }
}

/// What was seen to be on its nodes already.
#[derive(Default)]
struct Settled {
    /// Of which names and nodes that is.
    names: Option<BlobNames>,
    /// Everything was where it belongs.
    whole: bool,
}

/// Blobs that go together: a tree and its files, or one alone.
pub(crate) struct Group {
    pub(crate) head: BlobHash,
    pub(crate) hashes: Vec<BlobHash>,
    /// Why the files of the tree are unknown, if they are.
    unreadable: Option<String>,
}

impl Handle {
    /// Looks after copies until cancelled.
    pub async fn keep_copies(self, cancel: CancellationToken) {
        let far = async {
            match &self.inner.config.far_store {
                Some(far) => self.keep_far(far).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = cancel.cancelled() => {}
            () = far => {}
            () = self.keep_near() => {}
        }
    }

    /// Looks after copies at the members, for ever.
    async fn keep_near(&self) {
        let times = self.inner.config.copies;
        let mut settled = Settled::default();
        let mut collect = tokio::time::interval(times.collect);
        collect.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        collect.reset(); // The first one after a whole interval: a node that just started knows nobody.
        let mut look = tokio::time::interval(times.look);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = look.tick() => {
                    if let Err(error) = self.remake(&mut settled).await {
                        tracing::debug!(%error, "copies not looked after");
                    }
                }
                _ = collect.tick() => {
                    if let Err(error) = self.collect_blobs().await {
                        tracing::warn!(%error, "old blobs not collected");
                    }
                }
            }
        }
    }

    /// Offers what is here and named to the nodes where it belongs, unless nothing changed since all of it was there.
    async fn remake(&self, settled: &mut Settled) -> Result<(), ServiceError> {
        let names = self.blob_names().await?;
        if settled.whole && settled.names.as_ref() == Some(&names) {
            return Ok(());
        }
        let mut failed: BTreeSet<NodeId> = BTreeSet::new();
        let mut all_read = true;
        let mut offers: BTreeMap<NodeId, Vec<BlobHash>> = BTreeMap::new();
        for group in self.named_groups(&names).await? {
            all_read &= group.unreadable.is_none();
            let homes = names.homes_of(&group.head);
            let copies = names.copies_of(&group.head, self.inner.config.copies.copies);
            let others = homes.iter().take(copies);
            for home in others.filter(|home| *home != self.node_id()) {
                let offer = offers.entry(home.clone()).or_default();
                offer.extend(&group.hashes);
                if offer.len() >= OFFER {
                    let offer = std::mem::take(offer);
                    self.offer(home, &offer, &mut failed).await;
                }
            }
        }
        for (home, offer) in offers {
            self.offer(&home, &offer, &mut failed).await;
        }
        settled.whole = all_read && failed.is_empty();
        settled.names = Some(names);
        Ok(())
    }

    async fn offer(&self, home: &NodeId, hashes: &[BlobHash], failed: &mut BTreeSet<NodeId>) {
        if hashes.is_empty() || failed.contains(home) {
            return;
        }
        if let Err(error) = self.push_blobs(home, hashes).await {
            tracing::debug!(node_id = %home, %error, "copies not made yet");
            failed.insert(home.clone());
        }
    }

    /// What is here and named, trees with those of their files that are here.
    pub(crate) async fn named_groups(&self, names: &BlobNames) -> Result<Vec<Group>, ServiceError> {
        let (store, names) = (self.inner.blobs.clone(), names.clone());
        let listed = tokio::task::spawn_blocking(move || {
            // Damaged blobs last: one that is quarantined meanwhile is then in at least one of the lists.
            let mut all = store.list()?;
            all.extend(
                store
                    .damaged()?
                    .into_iter()
                    .filter(|hash| names.may_be_tree(hash)),
            );
            let named = all.into_iter().filter(|hash| names.may_have(hash));
            let heads = named.map(|hash| (hash, names.may_be_tree(&hash)));
            Ok::<_, blobs::Error>(heads.collect::<Vec<_>>())
        });
        let heads = match listed.await {
            Ok(listed) => listed.map_err(|error| failed_to("list blobs", &error))?,
            Err(error) => return Err(failed_to("list blobs", &error)),
        };
        let mut groups = Vec::new();
        for (head, may_be_tree) in heads {
            let mut hashes = vec![head];
            let mut unreadable = None;
            if may_be_tree {
                match self.files_here(&head).await {
                    Ok(files) => hashes.extend(files),
                    Err(why) => unreadable = Some(why),
                }
            }
            if unreadable.is_some() {
                hashes.retain(|hash| self.inner.blobs.has(hash));
            }
            groups.push(Group {
                head,
                hashes,
                unreadable,
            });
        }
        Ok(groups)
    }

    /// The files of a tree that are here, or why that is unknown.
    async fn files_here(&self, tree: &BlobHash) -> Result<Vec<BlobHash>, String> {
        let mut files = match self.inner.blobs.get_bytes(tree, MAX_TREE_BYTES).await {
            Ok(Some(bytes)) => files_of(&bytes).map_err(|error| error.to_string())?,
            Ok(None) => return Err("it is damaged or missing".to_owned()),
            Err(blobs::Error::TooLarge { .. }) => Vec::new(), // No tree of this size is accepted.
            Err(error) => return Err(error.to_string()),
        };
        files.retain(|hash| self.inner.blobs.has(hash));
        Ok(files)
    }

    /// Removes what is neither named nor pinned.
    async fn collect_blobs(&self) -> Result<(), ServiceError> {
        let kept = self.kept_blobs().await?;
        let collected = self.remove_others(kept).await?;
        if collected.blobs > 0 {
            tracing::info!(
                blobs = collected.blobs,
                bytes = collected.bytes,
                "collected unreferenced blobs"
            );
        }
        Ok(())
    }

    /// What is here and named by something. Fails if any referenced tree is unreadable: any blob could belong to it.
    pub(crate) async fn kept_blobs(&self) -> Result<BTreeSet<BlobHash>, ServiceError> {
        let names = self.blob_names().await?;
        let mut kept = BTreeSet::new();
        for group in self.named_groups(&names).await? {
            if let Some(why) = group.unreadable {
                let step = format!(
                    "read the file list {}, so no blobs are deleted on this node",
                    group.head
                );
                return Err(failed_to(&step, &why));
            }
            kept.extend(group.hashes);
        }
        let own = self.clone();
        let packages = tokio::task::spawn_blocking(move || own.package_blobs()).await;
        let packages = packages.map_err(|error| failed_to("look through packages", &error))?;
        kept.extend(packages.map_err(|error| failed_to("look through packages", &error))?);
        Ok(kept)
    }

    /// Forgets which blobs are known to be stored, after some were erased.
    pub(crate) fn forget_copies(&self) {
        lock(&self.inner.storage.replicated_trees).clear();
        *lock(&self.inner.storage.far_copies) = super::far::FarCopies::default();
    }

    async fn remove_others(&self, kept: BTreeSet<BlobHash>) -> Result<Collected, ServiceError> {
        let store = self.inner.blobs.clone();
        let collecting =
            tokio::task::spawn_blocking(move || store.collect(&|hash| kept.contains(&hash), now()));
        match collecting.await {
            Ok(collected) => collected.map_err(|error| failed_to("collect blobs", &error)),
            Err(error) => Err(failed_to("collect blobs", &error)),
        }
    }
}

fn failed_to(step: &str, error: &impl std::fmt::Display) -> ServiceError {
    let message = format!("cannot {step}: {error}");
    ServiceError::new(crate::error::ErrorKind::Internal, "copies", message)
}

/// The files of a blob that the filter of trees matched. The filter has false positives, which must not block
/// collection; only a blob that is provably something else counts as one.
fn files_of(bytes: &[u8]) -> Result<Vec<BlobHash>, codec::Error> {
    let limit = bytes.len();
    match codec::decode::<SourceTree>(bytes, limit) {
        Ok(tree) => Ok(tree_blobs(&tree)),
        Err(_)
            if !codec::is_record(bytes)
                || codec::decode::<EnvironmentSpec>(bytes, limit).is_ok() =>
        {
            Ok(Vec::new())
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_of_an_unknown_format_is_not_an_empty_tree() {
        let unknown_variant = codec::encode(&u32::MAX);
        assert!(files_of(&unknown_variant).is_err());
        assert_eq!(files_of(b"an ordinary file").unwrap(), []);
    }
}
