//! Events that tracking clients send to this node. They are appended to a local journal before they are acknowledged, and
//! later sealed into replicated blobs (decision 023).

mod files;
mod leaving;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::tracking::{Edit, Id, Part, Summary};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::{BoxFuture, join_all};
use state_machine::Target;
use tokio::time::Instant;
use types::{AttemptToken, NodeId, Role};

use self::files::{Files, SEGMENT_BYTES};
use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock};
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{BulkMessage, BulkReply};
use crate::storage::blobs::{blob_error, blocking};

/// Journals are synced, and checked for sealing, this often.
const TICK: Duration = Duration::from_secs(1);
/// Events wait a twentieth of their journal's age before they are sealed, within these bounds. A week-long run then has
/// about 2,000 segments.
const SEAL_AFTER: (Duration, Duration) = (Duration::from_secs(10), Duration::from_mins(5));
/// A journal without new events for this long is closed.
const CLOSE_AFTER: Duration = Duration::from_mins(10);
/// Time for another node to seal a journal.
const SEAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Journals that are sealed at once.
const CONCURRENT_SEALS: usize = 8;

/// The open journals of this node.
#[derive(Default)]
pub(super) struct Journals {
    open: Mutex<BTreeMap<Id, Arc<Journal>>>,
    opened: tokio::sync::Notify,
}

struct Journal {
    files: Files,
    /// Held while events are appended, and throughout a seal that closes the journal.
    writing: tokio::sync::Mutex<Writing>,
    sealing: tokio::sync::Mutex<()>,
}

struct Writing {
    /// Users whom the leader has allowed to write.
    allowed: Vec<String>,
    /// Callers whose events need no audit entry, by their job if they are one, and whether that job executes the run.
    known: Vec<(Option<AttemptToken>, bool)>,
    /// The job that wrote last. Its node may be terminated soon after it ends.
    job: Option<AttemptToken>,
    opened_at: Instant,
    written_at: Instant,
    /// When the oldest unsealed event came.
    unsealed_since: Option<Instant>,
    unsealed_bytes: usize,
    is_closed: bool,
}

impl Handle {
    /// False while a starting node does not know the members yet.
    fn is_only_member(&self) -> bool {
        self.member_facts().len() == 1
    }

    fn journal_directory(&self) -> PathBuf {
        self.inner.config.tracking.journal_directory.clone()
    }

    fn journal(&self, id: Id) -> Arc<Journal> {
        let journals = &self.inner.records.journals;
        let mut open = lock(&journals.open);
        Arc::clone(open.entry(id).or_insert_with(|| {
            journals.opened.notify_waiters();
            let writing = Writing {
                allowed: Vec::new(),
                known: Vec::new(),
                job: None,
                opened_at: Instant::now(),
                written_at: Instant::now(),
                unsealed_since: None,
                unsealed_bytes: 0,
                is_closed: false,
            };
            Arc::new(Journal {
                files: Files::new(self.journal_directory().join(id.to_string())),
                writing: writing.into(),
                sealing: tokio::sync::Mutex::default(),
            })
        }))
    }

    /// Whether it has a journal here with a writer that needs no further checks.
    pub(crate) fn has_journal(&self, id: Id) -> bool {
        let journal = lock(&self.inner.records.journals.open).get(&id).cloned();
        journal.is_some_and(|journal| {
            journal
                .writing
                .try_lock()
                .is_ok_and(|writing| !writing.known.is_empty())
        })
    }

    /// What [`Self::append_frames`] was told about this caller since the journal was opened.
    pub(crate) async fn known_writer(&self, id: Id, job: Option<AttemptToken>) -> Option<bool> {
        let journal = lock(&self.inner.records.journals.open).get(&id).cloned()?;
        let writing = journal.writing.lock().await;
        let known = writing
            .known
            .iter()
            .find(|(known, _)| *known == job && !writing.is_closed);
        known.map(|(_, is_own)| *is_own)
    }

    /// Appends frames from `records::journal`. On return they survive a kill of this process.
    pub(crate) async fn append_frames(
        &self,
        caller: &Caller,
        (job, is_own): (Option<AttemptToken>, Option<bool>),
        id: Id,
        frames: Vec<u8>,
    ) -> Result<(), ServiceError> {
        self.inner
            .blobs
            .check_room(frames.len() as u64)
            .map_err(|error| blob_error(&error))?;
        loop {
            let journal = self.journal(id);
            let mut writing = journal.writing.lock().await;
            if writing.is_closed {
                continue;
            }
            if caller.role < Role::Member || !writing.allowed.contains(&caller.user) {
                let register = vec![Edit::Writer(self.node_id().clone(), true)];
                self.change(caller, Target::Any(id), register, None).await?;
                writing.allowed.push(caller.user.clone());
            }
            if let Some(known) = is_own
                .map(|is_own| (job, is_own))
                .filter(|known| !writing.known.contains(known))
            {
                writing.known.push(known);
            }
            (writing.job, writing.written_at) = (job, Instant::now());
            writing.unsealed_since.get_or_insert_with(Instant::now);
            writing.unsealed_bytes += frames.len();
            let files = journal.files.clone();
            return blocking(move || files.append(&frames))
                .await?
                .map_err(failed);
        }
    }

    /// Seals and closes the journals of `id` on every node that answers. Returns the names of the members that still have one.
    /// Their background tasks try again.
    pub(crate) async fn close_journals(&self, id: Id) -> Result<Vec<String>, ServiceError> {
        let mut writers = vec![self.node_id().clone()];
        if !self.is_only_member() {
            let entity = self.entity(id, vec![Part::Events]).await?;
            writers.extend(
                entity
                    .into_iter()
                    .flat_map(|entity| entity.writers)
                    .filter(|writer| writer != self.node_id()),
            );
        }
        let closings = writers
            .iter()
            .map(|writer| self.close_journal_on(writer, id));
        let mut open = Vec::new();
        for (writer, result) in writers.iter().zip(join_all(closings).await) {
            if let Err(error) = result {
                tracing::warn!(%id, %error, "journal not sealed yet");
                open.extend(
                    self.member_facts()
                        .get(writer)
                        .map(|facts| facts.name.clone()),
                );
            }
        }
        Ok(open)
    }

    /// Has a node seal and close its journal of `id`, if it has one.
    pub(crate) async fn close_journal_on(
        &self,
        writer: &NodeId,
        id: Id,
    ) -> Result<(), ServiceError> {
        if writer == self.node_id() {
            return self.answer_seal(id).await;
        }
        if self.data_level() < 9 {
            return Err(ServiceError::new(
                ErrorKind::Conflict,
                "upgrade-required",
                "this needs release 0.3 on every node",
            ));
        }
        let message = BulkMessage::SealJournal(types::codec::Requires, id);
        self.ask_bulk(writer, &message, SEAL_TIMEOUT)
            .await
            .map(drop)
    }

    pub(crate) fn answer_seal(&self, id: Id) -> BoxFuture<'_, Result<(), ServiceError>> {
        let open = lock(&self.inner.records.journals.open).get(&id).cloned();
        // A node that has just started may not have opened those of its earlier process yet.
        let is_left = || self.journal_directory().join(id.to_string()).exists();
        let journal = open.or_else(|| is_left().then(|| self.journal(id)));
        let handle = self.clone();
        Box::pin(async move {
            let Some(journal) = journal else {
                return Ok(());
            };
            // It must not stop halfway if the caller gives up.
            let sealing =
                tokio::spawn(async move { handle.seal_journal(id, &journal, true).await });
            sealing
                .await
                .map_err(|error| failed(std::io::Error::other(error)))?
        })
    }

    /// Deletes the journal of `id` without sealing it.
    pub(crate) async fn discard_journal(&self, id: Id) -> Result<(), ServiceError> {
        let journal = self.journal(id);
        let _sealing = journal.sealing.lock().await;
        let mut writing = journal.writing.lock().await;
        self.remove_journal(id, &journal, &mut writing).await
    }

    async fn remove_journal(
        &self,
        id: Id,
        journal: &Journal,
        writing: &mut Writing,
    ) -> Result<(), ServiceError> {
        if !writing.is_closed {
            let files = journal.files.clone();
            blocking(move || files.remove_all())
                .await?
                .map_err(failed)?;
            writing.is_closed = true;
            lock(&self.inner.records.journals.open).remove(&id);
        }
        Ok(())
    }

    async fn seal_journal(
        &self,
        id: Id,
        journal: &Journal,
        close: bool,
    ) -> Result<(), ServiceError> {
        let _sealing = journal.sealing.lock().await;
        let mut writing = journal.writing.lock().await;
        if writing.is_closed {
            return Ok(());
        }
        let files = journal.files.clone();
        let numbers = blocking(move || files.rotate()).await?.map_err(failed)?;
        let unsealed = (
            writing.unsealed_since.take(),
            std::mem::take(&mut writing.unsealed_bytes),
        );
        let closing = close.then_some(writing);
        let committed = self
            .commit_segments(id, &journal.files, &numbers, close)
            .await;
        let mut writing = match closing {
            Some(writing) => writing,
            None => journal.writing.lock().await,
        };
        match committed {
            Ok(()) if !close => Ok(()),
            Err(error) if error.kind != ErrorKind::NotFound => {
                writing.unsealed_since = unsealed.0.or(writing.unsealed_since);
                writing.unsealed_bytes += unsealed.1;
                Err(error)
            }
            // Closed, or the entity no longer exists.
            Ok(()) | Err(_) => self.remove_journal(id, journal, &mut writing).await,
        }
    }

    async fn commit_segments(
        &self,
        id: Id,
        files: &Files,
        numbers: &[u64],
        close: bool,
    ) -> Result<(), ServiceError> {
        // A node that was down during an erasure must not copy what it still has.
        if !numbers.is_empty()
            && !self.is_only_member()
            && self.entity(id, Vec::new()).await?.is_none()
        {
            return Err(ServiceError::new(
                ErrorKind::NotFound,
                "erased",
                format!("{id} no longer exists"),
            ));
        }
        let mut summaries = BTreeMap::new();
        let mut segments = Vec::new();
        for number in numbers.iter().copied() {
            let files = files.clone();
            let read = blocking(move || {
                files
                    .read(number)
                    .map(|bytes| (summarize(&bytes, &mut summaries), bytes, summaries))
            });
            let (summarized, bytes, all) = read.await?.map_err(failed)?;
            summarized?;
            summaries = all;
            if !bytes.is_empty() {
                let hash = self
                    .inner
                    .blobs
                    .put_bytes(bytes.into())
                    .await
                    .map_err(|error| blob_error(&error))?;
                self.copy_to_storage(&hash, &[hash]).await?;
                segments.push(Edit::Segment(hash));
            }
        }
        let metrics = summaries
            .into_iter()
            .map(|(name, summary)| Edit::Metric(name, summary));
        let done = close.then(|| Edit::Writer(self.node_id().clone(), false));
        let edits: Vec<_> = metrics.chain(segments).chain(done).collect();
        if !edits.is_empty() {
            self.change(&Caller::node(Role::Admin), Target::Any(id), edits, None)
                .await?;
        }
        let (files, numbers) = (files.clone(), numbers.to_vec());
        blocking(move || {
            numbers
                .into_iter()
                .try_for_each(|number| files.remove(number))
        })
        .await?
        .map_err(failed)
    }

    /// Syncs and seals journals, starting with those that an earlier process left. Never returns.
    pub(crate) async fn keep_journals(&self) {
        let directory = self.journal_directory();
        match blocking(move || files::names(&directory))
            .await
            .and_then(|listed| listed.map_err(failed))
        {
            Ok(left) => left.into_iter().for_each(|id| drop(self.journal(id))),
            Err(error) => tracing::error!(%error, "journals of an earlier process not found"),
        }
        // Apart from sealing, which waits while there is no quorum.
        let syncing = self.for_open_journals(async |_, journal: Arc<Journal>| {
            blocking(move || journal.files.sync())
                .await?
                .map_err(failed)
        });
        let sealing = self.for_open_journals(async |id, journal: Arc<Journal>| {
            self.seal_if_due(id, &journal).await
        });
        tokio::join!(syncing, sealing);
    }

    async fn for_open_journals<F: Future<Output = Result<(), ServiceError>>>(
        &self,
        work: impl Fn(Id, Arc<Journal>) -> F,
    ) {
        let journals = &self.inner.records.journals;
        loop {
            let opened = journals.opened.notified();
            if lock(&journals.open).is_empty() {
                opened.await;
            }
            tokio::time::sleep(TICK).await;
            let open = lock(&journals.open).clone();
            let tasks: Vec<_> = open
                .into_iter()
                .map(|(id, journal)| work(id, journal))
                .collect();
            let results: Vec<_> = futures::stream::iter(tasks)
                .buffer_unordered(CONCURRENT_SEALS)
                .collect()
                .await;
            if let Some(error) = results.into_iter().find_map(Result::err) {
                tracing::debug!(%error, "journal not synced or sealed yet");
            }
        }
    }

    async fn seal_if_due(&self, id: Id, journal: &Journal) -> Result<(), ServiceError> {
        let writing = journal.writing.lock().await;
        let has_ended = |job: AttemptToken| {
            self.inner
                .executor
                .running()
                .iter()
                .all(|status| status.token != job)
        };
        let close = writing.allowed.is_empty()
            || writing.written_at.elapsed() >= CLOSE_AFTER
            || writing.job.is_some_and(has_ended);
        let wait = (writing.opened_at.elapsed() / 20).clamp(SEAL_AFTER.0, SEAL_AFTER.1);
        let is_due = writing.unsealed_bytes >= SEGMENT_BYTES
            || writing
                .unsealed_since
                .is_some_and(|since| since.elapsed() >= wait);
        drop(writing);
        if close || is_due {
            self.seal_journal(id, journal, close).await?;
        }
        Ok(())
    }

    /// The first journal file of `id` whose number is at least `from`.
    pub(crate) async fn answer_journal(
        &self,
        id: Id,
        from: u64,
    ) -> Result<BulkReply, ServiceError> {
        let files = Files::new(self.journal_directory().join(id.to_string()));
        let found = blocking(move || files.read_from(from))
            .await?
            .map_err(failed)?;
        Ok(BulkReply::Journal(
            types::codec::Requires,
            found.map(|(number, bytes)| (number, Bytes::from(bytes))),
        ))
    }

    /// The metric summaries of the journal of `id`.
    pub(crate) async fn answer_journal_metrics(&self, id: Id) -> Result<BulkReply, ServiceError> {
        let files = Files::new(self.journal_directory().join(id.to_string()));
        let read = blocking(move || {
            let (mut summaries, mut from) = (BTreeMap::new(), 0);
            while let Some((number, bytes)) = files.read_from(from).map_err(failed)? {
                summarize(&bytes, &mut summaries)?;
                from = number + 1;
            }
            Ok(summaries.into_iter().collect())
        });
        Ok(BulkReply::JournalMetrics(
            types::codec::Requires,
            read.await.flatten()?,
        ))
    }
}

fn summarize(frames: &[u8], summaries: &mut BTreeMap<String, Summary>) -> Result<(), ServiceError> {
    ::records::journal::summarize(frames, summaries)
        .map_err(|error| ServiceError::new(ErrorKind::Internal, "journal", error.to_string()))
}

/// Usually a full disk, so clients should retry.
#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn failed(error: std::io::Error) -> ServiceError {
    ServiceError::new(
        ErrorKind::Unavailable,
        "journal",
        format!("cannot use the journal of tracking events: {error}"),
    )
}
