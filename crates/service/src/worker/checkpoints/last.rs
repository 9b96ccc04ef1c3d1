//! The checkpoint files of an attempt that has ended, possibly in the middle of a save.

use std::collections::BTreeMap;

use executor::{FileStamp, INTERRUPTED_WRITE, UNCONFIRMED};
use types::{AttemptToken, Cause, CauseKind, SourceTree, TreeEntry, TreeEntryKind};

use super::{internal, own_directory};
use crate::error::ServiceError;
use crate::handle::Handle;

/// A shell reports a signal by an exit code above this.
const SIGNAL_BASE: i32 = 128;

impl Handle {
    /// Stores what an attempt has saved last, if that is complete. No attempt resumes from one that succeeded.
    pub async fn keep_last_checkpoint(&self, token: &AttemptToken, cause: &Cause) {
        let directory = self.checkpoint_directory(token);
        let Some(directory) = directory.filter(|_| !cause.is_success()) else {
            return;
        };
        let kept = match self.executor().checkpoint_of(token).await {
            Ok(found) if self.is_complete(token, cause, &found.stamps).await => {
                self.look_at(token, &directory, false).await
            }
            Ok(_) => Ok(()),
            Err(error) => Err(internal(&error)),
        };
        if let Err(error) = kept {
            tracing::warn!(%token, %error, "the last checkpoint was not kept");
        }
    }

    /// `None` if this node stores no checkpoints of the attempt.
    pub(super) fn checkpoint_directory(&self, token: &AttemptToken) -> Option<String> {
        let wanted = self.current_wanted();
        let mut attempts = wanted.iter().flat_map(|(set, _)| &set.attempts);
        own_directory(attempts.find(|attempt| attempt.token == *token)?)
    }

    /// The checkpoint files to list among the outputs of an ended attempt, and what is missing of them.
    ///
    /// If those on disk may be incomplete, the last stored ones keep their paths, and later versions go under [`UNCONFIRMED`].
    pub(in crate::worker) async fn final_checkpoint(
        &self,
        token: &AttemptToken,
        cause: &Cause,
    ) -> Result<(Vec<TreeEntry>, Vec<String>), ServiceError> {
        let mut found = self
            .executor()
            .checkpoint_of(token)
            .await
            .map_err(|error| internal(&error))?;
        if found.stamps.is_empty() {
            found.left.entries.clear();
        }
        let is_complete = self.is_complete(token, cause, &found.stamps).await;
        let known = self.stored_already(token, &found.stamps);
        let (mut on_disk, mut notes) = self.store_left(token, found.left, known).await;
        if is_complete {
            return Ok((on_disk, notes));
        }

        let mut entries = if let Some(tree) = self.last_checkpoint(token).await {
            let SourceTree::V1 { entries, .. } = self.source_tree(tree, &[]).await?;
            entries
        } else {
            let damage = self.damage(token, &found.stamps).await;
            let is_intact = |entry: &&TreeEntry| damage.iter().all(|file| file.path != entry.path);
            on_disk.iter().filter(is_intact).cloned().collect()
        };
        let stored = BTreeMap::from_iter(entries.iter().map(|entry| (&entry.path, &entry.kind)));
        on_disk.retain(|entry| {
            matches!(entry.kind, TreeEntryKind::File { .. })
                && stored.get(&entry.path) != Some(&&entry.kind)
        });
        if !on_disk.is_empty() {
            let paths = Vec::from_iter(on_disk.iter().map(|entry| entry.path.clone()));
            notes.push(format!(
                "in the checkpoint, the files of a save that may be incomplete; they are under {UNCONFIRMED} with --attempt {}: {}",
                token.attempt,
                api::abridged(&paths)
            ));
        }
        entries.extend(on_disk.into_iter().map(|entry| TreeEntry {
            path: format!("{UNCONFIRMED}{}", entry.path),
            kind: entry.kind,
        }));
        Ok((entries, notes))
    }

    async fn is_complete(&self, token: &AttemptToken, cause: &Cause, files: &[FileStamp]) -> bool {
        let damage = self.damage(token, files).await;
        // A final model is often smaller, since it has no optimizer state.
        if cause.is_success() {
            return !damage.iter().any(|file| file.is_broken && file.replaces);
        }
        damage.is_empty() && had_time_to_save(cause) && !has_interrupted_file(cause, files)
    }
}

fn has_interrupted_file(cause: &Cause, files: &[FileStamp]) -> bool {
    let name = (cause.evidence.iter()).find_map(|line| line.strip_suffix(INTERRUPTED_WRITE));
    files
        .iter()
        .any(|file| file.path.rsplit('/').next() == name)
}

fn had_time_to_save(cause: &Cause) -> bool {
    let was_killed = cause.evidence.iter().any(|line| line.contains("killed by"));
    let was_orderly = match cause.kind {
        CauseKind::Stopped { .. }
        | CauseKind::RuleMet { .. }
        | CauseKind::ExitCode(_)
        | CauseKind::TimeLimit => true,
        // These are usually exceptions.
        CauseKind::CudaOutOfMemory | CauseKind::ImportFailed { .. } => {
            cause.shell_code.is_some_and(|code| code < SIGNAL_BASE)
        }
        _ => false,
    };
    was_orderly && !was_killed
}
