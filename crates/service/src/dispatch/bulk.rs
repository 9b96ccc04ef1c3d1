//! Bulk-plane requests of other nodes.

use bytes::Bytes;
use executor::mirror::MirrorChunk;
use types::{NodeId, codec};

use crate::handle::Handle;
use crate::rpc::peer::MAX_BULK_BYTES;
use crate::rpc::peer_message::{BulkMessage, BulkReply};

impl Handle {
    /// Answers a peer's bulk-plane request.
    pub async fn answer_bulk(&self, from: &NodeId, request: &Bytes) -> Bytes {
        let reply = match codec::decode(request, MAX_BULK_BYTES) {
            Ok(message) => self.answer_bulk_message(from, message).await,
            Err(error) => BulkReply::Failed(format!("unreadable: {error}")),
        };
        codec::encode(&reply).into()
    }

    #[expect(clippy::too_many_lines, reason = "one arm per message")]
    pub(crate) async fn answer_bulk_message(
        &self,
        from: &NodeId,
        message: BulkMessage,
    ) -> BulkReply {
        let answer = match message {
            BulkMessage::Tail {
                token,
                rank,
                is_copy,
                from_sequence,
                wait_ms,
            } => {
                self.local_tail((token, rank, is_copy), from_sequence, wait_ms)
                    .await
            }
            BulkMessage::Mirror {
                token,
                segment,
                first_sequence,
                offset,
                bytes,
            } => {
                let chunk = MirrorChunk {
                    segment,
                    first_sequence,
                    offset,
                    bytes,
                };
                let kept = self.inner.mirror.append(token, chunk).await;
                kept.map(|at| BulkReply::Mirrored {
                    segment: at.segment,
                    length: at.length,
                })
                .map_err(|error| error.to_string())
            }
            BulkMessage::SealMirror { token } => {
                tracing::info!(node_id = %from, %token, "sealing the mirrored records of a lost attempt");
                self.seal_mirror_here(&token)
                    .await
                    .map(BulkReply::Sealed)
                    .map_err(|error| error.message)
            }
            BulkMessage::BackupPiece {
                session,
                source,
                offset,
            } => self
                .backup_piece(from, session, &source, offset)
                .await
                .map(|(bytes, total)| BulkReply::Piece { bytes, total })
                .map_err(|error| error.message),
            BulkMessage::Storage { remove } => {
                let stored = self.stored_blobs(remove).await;
                stored
                    .map(BulkReply::Storage)
                    .map_err(|error| error.message)
            }
            BulkMessage::BlobNames => self
                .answer_blob_names()
                .await
                .map(BulkReply::BlobNames)
                .map_err(|error| error.message),
            BulkMessage::CloseBackup { session } => {
                self.close_backup(from, session);
                Ok(BulkReply::Done)
            }
            BulkMessage::Artifact { token, name, hash } => {
                self.answer_artifact(&token, &name, hash).await
            }
            BulkMessage::Points { token, points } => self.answer_points(&token, &points).await,
            BulkMessage::Observe(_, token, points) => {
                self.observe_here(&token, &points).await;
                Ok(BulkReply::Done)
            }
            BulkMessage::Journal(_, id, from) => self
                .answer_journal(id, from)
                .await
                .map_err(|error| error.message),
            BulkMessage::JournalMetrics(_, id) => self
                .answer_journal_metrics(id)
                .await
                .map_err(|error| error.message),
            BulkMessage::SealJournal(_, id) => {
                let sealed = self.answer_seal(id).await;
                sealed
                    .map(|()| BulkReply::Done)
                    .map_err(|error| error.message)
            }
            BulkMessage::Media(_, token, media) => self.answer_media(&token, media).await,
            BulkMessage::EventFile(_, token, path, offset, length) => self
                .answer_event_file(&token, path, offset, length)
                .await
                .map_err(|error| error.message),
            BulkMessage::KeepArtifacts(_, token) => Box::pin(self.answer_keep_artifacts(&token))
                .await
                .map(|()| BulkReply::Done)
                .map_err(|error| error.message),
            BulkMessage::Release(..) if !self.could_lead(from) => {
                Err("only a leader releases blobs".to_owned())
            }
            BulkMessage::Release(_, hashes) => self
                .answer_release(hashes)
                .await
                .map_err(|error| error.message),
            BulkMessage::Erase(..) if !self.could_lead(from) => {
                Err("only a leader orders an erasure".to_owned())
            }
            BulkMessage::Erase(_, erasure, is_late) => self
                .answer_erase(&erasure, is_late)
                .await
                .map_err(|error| error.message),
            BulkMessage::DropMirror { token } => self
                .inner
                .mirror
                .remove(token)
                .await
                .map(|()| BulkReply::Done)
                .map_err(|error| error.to_string()),
        };
        answer.unwrap_or_else(BulkReply::Failed)
    }
}
