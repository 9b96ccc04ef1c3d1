//! Reads the events of a tracked run, from its segments and from the journals of its writers.

use std::collections::BTreeSet;
use std::time::Duration;

use ::tracking::events::{self, Event};
use ::tracking::{Entity, Id, Part, Summary};
use api::LogItem;
use bytes::Bytes;
use tokio::sync::mpsc;
use types::codec::Requires;
use types::{BlobHash, NodeId, Role};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::records::logs::LogOptions;
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{BulkMessage, BulkReply};
use crate::rpc::tracking::TrackingRequest;
use crate::storage::blobs::blob_error;
use crate::views::tracking::end_of;

/// Time for a writer to answer. One that is down is left out; its events appear when it returns.
const WRITER_TIMEOUT: Duration = Duration::from_secs(2);
/// Largest segment: 4 MiB and a last frame.
const MAX_SEGMENT_BYTES: u64 = 16 << 20;
/// How often a followed console is read again.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The segments and frames that a reader has had. A client's retry repeats a frame, and so does a seal during a read.
#[derive(Default)]
pub(crate) struct Seen {
    segments: BTreeSet<BlobHash>,
    frames: BTreeSet<BlobHash>,
}

impl Handle {
    /// An entity of any kind.
    pub(crate) async fn entity(
        &self,
        id: Id,
        parts: Vec<Part>,
    ) -> Result<Option<Entity>, ServiceError> {
        let page = self
            .ask_page(&Caller::node(Role::Viewer), TrackingRequest::Get(id, parts))
            .await?;
        Ok(page.entities.into_iter().next())
    }

    /// Passes the events of `entity`, loaded with [`Part::Events`], to `take` in the order in which they arrived.
    pub(crate) async fn each_event(
        &self,
        entity: &Entity,
        seen: &mut Seen,
        mut take: impl FnMut(Event),
    ) -> Result<(), ServiceError> {
        let mut unsealed = Vec::new();
        for writer in &entity.writers {
            unsealed.extend(self.journal_of(writer, entity.id).await);
        }
        // Whatever left a journal since `entity` was read is in a segment now.
        let again = match entity.writers.is_empty() {
            true => None,
            false => self.entity(entity.id, vec![Part::Events]).await?,
        };
        let segments = again.as_ref().unwrap_or(entity).segments.iter().copied();
        let segments: Vec<_> = segments
            .filter(|hash| seen.segments.insert(*hash))
            .collect();
        self.fetch_blobs(&segments, &[]).await?;
        for hash in segments {
            let bytes = self.inner.blobs.get_bytes(&hash, MAX_SEGMENT_BYTES).await;
            let bytes = bytes.map_err(|error| blob_error(&error))?;
            take_frames(&bytes.unwrap_or_default(), seen, &mut take)?;
        }
        unsealed
            .iter()
            .try_for_each(|bytes| take_frames(bytes, seen, &mut take))
    }

    async fn journal_of(&self, writer: &NodeId, id: Id) -> Vec<Bytes> {
        let (mut files, mut from) = (Vec::new(), 0);
        loop {
            let answer = match writer == self.node_id() {
                true => self.answer_journal(id, from).await,
                false => {
                    self.ask_bulk(
                        writer,
                        &BulkMessage::Journal(Requires, id, from),
                        WRITER_TIMEOUT,
                    )
                    .await
                }
            };
            let Ok(BulkReply::Journal(_, Some((number, bytes)))) = answer else {
                return files;
            };
            files.push(bytes);
            from = number + 1;
        }
    }

    /// The metric summaries in a writer's journal.
    pub(super) async fn journal_metrics(&self, writer: &NodeId, id: Id) -> Vec<(String, Summary)> {
        let answer = match writer == self.node_id() {
            true => self.answer_journal_metrics(id).await,
            false => {
                self.ask_bulk(
                    writer,
                    &BulkMessage::JournalMetrics(Requires, id),
                    WRITER_TIMEOUT,
                )
                .await
            }
        };
        match answer {
            Ok(BulkReply::JournalMetrics(_, summaries)) => summaries,
            Ok(_) | Err(_) => Vec::new(),
        }
    }

    /// Sends the console output that a client reported, then the run's end if it has one.
    pub(super) async fn send_console(
        &self,
        mut entity: Entity,
        mut options: LogOptions,
        sender: &mpsc::Sender<Result<LogItem, ServiceError>>,
    ) -> Result<(), ServiceError> {
        let (mut seen, mut next) = (Seen::default(), 0);
        loop {
            let mut lines = Vec::new();
            self.each_event(&entity, &mut seen, |event| {
                if let Event::Console(at, text) = event {
                    lines.extend(text.lines().map(|line| (at, format!("{line}\n"))));
                }
            })
            .await?;
            let count = lines.len() as u64;
            let tail = options
                .last_lines
                .take()
                .map(|last| count.saturating_sub(last));
            let first = tail.or(options.from.first().copied()).unwrap_or(0);
            let console = (next..)
                .zip(lines)
                .filter(|(sequence, _)| *sequence >= first);
            let console = console.map(|(sequence, (at, text))| LogItem::Console {
                attempt: 1,
                rank: None,
                sequence,
                at: at.0,
                stream: "stdout".to_owned(),
                text,
            });
            let end = end_of(&entity).map(|cause| LogItem::End { cause });
            let is_over = end.is_some() || !options.follow;
            for item in console.chain(end) {
                if sender.send(Ok(item)).await.is_err() {
                    return Ok(());
                }
            }
            if is_over
                || tokio::time::timeout(FOLLOW_INTERVAL, sender.closed())
                    .await
                    .is_ok()
            {
                return Ok(());
            }
            next += count;
            match self.entity(entity.id, vec![Part::Events]).await {
                Ok(Some(newer)) => entity = newer,
                Ok(None) => return Ok(()),
                Err(error) => tracing::debug!(%error, "followed run not refreshed"),
            }
        }
    }
}

fn take_frames(
    bytes: &[u8],
    seen: &mut Seen,
    take: &mut impl FnMut(Event),
) -> Result<(), ServiceError> {
    for frame in events::frames(bytes).filter(|frame| seen.frames.insert(BlobHash::of(frame))) {
        let decoded = events::decode(frame).map_err(|error| {
            ServiceError::new(ErrorKind::Internal, "segment", error.to_string())
        })?;
        decoded.into_iter().for_each(&mut *take);
    }
    Ok(())
}
