//! Recognizes a save that was cut short by its files. Exit codes do not show one: handlers, launchers and pipes change them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use executor::{FileStamp, has_model_extension};
use tokio::time::Instant;
use types::AttemptToken;

use super::only_grows;
use crate::handle::{Handle, lock};

/// A job that runs on for this long has shrunk its model on purpose. torchrun may take 35 s to end after a worker's death.
const DELAY: Duration = Duration::from_mins(1);
const ZIP_START: &[u8; 4] = b"PK\x03\x04";
/// Starts the last record of a ZIP file.
const ZIP_END: &[u8; 4] = b"PK\x05\x06";
/// How far from the end that record is looked for. A comment may follow it.
const MAX_ZIP_END_BYTES: u16 = u16::MAX;

/// A file that may be incomplete.
pub(super) struct Damage {
    path: String,
    /// It cannot be loaded, and takes the place of a stored file.
    pub(super) is_certain: bool,
}

impl Handle {
    /// Checks the files that have changed since the last stored checkpoint.
    pub(super) async fn damage(&self, token: &AttemptToken, files: &[FileStamp]) -> Vec<Damage> {
        let stored = lock(&self.inner.worker.checkpoints)
            .get(token)
            .map_or_else(Vec::new, |one| one.kept.clone());
        let by_path = BTreeMap::from_iter(stored.iter().map(|file| (&file.path, file)));
        let mut smallest = BTreeMap::new();
        for file in &stored {
            let bytes = smallest.entry(series(file)).or_insert(file.bytes);
            *bytes = file.bytes.min(*bytes);
        }

        let mut found = Vec::new();
        for file in files {
            let replaced = by_path.get(&file.path).copied();
            let is_new_log = replaced.is_none() && only_grows(&file.path, true, Duration::ZERO);
            if replaced == Some(file) || is_new_log || file.is_link() {
                continue;
            }
            let earlier = replaced
                .map(|old| &old.bytes)
                .or_else(|| smallest.get(&series(file)));
            // A model's size varies a little with its metadata, and that of any other file at will.
            let is_model = has_model_extension(&file.path);
            let has_shrunk = (is_model || file.bytes == 0)
                && earlier.is_some_and(|bytes| file.bytes < bytes - bytes / 100);
            let is_whole = self.is_whole(token, file).await;
            let is_broken = is_model && has_shrunk && file.bytes == 0 || is_whole == Some(false);
            if has_shrunk && is_whole.is_none() || is_broken {
                found.push(Damage {
                    path: file.path.clone(),
                    is_certain: is_broken && replaced.is_some(),
                });
            }
        }
        found
    }

    /// Whether the files of a running job must not replace its stored checkpoint yet. The job's log says so.
    pub(super) async fn must_delay(&self, token: &AttemptToken, files: &[FileStamp]) -> bool {
        let damage = self.damage(token, files).await.pop();
        let since = {
            let mut watched = lock(&self.inner.worker.checkpoints);
            let since = &mut watched.entry(*token).or_default().damaged_since;
            *since = damage.as_ref().map(|_| since.unwrap_or_else(Instant::now));
            *since
        };
        if let Some(Damage { path, .. }) = damage {
            let line = format!(
                "warning: {path} is truncated or smaller than its predecessor, so it becomes the checkpoint only if the job runs for another minute"
            );
            self.say_once(token, line).await;
        }
        since.is_some_and(|since| since.elapsed() < DELAY)
    }

    async fn is_whole(&self, token: &AttemptToken, stamp: &FileStamp) -> Option<bool> {
        let opened = self.executor().open_left(token, stamp.path.clone()).await;
        let (file, stamp) = (opened.ok()?, stamp.clone()); // A read error is reported when the file is stored.
        let checked = tokio::task::spawn_blocking(move || has_its_end(&file, &stamp));
        checked.await.ok()?.ok()? // Likewise, or it is too short to have a format.
    }
}

/// The same for `step_9.pt` and `step_10.pt`.
fn series(file: &FileStamp) -> String {
    file.path
        .replace(|letter: char| letter.is_ascii_digit(), "")
}

/// `None` if the format does not show whether the file is complete.
fn has_its_end(file: &File, stamp: &FileStamp) -> io::Result<Option<bool>> {
    let mut start = [0; 4];
    file.read_exact_at(&mut start, 0)?;
    let length = u16::try_from(stamp.bytes).unwrap_or(MAX_ZIP_END_BYTES);
    let mut end = vec![0; length.into()];
    file.read_exact_at(&mut end, stamp.bytes - u64::from(length))?;

    if start == *ZIP_START {
        // `torch.save` also closes its archive after an exception, so the last record proves nothing.
        let is_closed = end.windows(ZIP_END.len()).any(|word| word == ZIP_END);
        return Ok((!is_closed).then_some(false));
    }
    // A pickle ends with its STOP opcode.
    let is_pickle = matches!(stamp.path.rsplit('.').next(), Some("pkl" | "pickle"));
    Ok((is_pickle && end.ends_with(b".")).then_some(true))
}
