//! The content of an item that is no file of its own: a plot, or a part of a `TensorBoard` event file.

use std::io::SeekFrom;
use std::time::Duration;

use ::tracking::{Id, Part};
use bytes::Bytes;
use formats::events::{HEADER_BYTES, ItemKind, MAX_RECORD_BYTES, content_of, is_event_file};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use state_machine::Experiment;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _};
use types::codec::Requires;
use types::{AttemptToken, BlobHash, Media, MediaContent, MediaKind, NodeId};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::records::attempt_records::broken;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::rpc::peer_message::{BulkMessage, BulkReply};

/// The most that one message carries of a running job's file.
const PIECE_BYTES: u64 = 1 << 20;
const PIECE_TIMEOUT: Duration = Duration::from_secs(10);

/// Where an item is in an event file. Its URL has this, so that a download need not read the run's records.
#[derive(Debug)]
pub(super) struct Locator {
    attempt: u32,
    kind: MediaKind,
    offset: u64,
    place: (u32, u32),
    path: String,
}

/// Where an event file is.
enum Holder<'a> {
    Running(&'a AttemptToken, &'a NodeId),
    Stored(BlobHash),
}

impl Locator {
    pub(super) fn of(media: &Media, attempt: u32) -> Option<Self> {
        let MediaContent::Summary {
            path,
            offset,
            place,
            ..
        } = &media.content
        else {
            return None;
        };
        Some(Self {
            attempt,
            kind: media.kind,
            offset: *offset,
            place: *place,
            path: path.clone(),
        })
    }

    pub(super) fn url(&self, id: Id, rank: u32, hash: &str) -> String {
        let Self {
            attempt,
            kind,
            offset,
            place: (value, item),
            path,
        } = self;
        let (kind, path) = (kind.word(), utf8_percent_encode(path, NON_ALPHANUMERIC));
        format!(
            "/experiments/{id}/media/{hash}?rank={rank}&at={attempt}.{kind}.{offset}.{value}.{item}.{path}"
        )
    }

    /// `None` unless `text` comes from [`Self::url`].
    fn parse(text: &str) -> Option<Self> {
        let [attempt, kind, offset, value, item, path] =
            text.splitn(6, '.').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        Some(Self {
            attempt: attempt.parse().ok()?,
            kind: MediaKind::from_word(kind)?,
            offset: offset.parse().ok()?,
            place: (value.parse().ok()?, item.parse().ok()?),
            path: is_event_file(path).then(|| path.to_owned())?,
        })
    }
}

impl Handle {
    /// The content with this hash. `rank` and `at` are the parameters in the item's URL.
    ///
    /// # Errors
    /// The run has no such item, or its event file was not kept, was changed or cannot be reached.
    pub async fn media_content(
        &self,
        caller: &Caller,
        id: &str,
        hash: &str,
        rank: u32,
        at: Option<&str>,
    ) -> Result<Bytes, ServiceError> {
        let hash: BlobHash = hash
            .parse()
            .map_err(|error: types::IdError| invalid(&error.to_string()))?;
        let subject = self
            .subject(caller, id, vec![Part::Events], ReadOptions::default())
            .await?;
        if let Some((at, experiment)) = at.zip(subject.experiment.as_ref()) {
            let locator =
                Locator::parse(at).ok_or_else(|| invalid("this is not the URL of an item"))?;
            return self.read_summary(experiment, rank, &locator, hash).await;
        }
        let mut found = None;
        self.each_plot(&subject, |_, figure, _| {
            if found.is_none() && BlobHash::of(figure.as_bytes()) == hash {
                found = Some(Bytes::from(figure.to_owned()));
            }
        })
        .await?;
        found.ok_or_else(|| missing(format!("{} has no plot with the hash {hash}", subject.id)))
    }

    async fn read_summary(
        &self,
        experiment: &Experiment,
        rank: u32,
        locator: &Locator,
        hash: BlobHash,
    ) -> Result<Bytes, ServiceError> {
        let (id, path) = (experiment.id, &locator.path);
        let mut failure = missing(format!(
            "{path} is not among the outputs of {id}, or no longer has this item"
        ));
        // A later attempt may have restored the file.
        for attempt in experiment
            .attempts
            .iter()
            .filter(|attempt| attempt.token.attempt >= locator.attempt)
        {
            let running = attempt
                .rank(rank)
                .filter(|rank| !rank.ended && attempt.end.is_none());
            let mut holders = Vec::from_iter(
                running.map(|rank| Holder::Running(&attempt.token, &rank.placement.node)),
            );
            match self
                .kept_outputs(experiment, Some(attempt.token.attempt))
                .await
            {
                Ok(view) => {
                    // The job may have renamed its directory.
                    let name = |path| std::path::Path::file_name(std::path::Path::new(path));
                    let file = view
                        .entries
                        .iter()
                        .filter(|file| file.rank == rank && name(&file.path) == name(path));
                    holders.extend(file.flat_map(|file| file.hash.parse()).map(Holder::Stored));
                }
                Err(error) if error.code == "no-outputs" => {}
                Err(error) => return Err(error),
            }
            for holder in holders {
                match self.read_item(&holder, locator).await {
                    Ok(Some(content)) if BlobHash::of(&content) == hash => {
                        return Ok(content.into());
                    }
                    Ok(_) => {}
                    Err(error) => failure = error,
                }
            }
        }
        Err(failure)
    }

    async fn read_item(
        &self,
        holder: &Holder<'_>,
        locator: &Locator,
    ) -> Result<Option<Vec<u8>>, ServiceError> {
        let kind = match locator.kind {
            MediaKind::Histogram => ItemKind::Histogram,
            MediaKind::Audio => ItemKind::Audio,
            MediaKind::Text => ItemKind::Text,
            _ => ItemKind::Image,
        };
        let header = self
            .read_piece(holder, &locator.path, locator.offset, 8)
            .await?;
        let length = header
            .first_chunk()
            .map_or(0, |length| u64::from_le_bytes(*length))
            .min(MAX_RECORD_BYTES);
        let (start, mut message) = (
            locator.offset.saturating_add(HEADER_BYTES as u64),
            Vec::new(),
        );
        for done in (0..length.div_ceil(PIECE_BYTES)).map(|piece| piece * PIECE_BYTES) {
            let piece = self.read_piece(
                holder,
                &locator.path,
                start.saturating_add(done),
                length - done,
            );
            message.extend_from_slice(&piece.await?);
        }
        Ok(content_of(&message, kind, locator.place))
    }

    async fn read_piece(
        &self,
        holder: &Holder<'_>,
        path: &str,
        offset: u64,
        length: u64,
    ) -> Result<Bytes, ServiceError> {
        let reply = match holder {
            Holder::Stored(hash) => {
                return read_range(self.open_blob(*hash).await?.1, offset, length).await;
            }
            Holder::Running(token, node) if *node == self.node_id() => {
                self.answer_event_file(token, path.to_owned(), offset, length)
                    .await?
            }
            Holder::Running(token, node) => {
                let message =
                    BulkMessage::EventFile(Requires, **token, path.to_owned(), offset, length);
                self.ask_bulk(node, &message, PIECE_TIMEOUT).await?
            }
        };
        match reply {
            BulkReply::Piece { bytes, .. } => Ok(bytes),
            other => Err(broken(format!("the job's node answered {other:?}"))),
        }
    }

    pub(crate) async fn answer_event_file(
        &self,
        token: &AttemptToken,
        path: String,
        offset: u64,
        length: u64,
    ) -> Result<BulkReply, ServiceError> {
        if !is_event_file(&path) {
            return Err(invalid("only event files are read from a running job"));
        }
        let file = self.inner.executor.open_left(token, path).await;
        let file = file.map_err(|error| missing(error.to_string()))?;
        let bytes = read_range(file.into(), offset, length).await?;
        Ok(BulkReply::Piece {
            total: bytes.len() as u64,
            bytes,
        })
    }
}

/// At most one piece.
async fn read_range(
    mut file: tokio::fs::File,
    offset: u64,
    length: u64,
) -> Result<Bytes, ServiceError> {
    let mut bytes = Vec::new();
    let read = async {
        file.seek(SeekFrom::Start(offset)).await?;
        file.take(length.min(PIECE_BYTES))
            .read_to_end(&mut bytes)
            .await
    };
    read.await.map_err(|error| broken(error.to_string()))?;
    Ok(bytes.into())
}

fn missing(message: String) -> ServiceError {
    ServiceError::new(ErrorKind::NotFound, "no-media", message)
}
