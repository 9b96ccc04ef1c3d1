//! Copies in the far store, for what must outlive the cluster: made in the background, and asked for what no member has.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use types::BlobHash;

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock};
use crate::rpc::blob_names::BlobNames;

/// Blobs that are sent or fetched at the same time: most are small, and each takes a round trip.
const AT_ONCE: usize = 8;
/// When nothing new is named, all is looked through again after this time.
const LOOK_AGAIN: Duration = Duration::from_mins(10);

/// The far store as a node uses it.
#[derive(Clone, Debug)]
pub struct FarStore {
    /// The bucket.
    pub handle: far_store::Handle,
    /// Where it is, for people.
    pub name: String,
    /// All data sets go there, not only pinned ones.
    pub all_data: bool,
}

/// What this node knows of it.
#[derive(Debug, Default)]
pub(crate) struct FarCopies {
    /// Blobs that are there; none: it was not asked yet.
    there: Option<BTreeSet<BlobHash>>,
    /// Of what this node has to send, so many are not there yet.
    pub(crate) waiting: u64,
    /// Why the last round did not come to its end; empty if it did.
    pub(crate) problem: String,
}

impl Handle {
    /// Sends what is named and belongs to this node, every look anew, for ever.
    pub(crate) async fn keep_far(&self, far: &FarStore) {
        let mut done: Option<(BlobNames, tokio::time::Instant)> = None;
        let mut looks = tokio::time::interval(self.inner.config.copies.look);
        looks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            looks.tick().await;
            let names = match self.blob_names().await {
                Ok(names) => names,
                Err(error) => {
                    tracing::debug!(%error, "far copies not looked after");
                    continue;
                }
            };
            let is_done = |(known, at): &(BlobNames, tokio::time::Instant)| {
                *known == names && at.elapsed() < LOOK_AGAIN
            };
            if done.as_ref().is_some_and(is_done) {
                continue;
            }
            let sent = self.send_far(far, &names).await;
            let mut known = lock(&self.inner.storage.far_copies);
            match sent {
                Ok(()) => {
                    known.problem.clear();
                    drop(known);
                    done = Some((names, tokio::time::Instant::now()));
                }
                Err(error) => {
                    if known.problem.is_empty() {
                        tracing::warn!(%error, store = far.name, "upload to object storage failed");
                    }
                    known.problem = error.message;
                    // Somebody may have emptied it.
                    known.there = None;
                }
            }
        }
    }

    /// Sends what is not there yet of all that is named and has its first home here.
    async fn send_far(&self, far: &FarStore, names: &BlobNames) -> Result<(), ServiceError> {
        let known = lock(&self.inner.storage.far_copies).there.clone();
        let there = match known {
            Some(there) => there,
            None => far.handle.list().await.map_err(|error| failed(&error))?,
        };
        let mut lacking = Vec::new();
        for group in self.named_groups(names).await? {
            let is_own = names.first_home(&group.head).as_ref() == Some(self.node_id());
            if is_own && (far.all_data || !names.is_unpinned_data(&group.head)) {
                // A list of files comes after them: who finds it finds all.
                let (head, files) = (group.head, group.hashes.into_iter());
                lacking.extend(files.filter(|hash| *hash != head).chain([head]));
            }
        }
        lacking.retain(|hash| !there.contains(hash));
        {
            let mut copies = lock(&self.inner.storage.far_copies);
            copies.waiting = lacking.len() as u64;
            copies.there = Some(there);
        }
        let send = async |hash: BlobHash| {
            let opened = self.inner.blobs.open_read(&hash).await;
            let opened = opened.map_err(|error| crate::storage::blobs::blob_error(&error))?;
            let Some(file) = opened else {
                return Ok(()); // Collected meanwhile: nothing names it any more.
            };
            let sent = far.handle.put(hash, file).await;
            sent.map_err(|error| failed(&error))?;
            let mut copies = lock(&self.inner.storage.far_copies);
            copies.waiting = copies.waiting.saturating_sub(1);
            copies.there.get_or_insert_default().insert(hash);
            Ok::<_, ServiceError>(())
        };
        // After an error no upload starts, but those under way finish: a dropped one would leave its parts in the bucket.
        let has_failed = AtomicBool::new(false);
        let lacking = lacking
            .into_iter()
            .take_while(|_| !has_failed.load(Ordering::Relaxed));
        let mut sending = futures::stream::iter(lacking).map(send).buffered(AT_ONCE);
        let mut result = Ok(());
        while let Some(sent) = sending.next().await {
            has_failed.fetch_or(sent.is_err(), Ordering::Relaxed);
            result = result.and(sent);
        }
        result
    }

    /// Fetches from the far store what it has of these; what it has not, or sends damaged, stays missing.
    pub(crate) async fn fetch_far(&self, missing: &[BlobHash]) {
        let Some(far) = &self.inner.config.far_store else {
            return;
        };
        let fetch = async |hash: BlobHash| {
            let found = match far.handle.get(&hash).await {
                Ok(Some(found)) => found,
                Ok(None) => return,
                Err(error) => {
                    tracing::warn!(%hash, error = failed(&error).message, "cannot read object storage");
                    return;
                }
            };
            match self.inner.blobs.put_stream(Some(hash), found).await {
                Ok(_) => tracing::info!(%hash, "blob fetched from object storage"),
                Err(error) => tracing::warn!(%hash, %error, "blob from object storage rejected"),
            }
        };
        let fetches = futures::stream::iter(missing.to_vec()).map(fetch);
        fetches.buffer_unordered(AT_ONCE).collect::<()>().await;
    }

    /// Takes out what is in the far store: whichever node runs something fetches it from there.
    pub(crate) async fn leave_far(&self, missing: &mut BTreeSet<BlobHash>) {
        let Some(far) = self
            .inner
            .config
            .far_store
            .as_ref()
            .filter(|_| !missing.is_empty())
        else {
            return;
        };
        match far.handle.list().await {
            Ok(there) => missing.retain(|hash| !there.contains(hash)),
            Err(error) => {
                tracing::warn!(error = failed(&error).message, "cannot read object storage")
            }
        }
    }

    /// How the far store stands, in a line; empty if there is none.
    pub(crate) fn far_state(&self) -> String {
        let Some(far) = &self.inner.config.far_store else {
            return String::new();
        };
        let copies = lock(&self.inner.storage.far_copies);
        if copies.there.is_none() && copies.problem.is_empty() {
            return format!("{} was not asked yet", far.name);
        }
        match (copies.problem.as_str(), copies.waiting) {
            ("", 0) => format!("{} was complete at the last check", far.name),
            ("", waiting) => format!(
                "{} lacks {waiting} blobs, which are being uploaded",
                far.name
            ),
            (problem, _) => format!("{}: {problem}", far.name),
        }
    }
}

/// With its cause, which says all that the service answered.
fn failed(error: &far_store::Error) -> ServiceError {
    let cause = std::error::Error::source(error).map(ToString::to_string);
    let text = format!("{error}: {}", cause.unwrap_or_default());
    ServiceError::new(ErrorKind::Unavailable, "far-store", text)
}
