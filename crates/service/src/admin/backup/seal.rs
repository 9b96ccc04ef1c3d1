//! Puts everything that running runs have recorded into blobs, which a backup then includes.

use futures::{StreamExt as _, stream};
use state_machine::{Attempt, Command, SealSegment};
use types::{SegmentRef, SegmentSummary, encode_frame};

use crate::error::ServiceError;
use crate::handle::Handle;
use crate::records::attempt_records::{Piece, RecordReader};
use crate::rpc::call::ReadOptions;
use crate::storage::blobs::blob_error;
use crate::worker::running_artifacts::UNKNOWN_ATTEMPT;

const CONCURRENT_SEALS: usize = 8;
/// An open segment is no larger. A job that is further ahead has sealed segments that it has not reported yet.
const MAX_TAIL_BYTES: usize = 16 << 20;

impl Handle {
    /// Returns a sentence for each run whose node did not answer.
    pub(crate) async fn seal_records(&self) -> Result<Vec<String>, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        let writers = self.with_index(|index, _| index.writers()).await?;
        let members = self.member_facts();
        // A restored cluster takes an open journal for a lost one. The next event opens it again.
        let journals = writers.iter().filter_map(|(id, writer)| {
            let name = &members.get(writer)?.name;
            Some(async move {
                let error = self.close_journal_on(writer, *id).await.err()?;
                Some(format!("the latest points of {id} on node {name}: {error}"))
            })
        });
        let journals =
            stream::iter(journals.collect::<Vec<_>>()).buffer_unordered(CONCURRENT_SEALS);

        let state = self.inner.consensus.state();
        let ranks = state.active().flat_map(|(_, attempt)| {
            // A rank has output before its start is committed.
            let live = (0..).zip(&attempt.ranks).filter(|(_, rank)| !rank.ended);
            live.map(move |(number, rank)| async move {
                let id = attempt.token.experiment;
                if let Err(error) = self.seal_tail(attempt, number).await {
                    return Some(format!("the latest output of {id}: {error}"));
                }
                let error = Box::pin(self.keep_artifacts_on(&rank.placement.node, &attempt.token))
                    .await
                    .err()?;
                // The node has not got the attempt yet, or has stored all of it meanwhile.
                let is_expected = error.code == UNKNOWN_ATTEMPT
                    && (rank.started_at.is_none() || self.has_ended(attempt, number).await);
                (!is_expected).then(|| format!("the latest artifacts of {id}: {error}"))
            })
        });
        let ranks = stream::iter(ranks.collect::<Vec<_>>()).buffer_unordered(CONCURRENT_SEALS);
        let failures: Vec<_> = journals.chain(ranks).collect().await;
        Ok(failures.into_iter().flatten().collect())
    }

    /// False also if that cannot be found out.
    async fn has_ended(&self, attempt: &Attempt, rank: u32) -> bool {
        if self.freshen(ReadOptions::default()).await.is_err() {
            return false;
        }
        let state = self.inner.consensus.state();
        let mut same = state.active().filter(|(_, now)| now.token == attempt.token);
        same.all(|(_, now)| now.ranks.get(rank as usize).is_none_or(|rank| rank.ended))
    }

    /// Copies a rank's open segment. Readers skip its records when they come again in the whole segment.
    async fn seal_tail(&self, attempt: &Attempt, rank: u32) -> Result<(), ServiceError> {
        let mut reader = RecordReader::new(self, (attempt, rank), 0);
        while let Some(Piece::Segment(segment)) = reader.next_piece() {
            reader.skip(segment);
        }
        let (mut frames, mut summary) = (Vec::new(), None::<SegmentSummary>);
        while frames.len() < MAX_TAIL_BYTES {
            let (records, _) = reader.tail(0).await?;
            for record in &records {
                encode_frame(record, &mut frames);
                let summary = summary.get_or_insert_with(|| SegmentSummary {
                    first_sequence: record.sequence,
                    first_at: record.at,
                    ..SegmentSummary::default()
                });
                (summary.end_sequence, summary.last_at, summary.bytes) =
                    (record.sequence + 1, record.at, frames.len() as u64);
            }
            if records.is_empty() || reader.has_seen_all() {
                break;
            }
        }
        let completeness = reader.take_owner_error().map_or(Ok(()), Err);
        let Some(summary) = summary else {
            return completeness;
        };
        let hash = self
            .inner
            .blobs
            .put_bytes(frames.into())
            .await
            .map_err(|error| blob_error(&error))?;
        let copies = self.copy_to_storage(&hash, &[hash]).await?;
        let seal = SealSegment {
            token: attempt.token,
            segment: SegmentRef {
                rank,
                hash,
                summary,
                copies,
            },
        };
        self.propose_as_node(Command::SealSegment(seal)).await?;
        completeness
    }
}
