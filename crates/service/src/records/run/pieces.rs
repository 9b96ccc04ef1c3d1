//! The parts in which a run's records are stored. A reader holds one sealed part in memory at a time.

use std::sync::Arc;

use ::records::journal::SeenFrames;
use ::records::{Bounds, Plan, Point, Stream, Survey, Timeline};
use bytes::Bytes;
use state_machine::Attempt;
use types::{BlobHash, Record, RecordBody, SegmentRef, decode_frames};

use crate::error::ServiceError;
use crate::handle::Handle;
use crate::records::attempt_records::{self, RecordReader, broken, segment_bytes};
use crate::records::tracked::{ClientRecords, take_frames};

/// Reads of an open tail, of up to 1 MiB each: a tail is at most a segment.
const MAX_TAIL_ROUNDS: u32 = 32;

pub(super) struct Piece {
    content: Content,
    /// Of its points, once the run is surveyed.
    pub(super) bounds: Bounds,
    /// See [`hide_replaced`].
    other_jobs: Vec<Arc<(Timeline, Plan)>>,
}

enum Content {
    /// Segments can overlap, so the records before the sequence number `from` are skipped.
    Segment {
        attempt: u32,
        segment: SegmentRef,
        from: u64,
    },
    /// The points and media of an attempt that are in no segment.
    Tail {
        attempt: u32,
        records: Vec<Record>,
    },
    SealedJournal(BlobHash),
    OpenJournal(Bytes),
}

impl From<Content> for Piece {
    fn from(content: Content) -> Self {
        Self {
            content,
            bounds: Bounds::EMPTY,
            other_jobs: Vec::new(),
        }
    }
}

/// With a sentence if the latest points may be missing.
pub(super) async fn of_attempt(
    handle: &Handle,
    attempt: &Attempt,
    rank: u32,
) -> Result<(Vec<Piece>, Option<String>), ServiceError> {
    let (mut pieces, mut records) = (Vec::new(), Vec::new());
    let is_wanted = |record: &Record| {
        matches!(
            record.body,
            RecordBody::Scalar { .. } | RecordBody::Media(..) | RecordBody::KeptRows(..)
        )
    };
    let mut reader = RecordReader::new(handle, (attempt, rank), 0);
    while let Some(stored) = reader.next_piece() {
        if let attempt_records::Piece::Segment(segment) = stored {
            handle.fetch_blobs(&[segment.hash], &segment.copies).await?;
            let (attempt, from) = (attempt.token.attempt, reader.next());
            pieces.push(
                Content::Segment {
                    attempt,
                    segment: segment.clone(),
                    from,
                }
                .into(),
            );
            reader.skip(segment);
        } else {
            records.extend(reader.read(stored).await?.into_iter().filter(is_wanted));
        }
    }
    for _round in 0..MAX_TAIL_ROUNDS {
        if reader.is_over() {
            break;
        }
        let (new, has_ended) = reader.tail(0).await?;
        let is_last = new.is_empty() || has_ended;
        records.extend(new.into_iter().filter(is_wanted));
        if is_last {
            break;
        }
    }
    pieces.push(
        Content::Tail {
            attempt: attempt.token.attempt,
            records,
        }
        .into(),
    );
    let gap = reader.take_owner_error().map(|error| {
        format!("the job's node may have further points, and does not answer: {error}")
    });
    Ok((pieces, gap))
}

pub(super) fn of_clients(found: ClientRecords) -> impl Iterator<Item = Piece> {
    let sealed = found.segments.into_iter().map(Content::SealedJournal);
    sealed
        .chain(found.unsealed.into_iter().map(Content::OpenJournal))
        .map(Piece::from)
}

/// Hides the points that the attempts of a job replaced. A run is read with one job's attempts, but several jobs may evaluate a model.
pub(super) async fn hide_replaced(
    handle: &Handle,
    pieces: &mut [Piece],
    timeline: Timeline,
) -> Result<(), ServiceError> {
    let (mut survey, mut seen) = (Survey::default(), SeenFrames::default());
    for piece in &*pieces {
        let add = |name: &str, stream, point| survey.add(name, stream, point);
        piece.read(handle, &timeline, &mut seen, add).await?;
    }
    let plan = Plan::result(&survey, &timeline);
    let job = Arc::new((timeline, plan));
    for piece in pieces {
        piece.other_jobs.push(Arc::clone(&job));
    }
    Ok(())
}

impl Piece {
    fn is_hidden(&self, record: &Record) -> bool {
        self.other_jobs.iter().any(|job| {
            let (timeline, plan) = &**job;
            let stream = Stream {
                attempt: timeline.number_of(record.origin.attempt),
                source: record.origin.source,
            };
            Point::of(record).is_some_and(|(name, point)| !plan.keeps(name, stream, point.step))
        })
    }

    /// Its blob, if it is sealed and always gives the same points.
    pub(super) const fn hash(&self) -> Option<BlobHash> {
        match &self.content {
            _ if !self.other_jobs.is_empty() => None,
            Content::Segment { segment, .. } => Some(segment.hash),
            Content::SealedJournal(hash) => Some(*hash),
            Content::Tail { .. } | Content::OpenJournal(_) => None,
        }
    }

    pub(super) async fn read(
        &self,
        handle: &Handle,
        timeline: &Timeline,
        seen: &mut SeenFrames,
        mut take: impl FnMut(&str, Stream, Point),
    ) -> Result<(), ServiceError> {
        let take = |stream, record: &Record| {
            if let Some((name, point)) = Point::of(record) {
                take(name, stream, point);
            }
        };
        self.read_records(handle, timeline, seen, take).await
    }

    pub(super) async fn read_records(
        &self,
        handle: &Handle,
        timeline: &Timeline,
        seen: &mut SeenFrames,
        mut take: impl FnMut(Stream, &Record),
    ) -> Result<(), ServiceError> {
        let mut of_attempt = |attempt: u32, record: &Record| {
            let source = record.origin.source;
            take(Stream { attempt, source }, record);
        };
        let mut of_client = |record: Record| {
            if !self.is_hidden(&record) {
                of_attempt(timeline.number_of(record.origin.attempt), &record);
            }
        };
        match &self.content {
            Content::SealedJournal(hash) => take_frames(
                &handle.sealed_journal(*hash).await?,
                timeline,
                seen,
                &mut of_client,
            )?,
            Content::OpenJournal(bytes) => take_frames(bytes, timeline, seen, &mut of_client)?,
            Content::Tail { attempt, records } => records
                .iter()
                .for_each(|record| of_attempt(*attempt, record)),
            Content::Segment {
                attempt,
                segment,
                from,
            } => {
                let bytes = segment_bytes(handle, segment).await?;
                let mut rest = &bytes[..];
                // In slices, because decoded records take several times their encoded size.
                loop {
                    let decoded = decode_frames(&rest[..rest.len().min(1 << 20)]);
                    let (records, used) = decoded.map_err(|error| broken(error.to_string()))?;
                    let new = records.iter().filter(|record| record.sequence >= *from);
                    new.for_each(|record| of_attempt(*attempt, record));
                    rest = &rest[used..];
                    if used == 0 {
                        break;
                    }
                }
            }
        }
        tokio::task::yield_now().await;
        Ok(())
    }
}
