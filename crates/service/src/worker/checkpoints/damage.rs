//! Recognizes a save that was cut short by its files. Exit codes do not show one: handlers, launchers and pipes change them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use executor::{FileStamp, has_model_extension};
use formats::weights::integrity::{self, Integrity};
use tokio::time::Instant;
use types::{AttemptToken, BlobHash};

use super::{Watched, only_grows};
use crate::handle::{Handle, lock};

/// A job that runs on for this long is not dying in a save. torchrun may take 35 s to end after a worker's death.
const DELAY: Duration = Duration::from_mins(1);

/// A file that may be incomplete.
pub(super) struct Damage {
    pub(super) path: String,
    /// Its content shows it. Otherwise it has only shrunk.
    pub(super) is_broken: bool,
    /// It takes the place of a stored file.
    pub(super) replaces: bool,
}

impl Handle {
    /// Checks the files that have changed since the last stored checkpoint.
    pub(super) async fn damage(&self, token: &AttemptToken, files: &[FileStamp]) -> Vec<Damage> {
        let (stored, accepted) = self.with_watched(token, |one| {
            let stored = BTreeSet::from_iter(one.kept.iter().cloned());
            let current = BTreeSet::from_iter(files);
            one.checked
                .retain(|file, _| stored.contains(file) || current.contains(file));
            // The job ran on with these, so they may have a format of their own.
            let broken = stored
                .iter()
                .filter(|file| one.checked.get(file) == Some(&Integrity::Broken));
            let accepted = BTreeSet::from_iter(broken.map(|file| file.path.clone()));
            (stored, accepted)
        });
        let mut sizes =
            BTreeMap::from_iter(stored.iter().map(|file| (file.path.clone(), file.bytes)));
        if sizes.is_empty()
            && !files.is_empty()
            && let Some(tree) = self.last_checkpoint(token).await
        {
            let restored = self.names_in(tree).await.unwrap_or_default(); // Then only the content is checked.
            sizes.extend(restored.into_iter().map(|(path, (_, bytes))| (path, bytes)));
        }
        let mut smallest = BTreeMap::new();
        for (path, bytes) in &sizes {
            let least = smallest.entry(series(path)).or_insert(*bytes);
            *least = (*least).min(*bytes);
        }

        let mut found = Vec::new();
        for file in files {
            let replaced = sizes.get(&file.path);
            let is_new_log = replaced.is_none() && only_grows(&file.path, true, Duration::ZERO);
            if stored.contains(file) || is_new_log || file.is_link() {
                continue;
            }
            // A model's size varies a little with its metadata, and that of any other file at will.
            let earlier = replaced.or_else(|| smallest.get(&series(&file.path)));
            let has_shrunk = (has_model_extension(&file.path) || file.bytes == 0)
                && earlier.is_some_and(|bytes| file.bytes < bytes - bytes / 100);
            let integrity = self.integrity(token, file).await;
            let is_broken = integrity == Some(Integrity::Broken) && !accepted.contains(&file.path);
            if is_broken || has_shrunk && integrity == Some(Integrity::Unknown) {
                found.push(Damage {
                    path: file.path.clone(),
                    is_broken,
                    replaces: replaced.is_some(),
                });
            }
        }
        found
    }

    /// The tree of the last checkpoint that this node stored for the attempt, or else restored.
    pub(super) async fn last_checkpoint(&self, token: &AttemptToken) -> Option<BlobHash> {
        if let Some(tree) = self.with_watched(token, |one| one.tree) {
            return Some(tree);
        }
        self.checkpoint_directory(token)?;
        // The node may have restarted since it stored one.
        let experiment = self.own_record(token.experiment).await.ok()?; // Then the files on disk count.
        let attempt = experiment.attempts.iter().find(|one| one.token == *token)?;
        let own = (experiment.checkpoints.iter()).rfind(|one| one.attempt == token.attempt);
        Some(own.or(attempt.restored.as_ref())?.tree)
    }

    /// Whether the files of a running job must not replace its stored checkpoint yet. The job's log says so.
    pub(super) async fn must_delay(&self, token: &AttemptToken, files: &[FileStamp]) -> bool {
        let damage = self.damage(token, files).await.pop();
        let since = self.with_watched(token, |one| {
            one.damaged_since = damage
                .as_ref()
                .map(|_| one.damaged_since.unwrap_or_else(Instant::now));
            one.damaged_since
        });
        if let Some(Damage {
            path, is_broken, ..
        }) = damage
        {
            let fault = if is_broken {
                "truncated or corrupt"
            } else {
                "smaller than its predecessor"
            };
            let line = format!(
                "warning: {path} is {fault}, so a later attempt resumes from it only if this one runs for another minute"
            );
            self.say_once(token, line).await;
        }
        since.is_some_and(|since| since.elapsed() < DELAY)
    }

    /// `None` if the file has changed since its stamp, or is gone. Such a version is never stored.
    async fn integrity(&self, token: &AttemptToken, stamp: &FileStamp) -> Option<Integrity> {
        if let Some(known) = self.with_watched(token, |one| one.checked.get(stamp).copied()) {
            return Some(known);
        }
        let opened = self.executor().open_left(token, stamp.path.clone()).await;
        let (file, own) = (opened.ok()?, stamp.clone()); // A read error is reported when the file is stored.
        let checked = tokio::task::spawn_blocking(move || {
            let found = integrity::check(&own.path, &file);
            own.is_current(&file).then_some(found)
        });
        let found = checked.await.unwrap_or(Some(Integrity::Unknown))?;
        self.with_watched(token, |one| one.checked.insert(stamp.clone(), found));
        Some(found)
    }

    fn with_watched<T>(&self, token: &AttemptToken, act: impl FnOnce(&mut Watched) -> T) -> T {
        act(lock(&self.inner.worker.checkpoints)
            .entry(*token)
            .or_default())
    }
}

/// The same for `step_9.pt` and `step_10.pt`.
fn series(path: &str) -> String {
    path.replace(|letter: char| letter.is_ascii_digit(), "")
}
