//! Outputs and large artifacts of an attempt that still runs: stored when nobody writes to them any more, at a bounded rate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use executor::{CheckpointLook, FileStamp, LeftEntry, LeftKind};
use tokio::sync::watch;
use tokio::time::sleep;
use types::{AttemptToken, Timestamp, TreeEntry};

use super::{LONG_REST, REST, SMALL_BYTES, failed, is_large};
use crate::error::ServiceError;
use crate::handle::{Handle, now};
use crate::records::outputs::hashes_of;

/// A file to which nobody has written for so long is whole: half of one is of no use.
const SETTLED_NS: i128 = 30 * 1_000_000_000;
/// For so many bytes there is a second of rest: what is replaced stays on two disks for a day, and a job that leaves 5 GiB with
/// each epoch costs some 80 GiB then.
const BYTES_PER_SECOND: u64 = 1 << 20;
/// Longest rest.
const LONGEST_REST: Duration = Duration::from_hours(6);

/// What is stored of them, here and on a storage node.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Settled {
    /// By their paths.
    pub(super) entries: BTreeMap<String, TreeEntry>,
    /// What is there and cannot be stored, and why.
    pub(super) left_out: Vec<String>,
}

impl Handle {
    /// Stores them until the attempt ends. `known`: files as they are stored.
    pub(super) async fn follow_settled(
        &self,
        token: &AttemptToken,
        known: &mut BTreeSet<FileStamp>,
        told: &watch::Sender<Arc<Settled>>,
    ) {
        let mut rest = Duration::ZERO;
        loop {
            let started = std::time::Instant::now();
            let stored = self.keep_settled(token, known, told).await;
            if !self.still_runs(token) {
                return;
            }
            let pause = match stored {
                // Scanning a tree of many files takes at most a hundredth of the time.
                Ok(None) => REST.max(started.elapsed() * 100).min(LONG_REST * 30),
                Ok(Some(bytes)) => {
                    rest = (rest + REST).min(LONG_REST);
                    rest_after(bytes, rest)
                }
                Err(error) => {
                    tracing::warn!(%token, %error, "new outputs are on this node only");
                    LONG_REST
                }
            };
            sleep(pause).await;
        }
    }

    /// Stores what is new of them and whole; how many bytes that were, none if there was nothing.
    pub(super) async fn keep_settled(
        &self,
        token: &AttemptToken,
        known: &mut BTreeSet<FileStamp>,
        told: &watch::Sender<Arc<Settled>>,
    ) -> Result<Option<u64>, ServiceError> {
        let found = self.look_at_outputs(token).await?;
        let new = new_and_whole(&found.stamps, known, now());
        let free = self.inner.telemetry.latest().borrow().disk_free_bytes;
        let (new, large) = within(new, free / 2);
        let mut left = found.left;
        let no_room = large.into_iter().map(|stamp| {
            format!(
                "{} (too little disk space for a copy while the job runs)",
                stamp.path
            )
        });
        left.left_out.extend(no_room);
        if new.is_empty() {
            told.send_if_modified(|told| {
                let is_new = told.left_out != left.left_out;
                if is_new {
                    let entries = told.entries.clone();
                    let left_out = left.left_out;
                    *told = Arc::new(Settled { entries, left_out });
                }
                is_new
            });
            return Ok(None);
        }
        let bytes: u64 = new.iter().map(|stamp| stamp.bytes).sum();
        let (there, wanted) = (paths_of(&found.stamps), paths_of(&new));
        // Links and empty directories cost nothing, and go along.
        let is_wanted = |entry: &LeftEntry| !is_file(entry) || wanted.contains(&entry.path);
        left.entries.retain(is_wanted);
        let (mut entries, left_out) = self.store_left(token, left, BTreeMap::new()).await;
        let after = self.look_at_outputs(token).await?.stamps;
        let after = BTreeSet::from_iter(after);
        let is_same = |stamp: &FileStamp| after.contains(stamp);
        let (same, written): (Vec<_>, Vec<_>) = new.into_iter().partition(is_same);
        // What was stored of these may be half old and half new.
        let written = paths_of(&written);
        entries.retain(|entry| !written.contains(&entry.path));
        self.copy_so_far(token, &hashes_of(&entries)).await;
        let entries = entries.into_iter().map(|entry| (entry.path.clone(), entry));
        let entries = BTreeMap::from_iter(entries);
        known.retain(|stamp| there.contains(&stamp.path));
        let stored = |stamp: &FileStamp| entries.contains_key(&stamp.path);
        known.extend(same.into_iter().filter(stored));
        let mut all = told.borrow().entries.clone();
        // What has gone since goes, and of what is being written anew the last whole version stays.
        all.retain(|path, _| there.contains(path));
        all.extend(entries);
        told.send_replace(Arc::new(Settled {
            entries: all,
            left_out,
        }));
        Ok(Some(bytes))
    }

    /// Outputs and large artifacts as they are now.
    async fn look_at_outputs(&self, token: &AttemptToken) -> Result<CheckpointLook, ServiceError> {
        let outputs = self.executor().outputs_of(token).await;
        let mut found = outputs.map_err(|error| failed(&error))?;
        let artifacts = self.look_at_artifacts(token).await?;
        let large = artifacts.left.entries.into_iter().filter(is_large);
        found.left.entries.extend(large);
        let large = artifacts.stamps.into_iter();
        let large = large.filter(|stamp| stamp.bytes > SMALL_BYTES);
        found.stamps.extend(large);
        Ok(found)
    }
}

fn is_file(entry: &LeftEntry) -> bool {
    matches!(entry.kind, LeftKind::File { .. })
}

fn paths_of(stamps: &[FileStamp]) -> BTreeSet<String> {
    stamps.iter().map(|stamp| stamp.path.clone()).collect()
}

/// Files to which nobody has written for a while, without those that are known.
fn new_and_whole(
    stamps: &[FileStamp],
    known: &BTreeSet<FileStamp>,
    now: Timestamp,
) -> Vec<FileStamp> {
    let until = i128::from(now.0) * 1_000_000 - SETTLED_NS;
    let is_new = |stamp: &&FileStamp| {
        !stamp.is_link() && stamp.written_ns <= until && !known.contains(*stamp)
    };
    stamps.iter().filter(is_new).cloned().collect()
}

/// The smallest of them that have so many bytes together, and the others.
fn within(mut stamps: Vec<FileStamp>, most_bytes: u64) -> (Vec<FileStamp>, Vec<FileStamp>) {
    stamps.sort_by_key(|stamp| stamp.bytes);
    let mut sum = 0_u64;
    stamps.into_iter().partition(|stamp| {
        sum = sum.saturating_add(stamp.bytes);
        sum <= most_bytes
    })
}

/// `rest`: the shortest one.
fn rest_after(bytes: u64, rest: Duration) -> Duration {
    let paid = Duration::from_secs(bytes / BYTES_PER_SECOND);
    (rest + paid).min(LONGEST_REST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_new_once_nobody_has_written_to_it_for_a_while() {
        let stamp = |path: &str, written_s: i128| FileStamp {
            path: path.to_owned(),
            bytes: 5,
            written_ns: written_s * 1_000_000_000,
            changed_ns: 0,
            inode: (1, 2),
        };
        let stamps = [stamp("known", 10), stamp("whole", 70), stamp("busy", 71)];
        let known = BTreeSet::from([stamp("known", 10), stamp("whole", 9)]);
        let new = new_and_whole(&stamps, &known, Timestamp(100_000));
        assert_eq!(new, [stamp("whole", 70)]);
    }

    #[test]
    fn what_would_fill_the_disk_of_the_program_stays_where_it_is() {
        let stamp = |bytes| FileStamp {
            path: format!("of {bytes}"),
            bytes,
            written_ns: 0,
            changed_ns: 0,
            inode: (1, bytes),
        };
        let (kept, left) = within(vec![stamp(90), stamp(10), stamp(40)], 50);
        assert_eq!(kept, [stamp(10), stamp(40)]);
        assert_eq!(left, [stamp(90)]);
    }

    #[test]
    fn the_more_was_stored_the_longer_is_the_rest() {
        let rest = |bytes| rest_after(bytes, REST).as_secs();
        assert_eq!(rest(1_000), 10);
        assert_eq!(rest(100 << 20), 110);
        // 5 GiB with each epoch are stored 17 times a day.
        assert_eq!(rest(5 << 30), 5_130);
        assert_eq!(rest(1 << 40), 6 * 3_600);
    }
}
