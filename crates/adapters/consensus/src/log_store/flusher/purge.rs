//! Removes entries that a snapshot covers, from the log and from its file.

use std::io;
use std::sync::PoisonError;

use sled::Batch;
use types::codec;

use super::{Flusher, Group};
use crate::error::chain;
use crate::failpoint;
use crate::log_store::record::{
    self, CHAIN_START, ChainHash, Entries, PURGED_KEY, PurgedRecord, ReadFault,
};
use crate::log_store::rewrite;
use crate::raft_types::RaftLogId;

/// Entries removed by one batch of a purge; small, because sled holds a whole batch in memory.
const PURGE_CHUNK_ENTRIES: u64 = 256;

impl Flusher {
    /// Removes the next piece of a running purge; in steps, so that no append waits long.
    pub(super) fn purge_chunk(&mut self) -> io::Result<()> {
        let Some(target) = self
            .purge_target
            .filter(|target| target.index >= self.purged_next)
        else {
            self.purge_target = None;
            return Ok(());
        };
        let mut group = Group::default();
        let batch = group.batch.insert(Batch::default());
        let end = (target.index + 1).min(self.purged_next.saturating_add(PURGE_CHUNK_ENTRIES));
        let stored_end = end.min(self.position.next_index);
        let last = self.remove_below(batch, stored_end)?;
        let done = end > target.index || self.position.next_index <= end;
        let (log_id, chain) = match last {
            Some((log_id, chain)) if log_id.index == target.index => (target, chain),
            Some(last) if !done => last,
            None if !done => {
                self.purged_next = end;
                return Ok(());
            }
            // Past the end of the log, after a snapshot: a new chain starts there.
            _ => (target, CHAIN_START),
        };
        self.purged_next = log_id.index + 1;
        if self.purged_next > self.position.next_index {
            self.position.next_index = self.purged_next;
            self.position.chain = chain;
            group.durable = true;
        }
        batch.insert(
            PURGED_KEY,
            codec::encode(&PurgedRecord::V1 { log_id, chain }),
        );
        if done {
            self.purge_target = None;
        }
        failpoint::reached("purge.before_write");
        self.write_group(&mut group)?;
        failpoint::reached("purge.after_write");
        Ok(())
    }

    /// Adds the removal of the rows below `end`; returns the last entry among them.
    fn remove_below(
        &self,
        batch: &mut Batch,
        end: u64,
    ) -> io::Result<Option<(RaftLogId, ChainHash)>> {
        let mut last = None;
        if self.purged_next < end {
            let rows = self
                .raft
                .range(record::first_key(self.purged_next)..record::first_key(end));
            for found in Entries::new(rows) {
                let found = found.map_err(|fault| self.report_fault(fault))?;
                last = Some((found.entry.log_id, found.chain));
            }
            for row in self
                .raft
                .range(record::first_key(0)..record::first_key(end))
                .keys()
            {
                batch.remove(row.map_err(|source| self.report_fault(ReadFault::Sled(source)))?);
            }
        }
        Ok(last)
    }

    /// Completes the purge and continues in a copy of the database.
    pub(super) fn rewrite(&mut self) -> io::Result<()> {
        while self.purge_target.is_some() {
            self.purge_chunk()?;
        }
        self.write_group(&mut Group {
            durable: true,
            ..Group::default()
        })?;
        rewrite::replace(&self.raft, &self.path)
            .map_err(|error| io::Error::other(chain(&error)))?;
        // The old database is no longer the log, so a failure from here on stops the node.
        let (trees, file) =
            rewrite::reopen(&self.path).map_err(|error| self.shared.failure.report_error(error))?;
        (self.db, self.raft, self.db_file) = (trees.db.clone(), trees.raft.clone(), file);
        *self
            .shared
            .trees
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = Some(trees);
        rewrite::remove_leftover(&self.path).map_err(|error| io::Error::other(chain(&error)))
    }
}
