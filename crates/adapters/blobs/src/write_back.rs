//! Syncs a large draft while it is still arriving, so that the disk works during the transfer and not only after it.

use tokio::task::{JoinHandle, spawn_blocking};

use crate::Error;
use crate::draft::Draft;

const STEP_BYTES: u64 = 32 << 20;

#[derive(Debug, Default)]
pub(crate) struct WriteBack {
    running: Option<JoinHandle<Result<(), Error>>>,
    started_at_bytes: u64,
}

impl WriteBack {
    /// Collects a finished sync and starts the next; after the last write it waits. A failed sync discards the draft, because the
    /// kernel would not report that failure again.
    pub(crate) async fn step(&mut self, draft: Draft, is_last: bool) -> Result<Draft, Error> {
        if let Some(done) = self.running.take_if(|sync| is_last || sync.is_finished())
            && let Err(error) = done.await.unwrap_or_else(|error| Err(Error::Task(error)))
        {
            draft.discard();
            return Err(error);
        }
        if !is_last
            && self.running.is_none()
            && draft.written() >= self.started_at_bytes + STEP_BYTES
        {
            self.started_at_bytes = draft.written();
            self.running = Some(spawn_blocking(draft.syncer()?));
        }
        Ok(draft)
    }
}
