//! Reads the events of a tracked run, from its segments and from the journals of its writers.

use std::collections::BTreeSet;
use std::time::Duration;

use ::records::Timeline;
use ::records::journal::{self, SeenFrames};
use ::tracking::events::{self, Event};
use ::tracking::{Entity, Id, Part, Summary};
use api::LogItem;
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use types::codec::Requires;
use types::{BlobHash, NodeId, Record, Role};

use crate::error::ServiceError;
use crate::handle::Handle;
use crate::records::attempt_records::broken;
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

/// The segments and frames that a reader has had.
#[derive(Default)]
struct Seen {
    segments: BTreeSet<BlobHash>,
    frames: SeenFrames,
}

/// Where the records are that clients reported for an entity, in the order in which they arrived.
pub(super) struct ClientRecords {
    pub(super) segments: Vec<BlobHash>,
    pub(super) unsealed: Vec<Bytes>,
    /// A sentence for each writer that did not answer.
    pub(super) gaps: Vec<String>,
}

impl Handle {
    /// An entity of any kind.
    pub(crate) fn entity(
        &self,
        id: Id,
        parts: Vec<Part>,
    ) -> BoxFuture<'_, Result<Option<Entity>, ServiceError>> {
        // Boxed, because answering it may read records and so come back here.
        Box::pin(async move {
            let caller = Caller::node(Role::Viewer);
            let page = self
                .ask_page(&caller, TrackingRequest::Get(id, parts))
                .await?;
            Ok(page.entities.into_iter().next())
        })
    }

    /// `entity` must be loaded with [`Part::Events`].
    pub(super) async fn client_records(
        &self,
        entity: &Entity,
    ) -> Result<ClientRecords, ServiceError> {
        let (mut unsealed, mut gaps) = (Vec::new(), Vec::new());
        for writer in &entity.writers {
            if let Err(error) = self.read_journal(writer, entity.id, &mut unsealed).await {
                let name = self
                    .member_facts()
                    .get(writer)
                    .map(|facts| facts.name.clone());
                // The journals of a removed node are gone for good.
                gaps.extend(name.map(|name| {
                    format!("node {name} may have further points, and does not answer: {error}")
                }));
            }
        }
        // Whatever left a journal since `entity` was read is in a segment now.
        let again = match entity.writers.is_empty() {
            true => None,
            false => self.entity(entity.id, vec![Part::Events]).await?,
        };
        let segments = again.as_ref().unwrap_or(entity).segments.clone();
        self.fetch_blobs(&segments, &[]).await?;
        Ok(ClientRecords {
            segments,
            unsealed,
            gaps,
        })
    }

    pub(super) async fn sealed_journal(&self, hash: BlobHash) -> Result<Bytes, ServiceError> {
        let bytes = self.inner.blobs.get_bytes(&hash, MAX_SEGMENT_BYTES).await;
        let bytes = bytes.map_err(|error| blob_error(&error))?;
        bytes.ok_or_else(|| broken(format!("the segment {hash} is missing")))
    }

    /// Passes the events of `entity`, loaded with [`Part::Events`], that are not in `seen` to `take`, as they arrived.
    async fn each_event(
        &self,
        entity: &Entity,
        seen: &mut Seen,
        mut take: impl FnMut(Event),
    ) -> Result<(), ServiceError> {
        let found = self.client_records(entity).await?;
        let timeline = Timeline::default();
        let mut take = |record| journal::event_of(record).into_iter().for_each(&mut take);
        for hash in found.segments {
            if seen.segments.insert(hash) {
                take_frames(
                    &self.sealed_journal(hash).await?,
                    &timeline,
                    &mut seen.frames,
                    &mut take,
                )?;
            }
        }
        (found.unsealed.iter())
            .try_for_each(|bytes| take_frames(bytes, &timeline, &mut seen.frames, &mut take))
    }

    async fn read_journal(
        &self,
        writer: &NodeId,
        id: Id,
        files: &mut Vec<Bytes>,
    ) -> Result<(), ServiceError> {
        let mut from = 0;
        loop {
            let answer = match writer == self.node_id() {
                true => self.answer_journal(id, from).await?,
                false => {
                    self.ask_bulk(
                        writer,
                        &BulkMessage::Journal(Requires, id, from),
                        WRITER_TIMEOUT,
                    )
                    .await?
                }
            };
            let BulkReply::Journal(_, Some((number, bytes))) = answer else {
                return Ok(());
            };
            files.push(bytes);
            from = number + 1;
        }
    }

    /// The metric summaries in a writer's journal. `None` if it is a member, and does not answer.
    pub(super) async fn journal_metrics(
        &self,
        writer: &NodeId,
        id: Id,
    ) -> Option<Vec<(String, Summary)>> {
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
            Ok(BulkReply::JournalMetrics(_, summaries)) => Some(summaries),
            Ok(_) | Err(_) => (!self.member_facts().contains_key(writer)).then(Vec::new),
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
                if let Event::Console(at, text, _) = event {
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

pub(super) fn take_frames(
    bytes: &[u8],
    timeline: &Timeline,
    seen: &mut SeenFrames,
    take: &mut impl FnMut(Record),
) -> Result<(), ServiceError> {
    for frame in events::frames(bytes).filter(|frame| seen.insert(frame)) {
        let decoded =
            journal::decode(frame, timeline).map_err(|error| broken(error.to_string()))?;
        decoded.into_iter().for_each(&mut *take);
    }
    Ok(())
}
