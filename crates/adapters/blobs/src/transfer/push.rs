//! The asking half: giving blobs to a peer.

use std::sync::Arc;

use futures::StreamExt as _;
use tokio::io::{AsyncRead, AsyncWrite, BufWriter};
use types::BlobHash;

use super::Outgoing;
use super::fetch::read_flags;
use crate::protocol::{
    IDLE, MAX_HASHES, Reply, Request, SMALL_BYTES, flush, next_reply, write_all, write_frame,
};
use crate::store::blocking;
use crate::{Error, Handle};

/// Small blobs that are read at once. They lie scattered on the disk, so one at a time would mostly wait.
const READ_AHEAD: usize = 16;
/// Joins small blobs into full packets.
const WRITE_BUFFER_BYTES: usize = 64 << 10;

impl Handle {
    /// Gives blobs to the peer at the other end, which answers with [`Handle::serve`]. `Ok` means that the peer
    /// has them all, durable and pinned for 24 h. The stream can be used again after `Ok`.
    ///
    /// # Errors
    /// A blob is not here or damaged, the stream fails, or the peer refuses (disk full …).
    pub async fn push<S: AsyncRead + AsyncWrite + Unpin + Send>(
        &self,
        stream: &mut S,
        hashes: &[BlobHash],
    ) -> Result<(), Error> {
        let (mut reader, mut writer) = tokio::io::split(stream);
        for window in hashes.chunks(MAX_HASHES) {
            write_frame(&mut writer, &Request::Offer(window.to_vec())).await?;
            flush(&mut writer).await?;
            let flags = read_flags(&mut reader, window.len()).await?;
            let lacking: Vec<BlobHash> = window
                .iter()
                .zip(flags)
                .filter_map(|(hash, has)| (!has).then_some(*hash))
                .collect();
            if !lacking.is_empty() {
                self.put_window(&mut reader, &mut writer, &lacking).await?;
            }
        }
        Ok(())
    }

    /// Has the peer keep what it has of `hashes` for 24 h more, and says which these are, in the same order; nothing is sent.
    ///
    /// # Errors
    /// The stream fails or the peer breaks the protocol.
    pub async fn offer<S: AsyncRead + AsyncWrite + Unpin + Send>(
        &self,
        stream: &mut S,
        hashes: &[BlobHash],
    ) -> Result<Vec<BlobHash>, Error> {
        let mut had = Vec::new();
        for window in hashes.chunks(MAX_HASHES) {
            write_frame(stream, &Request::Offer(window.to_vec())).await?;
            flush(stream).await?;
            let flags = read_flags(stream, window.len()).await?;
            let pairs = window.iter().zip(flags);
            had.extend(pairs.filter_map(|(hash, has)| has.then_some(*hash)));
        }
        Ok(had)
    }

    /// Sends blobs and awaits that they are durable; a refusal ends the sending at once.
    async fn put_window<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
        &self,
        reader: &mut R,
        writer: &mut W,
        hashes: &[BlobHash],
    ) -> Result<(), Error> {
        let mut send = std::pin::pin!(self.send_window(writer, hashes));
        let mut answer = std::pin::pin!(read_refusal_or_stored(reader));
        let sent = tokio::select! {
            biased;
            answered = &mut answer => return answered,
            sent = &mut send => sent,
        };
        match sent {
            Ok(()) => answer_in_time(answer).await,
            // A peer that refuses may close its end first: its words tell more than the broken stream.
            Err(error @ Error::Stream(_)) => match answer_in_time(answer).await {
                Err(refused @ Error::Refused { .. }) => Err(refused),
                Ok(()) | Err(_) => Err(error),
            },
            Err(error) => Err(error),
        }
    }

    async fn send_window<W: AsyncWrite + Unpin>(
        &self,
        writer: &mut W,
        hashes: &[BlobHash],
    ) -> Result<(), Error> {
        let writer = &mut BufWriter::with_capacity(WRITE_BUFFER_BYTES, writer);
        let read = |hash: BlobHash| async move { (hash, self.get_bytes(&hash, SMALL_BYTES).await) };
        let mut blobs = futures::stream::iter(hashes.to_vec())
            .map(read)
            .buffered(READ_AHEAD);
        while let Some((hash, read)) = blobs.next().await {
            match read {
                Err(Error::TooLarge { .. }) => self.send_large(writer, hash).await?,
                read => {
                    let bytes = read?.ok_or(Error::Missing { hash })?;
                    let length = bytes.len() as u64;
                    write_frame(writer, &Request::Put { hash, length }).await?;
                    write_all(writer, &bytes).await?;
                }
            }
        }
        write_frame(writer, &Request::Commit).await?;
        flush(writer).await
    }

    async fn send_large<W: AsyncWrite + Unpin>(
        &self,
        writer: &mut W,
        hash: BlobHash,
    ) -> Result<(), Error> {
        let store = Arc::clone(&self.store);
        let (outgoing, length) = blocking(move || {
            let (file, length) = store.open_blob(&hash)?.ok_or(Error::Missing { hash })?;
            let path = store.path(&hash);
            Ok((Outgoing::new(file, path, 0)?, length))
        })
        .await?;
        write_frame(writer, &Request::Put { hash, length }).await?;
        let sent = outgoing.send(writer, length).await?;
        if sent != hash {
            let store = Arc::clone(&self.store);
            return Err(blocking(move || store.quarantine(hash)).await?);
        }
        Ok(())
    }
}

async fn read_refusal_or_stored<R: AsyncRead + Unpin>(reader: &mut R) -> Result<(), Error> {
    match next_reply(reader).await? {
        Reply::Stored => Ok(()),
        _ => Err(Error::OutOfTurn {
            expected: "that the blobs are stored",
        }),
    }
}

/// The answer once everything is sent.
async fn answer_in_time(answer: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
    tokio::time::timeout(IDLE, answer)
        .await
        .unwrap_or_else(|_elapsed| Err(Error::stalled()))
}
