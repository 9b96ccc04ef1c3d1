//! Removes erased experiments from this replica's files.

use std::time::Duration;

use state_machine::Erasure;

use super::Handle;
use crate::archives::blocking;
use crate::error::Error;

/// Time for the erasure to be applied here, and then for a snapshot and a purge.
const TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Handle {
    /// Rewrites the archives, snapshots and log so that no file holds the erased experiments.
    ///
    /// # Errors
    /// The replica has not applied the erasure, or a file operation failed. It is safe to repeat.
    pub async fn erase(&self, erasure: &Erasure) -> Result<(), Error> {
        self.wait_applied(erasure.index, TIMEOUT).await?;
        let stores = &self.inner.receiver.stores;
        stores.archives.redact(&self.state(), &erasure.ids).await?;
        let purged = tokio::time::timeout(TIMEOUT, self.purge_through(erasure.index.0)).await;
        purged.map_err(|_elapsed| Error::NotApplied {
            index: erasure.index.0,
            waited: TIMEOUT,
        })??;
        let snapshots = stores.snapshots.clone();
        blocking("remove old snapshots", move || snapshots.keep_newest(1)).await?;
        self.inner.log.rewrite().await
    }

    async fn purge_through(&self, index: u64) -> Result<(), Error> {
        // openraft ignores either request while an earlier one, or replication, is in the way.
        while self
            .inner
            .log
            .purged_index()
            .is_none_or(|purged| purged < index)
        {
            if self.metrics().snapshot_index.0 < index {
                self.trigger_snapshot().await?;
            } else {
                let purge = self.inner.raft.trigger().purge_log(index).await;
                purge.map_err(|error| self.stopped(&error))?;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
