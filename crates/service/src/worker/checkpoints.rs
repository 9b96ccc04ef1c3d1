//! Checkpoints of attempts of this node: kept as blobs while they run, so that the next attempt goes on from there.
//!
//! A directory counts as whole when two looks in a row found it the same, no process of the job has a file of it open for
//! writing, and it was still the same when all of it had been read. Logs in it do not count: they only ever grow, and are
//! kept as far as they go.

mod damage;
mod last;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use executor::{CheckpointLook, FileStamp, Restored, StopReason};
use formats::weights::integrity::Integrity;
use state_machine::{Command, RecordCheckpoint};
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;
use types::{
    AttemptToken, BlobHash, Checkpoint, DurationMs, SourceTree, TreeEntryKind, WantedAttempt,
};

use crate::error::{CHECKPOINT_MISSING, ErrorKind, ServiceError};
use crate::handle::{Handle, lock, now};
use crate::views::outputs::holds;

/// Between two looks. A program that writes a file in pieces has it open meanwhile.
const LOOK: Duration = Duration::from_secs(1);
/// After a checkpoint was kept there is rest for so many times as long as that took: reading and sending it may take a
/// fifth of a disk, or of a link, at most.
const REST_FACTOR: u32 = 4;

/// Where something is written all the time, such as a log beside the weights, nothing is found the same twice: then what is
/// there counts as whole if nobody has it open and it stays the same while it is read.
const NEVER_SETTLED: Duration = Duration::from_secs(15);

/// Where a file is open for so long, whoever reads the output is told that nothing is kept meanwhile: longer than weights of
/// some ten GiB take to a disk.
const OPEN_FOR_LONG: Duration = Duration::from_mins(2);
/// Most lines about its checkpoints in the output of an attempt.
const MAX_TOLD: usize = 20;
/// Ends of the names of files that programs write line by line, and often keep open for as long as they run.
const LOG_ENDS: [&str; 7] = [".log", ".txt", ".csv", ".tsv", ".jsonl", ".out", ".err"];
/// In the names of files for `TensorBoard`: records one after the other.
const EVENTS: &str = ".tfevents.";

/// A checkpoint is new for so long.
const JUST_KEPT: Duration = Duration::from_secs(60);

/// What is known of the checkpoints of an attempt.
#[derive(Debug, Default)]
pub(crate) struct Watched {
    /// As of the last look.
    seen: Vec<FileStamp>,
    /// As of the last one that was kept.
    kept: Vec<FileStamp>,
    /// When that was.
    kept_at: Option<Instant>,
    /// The list of that.
    tree: Option<BlobHash>,
    /// Names of the files in that.
    hashes: BTreeMap<FileStamp, (BlobHash, u64)>,
    /// Since then there is something that is not kept.
    news_since: Option<Instant>,
    /// Since then a file has seemed incomplete.
    damaged_since: Option<Instant>,
    /// What the content of the current and the stored files shows.
    checked: BTreeMap<FileStamp, Integrity>,
    /// A look is under way.
    is_busy: bool,
    rests_until: Option<Instant>,
    /// Files that are open for writing, since when without a pause.
    open_since: BTreeMap<String, Instant>,
    /// Lines about it that are in the output of the attempt.
    told: BTreeSet<String>,
    /// It was asked for one, to be stopped when that is kept.
    asked: Option<(StopReason, DurationMs, Instant)>,
}

impl Watched {
    /// Takes note of what is open now; which of these files are logs, and which may be half written.
    fn sort_open(
        &mut self,
        open: &BTreeMap<String, bool>,
        now: Instant,
    ) -> (BTreeSet<String>, BTreeSet<String>) {
        self.open_since.retain(|path, _| open.contains_key(path));
        for path in open.keys() {
            self.open_since.entry(path.clone()).or_insert(now);
        }
        let is_log = |path: &&String| {
            let since = self.open_since.get(*path);
            let open_for = since.map_or(Duration::ZERO, |since| now.duration_since(*since));
            only_grows(path, open[*path], open_for)
        };
        let (logs, others): (Vec<_>, Vec<_>) = open.keys().partition(is_log);
        let owned = |paths: Vec<&String>| paths.into_iter().cloned().collect();
        (owned(logs), owned(others))
    }
}

/// Whether a file that is being written is of use as far as it goes. Weights are not, however they are written; a short text
/// that is written at once is not open for long.
fn only_grows(path: &str, appends: bool, open_for: Duration) -> bool {
    let name = path.to_ascii_lowercase();
    let is_named_so = name.contains(EVENTS) || LOG_ENDS.iter().any(|end| name.ends_with(end));
    holds(path) != "model" && is_named_so && (appends || open_for > NEVER_SETTLED)
}

/// What attempts of this node are watched.
pub(crate) type WatchedCheckpoints = BTreeMap<AttemptToken, Watched>;

impl Handle {
    /// Looks after the checkpoints of this node's attempts until cancelled.
    pub async fn keep_checkpoints(self, cancel: CancellationToken) {
        let mut looks = interval(LOOK);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = cancel.cancelled() => return,
                _ = looks.tick() => {}
            }
            for (token, directory) in self.with_checkpoints() {
                if !self.begin_look(&token) {
                    continue;
                }
                let (handle, cancel) = (self.clone(), cancel.clone());
                tokio::spawn(async move {
                    tokio::select! {
                        () = cancel.cancelled() => {}
                        looked = handle.look_at(&token, &directory, true) => {
                            if let Err(error) = looked {
                                tracing::warn!(%token, %error, "a checkpoint was not kept");
                            }
                        }
                    }
                    handle.end_look(&token);
                });
            }
        }
    }

    /// Attempts of this node that run and leave checkpoints in a directory of their own. Of several ranks the first.
    fn with_checkpoints(&self) -> Vec<(AttemptToken, String)> {
        let running = self.executor().running();
        let runs = |token: &AttemptToken| {
            let mut running = running.iter();
            running.any(|status| status.token == *token && status.phase == executor::Phase::Running)
        };
        let wanted = self.current_wanted();
        let attempts = wanted.iter().flat_map(|(set, _)| &set.attempts);
        let own = attempts.filter_map(|attempt| Some((attempt.token, own_directory(attempt)?)));
        let own: Vec<_> = own.filter(|(token, _)| runs(token)).collect();
        drop(wanted);
        let mut watched = lock(&self.inner.worker.checkpoints);
        // The last look at one that has ended comes with its report.
        watched.retain(|token, _| running.iter().any(|status| status.token == *token));
        own
    }

    fn begin_look(&self, token: &AttemptToken) -> bool {
        let mut watched = lock(&self.inner.worker.checkpoints);
        let one = watched.entry(*token).or_default();
        let rests = one.rests_until.is_some_and(|until| Instant::now() < until);
        let may = !one.is_busy && (!rests || one.asked.is_some());
        one.is_busy |= may;
        may
    }

    fn end_look(&self, token: &AttemptToken) {
        if let Some(one) = lock(&self.inner.worker.checkpoints).get_mut(token) {
            one.is_busy = false;
        }
    }

    /// Keeps what is there if it is new and whole; `runs`: somebody may be writing it.
    async fn look_at(
        &self,
        token: &AttemptToken,
        directory: &str,
        runs: bool,
    ) -> Result<(), ServiceError> {
        let begun = Instant::now();
        let look = || {
            self.executor()
                .look_at_checkpoint(token, directory.to_owned())
        };
        let found = look().await.map_err(|error| internal(&error))?;
        let Some((stamps, logs)) = self.whole(token, (directory, runs), &found).await else {
            return Ok(());
        };
        let mut left = found.left;
        // From here on: what could not be read.
        let left_out = std::mem::take(&mut left.left_out);
        if left.lacks_files {
            let lines = left_out.join("; ");
            let message = format!("no checkpoint is kept, since not all of it can be: {lines}");
            self.say_once(token, message.clone()).await;
            return Err(ServiceError::new(ErrorKind::Invalid, "checkpoint", message));
        }
        for line in left_out {
            let line = format!("left out of checkpoints: {line}");
            self.say_once(token, line).await;
        }
        let known = self.stored_already(token, &stamps);
        let kept = self.keep_left(token, left, known).await?;
        let again = look().await.map_err(|error| internal(&error))?;
        if without(&logs, again.stamps) != stamps || !kept.left_out.is_empty() {
            return Ok(()); // It was written meanwhile: the next look sees to it.
        }
        // A job's death closes its half-written files too. Then the cause of its end decides what is complete.
        if runs && !self.executor().is_alive(token) {
            return Ok(());
        }
        let checkpoint = Checkpoint {
            tree: kept.tree,
            files: kept.files,
            bytes: kept.bytes,
            at: now(),
            attempt: token.attempt,
        };
        let names = self.names_in(kept.tree).await?;
        self.tell_checkpoint(token, checkpoint).await?;
        let asked = {
            let mut watched = lock(&self.inner.worker.checkpoints);
            let one = watched.entry(*token).or_default();
            let named = |stamp: &FileStamp| Some((stamp.clone(), *names.get(&stamp.path)?));
            one.hashes = stamps.iter().filter_map(named).collect();
            one.kept = stamps;
            one.tree = Some(kept.tree);
            one.kept_at = Some(begun);
            (one.news_since, one.damaged_since) = (None, None);
            one.rests_until = Some(Instant::now() + begun.elapsed() * REST_FACTOR);
            one.asked.take()
        };
        if let Some((reason, grace, since)) = asked {
            let spent = u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX);
            let left = DurationMs(grace.0.saturating_sub(spent));
            let stopped = self.executor().stop(token, reason, left).await;
            stopped.map_err(|error| internal(&error))?;
        }
        Ok(())
    }

    /// What is new of what was found, without the logs beside it, and these; none if there is nothing new, or it may not be
    /// whole yet.
    async fn whole(
        &self,
        token: &AttemptToken,
        (directory, runs): (&str, bool),
        found: &CheckpointLook,
    ) -> Option<(Vec<FileStamp>, BTreeSet<String>)> {
        let now = Instant::now();
        let (stamps, logs, half_written, is_settled, news_since) = {
            let mut watched = lock(&self.inner.worker.checkpoints);
            let one = watched.entry(*token).or_default();
            let (logs, half_written) = one.sort_open(&found.open, now);
            let stamps = without(&logs, found.stamps.clone());
            if one.kept == stamps {
                one.news_since = None;
                return None;
            }
            let news_since = *one.news_since.get_or_insert(now);
            let is_settled = !runs || one.seen == stamps || news_since.elapsed() > NEVER_SETTLED;
            one.seen.clone_from(&stamps);
            // A script may outlive its killed writer for a moment, so both polls must find the files closed.
            if !half_written.is_empty() {
                one.seen.clear();
            }
            (stamps, logs, half_written, is_settled, news_since)
        };
        let Some(path) = half_written.first().filter(|_| runs) else {
            let has_files = stamps.iter().any(|stamp| !stamp.is_link());
            let is_ready =
                is_settled && has_files && !(runs && self.must_delay(token, &stamps).await);
            return is_ready.then_some((stamps, logs));
        };
        if news_since.elapsed() > OPEN_FOR_LONG {
            let line = format!(
                "no checkpoint is kept while {path} is open for writing: close it when it is complete, or keep it out of {directory}"
            );
            self.say_once(token, line).await;
        }
        None
    }

    /// Says something about checkpoints in the output of an attempt, unless it was said before.
    async fn say_once(&self, token: &AttemptToken, line: String) {
        let is_new = {
            let mut watched = lock(&self.inner.worker.checkpoints);
            let told = &mut watched.entry(*token).or_default().told;
            told.len() < MAX_TOLD && told.insert(line.clone())
        };
        if !is_new {
            return;
        }
        tracing::warn!(%token, "{line}");
        if let Err(error) = self.executor().say(token, line).await {
            tracing::debug!(%token, %error, "not said in its output");
        }
    }

    async fn tell_checkpoint(
        &self,
        token: &AttemptToken,
        checkpoint: Checkpoint,
    ) -> Result<(), ServiceError> {
        let (files, bytes) = (checkpoint.files, checkpoint.bytes);
        let command = Command::RecordCheckpoint(Box::new(RecordCheckpoint {
            token: *token,
            node: self.node_id().clone(),
            checkpoint,
        }));
        self.propose_as_node(command).await?;
        tracing::info!(%token, files, bytes, "checkpoint kept");
        Ok(())
    }

    /// Hash and length of each file of a tree that is here.
    pub(crate) async fn names_in(
        &self,
        tree: BlobHash,
    ) -> Result<BTreeMap<String, (BlobHash, u64)>, ServiceError> {
        let SourceTree::V1 { entries, .. } = self.source_tree(tree, &[]).await?;
        let files = entries.into_iter().filter_map(|entry| match entry.kind {
            TreeEntryKind::File { hash, bytes, .. } => Some((entry.path, (hash, bytes))),
            TreeEntryKind::Symlink { .. } | TreeEntryKind::Directory => None,
        });
        Ok(files.collect())
    }

    /// Hash and length of those files that are unchanged since the last checkpoint.
    fn stored_already(
        &self,
        token: &AttemptToken,
        stamps: &[FileStamp],
    ) -> BTreeMap<String, (BlobHash, u64)> {
        let watched = lock(&self.inner.worker.checkpoints);
        let hashes = watched.get(token).map(|one| &one.hashes);
        let same = |stamp: &FileStamp| Some((stamp.path.clone(), *hashes?.get(stamp)?));
        stamps.iter().filter_map(same).collect()
    }

    /// Whether an attempt of this node can be moved now and hardly loses work: it is asked for a checkpoint first, or has just
    /// left one.
    pub(crate) fn is_saved(&self, attempt: &WantedAttempt) -> bool {
        let policy = &attempt.spec.policy;
        let is_asked = policy.checkpoint_request.is_some();
        let watched = lock(&self.inner.worker.checkpoints);
        let kept_at = watched.get(&attempt.token).and_then(|one| one.kept_at);
        !policy.checkpoint_directory.is_empty()
            && (is_asked || kept_at.is_some_and(|at| at.elapsed() < JUST_KEPT))
    }

    /// Ends an attempt of this node: one that goes on elsewhere is asked for a checkpoint first, if it said how.
    ///
    /// # Errors
    /// The attempt is not known here.
    pub async fn stop_attempt(
        &self,
        token: &AttemptToken,
        reason: StopReason,
        grace: DurationMs,
    ) -> Result<(), executor::Error> {
        let request = {
            let wanted = self.current_wanted();
            let mut attempts = wanted.iter().flat_map(|(set, _)| &set.attempts);
            let own = attempts.find(|attempt| attempt.token == *token);
            // Also of a gang's other ranks: a program that saves together has to be asked together.
            let own = own.filter(|attempt| attempt.goes_on);
            own.and_then(|attempt| attempt.spec.policy.checkpoint_request)
        };
        let is_asked = matches!(reason, StopReason::Requested { .. });
        let Some(request) = request.filter(|_| is_asked) else {
            return self.executor().stop(token, reason, grace).await;
        };
        {
            let mut watched = lock(&self.inner.worker.checkpoints);
            let one = watched.entry(*token).or_default();
            one.asked = Some((reason.clone(), grace, Instant::now()));
        }
        let executor = self.executor();
        executor
            .ask_for_checkpoint(token, (reason, request), grace)
            .await
    }

    /// What an attempt goes on from, brought here; none: from the beginning.
    ///
    /// # Errors
    /// No member that answers has all of it.
    pub async fn restored(&self, wanted: &WantedAttempt) -> Result<Option<Restored>, ServiceError> {
        let Some(checkpoint) = &wanted.checkpoint else {
            return Ok(None);
        };
        if named_directory(wanted).is_none() {
            return Ok(None);
        }
        let (tree, files) = match self.bring_tree(checkpoint.tree).await {
            Ok(brought) => brought,
            Err(error) if ["blobs-missing", "unknown-blob"].contains(&error.code.as_str()) => {
                let stored = self.stored_tree(checkpoint.tree).await;
                return Err(if stored.is_ok_and(|stored| stored.lost.is_empty()) {
                    not_brought()
                } else {
                    missing_checkpoint(checkpoint, &error.message)
                });
            }
            Err(error) => return Err(error),
        };
        Ok(Some(Restored {
            tree,
            files,
            attempt: checkpoint.attempt,
        }))
    }
}

fn without(logs: &BTreeSet<String>, mut stamps: Vec<FileStamp>) -> Vec<FileStamp> {
    stamps.retain(|stamp| !logs.contains(&stamp.path));
    stamps
}

/// The directory of checkpoints that are kept: of a gang those of the first rank.
fn own_directory(attempt: &WantedAttempt) -> Option<String> {
    named_directory(attempt).filter(|_| attempt.rank == 0)
}

/// The directory of checkpoints, if it is one of the attempt's own: where each rank finds what it goes on from.
fn named_directory(attempt: &WantedAttempt) -> Option<String> {
    let named = &attempt.spec.policy.checkpoint_directory;
    let is_own = !named.is_empty() && !named.starts_with('/');
    is_own.then(|| named.clone())
}

/// Others have all of it: what is wrong is here, as a full disk.
fn not_brought() -> ServiceError {
    let message = "this node could not download the checkpoint";
    let error = ServiceError::new(ErrorKind::Unavailable, "checkpoint-not-brought", message);
    error.hint("free disk space there (`muster doctor`), or let the experiment run elsewhere")
}

fn missing_checkpoint(checkpoint: &Checkpoint, why: &str) -> ServiceError {
    let whose = match checkpoint.attempt {
        0 => "another experiment".to_owned(),
        number => format!("attempt {number}"),
    };
    let message = format!("the checkpoint that {whose} left is unavailable: {why}");
    let error = ServiceError::new(ErrorKind::Unavailable, CHECKPOINT_MISSING, message);
    error.hint("the one before it is tried next; start the nodes that are down (`muster nodes`)")
}

fn internal(error: &executor::Error) -> ServiceError {
    ServiceError::new(ErrorKind::Internal, "executor", error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_beside_the_weights_is_no_reason_to_wait_and_half_written_weights_are() {
        let mut watched = Watched::default();
        let begun = Instant::now();
        let open = [
            ("ckpt/5.pt", false),
            ("ckpt/6.pt", true),
            ("ckpt/latest.txt", false),
            ("ckpt/train.log", true),
            ("ckpt/events.out.tfevents.17.host", false),
        ];
        let open = open.map(|(path, appends)| (path.to_owned(), appends));
        let open = BTreeMap::from(open);
        let (logs, others) = watched.sort_open(&open, begun);
        assert_eq!(Vec::from_iter(logs), ["ckpt/train.log"]);
        assert_eq!(others.len(), 4, "they may be short, and written at once");
        let later = begun + NEVER_SETTLED * 2;
        let (logs, others) = watched.sort_open(&open, later);
        assert_eq!(logs.len(), 3, "{logs:?}");
        assert_eq!(Vec::from_iter(others), ["ckpt/5.pt", "ckpt/6.pt"]);
        // Open again is not open still.
        watched.sort_open(&BTreeMap::new(), later);
        assert_eq!(watched.sort_open(&open, later).0.len(), 1);
    }
}
