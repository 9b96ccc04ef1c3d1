//! Artifacts of a running attempt: given by requests, and looked at, as its outputs are.

use std::fs::File;
use std::path::PathBuf;

use types::AttemptToken;

use super::handle::Handle;
use crate::error::Error;
use crate::workspace::artifacts;
use crate::workspace::checkpoints::{self, CheckpointLook};

impl Handle {
    /// Keeps a copy of the file at `content` as an artifact of a running attempt; one of the same name is replaced.
    ///
    /// # Errors
    /// The attempt is not known here or has ended, the name leaves the directory or is that of a directory, there are too
    /// many, or the copy cannot be made.
    pub async fn add_artifact(
        &self,
        token: &AttemptToken,
        name: String,
        content: PathBuf,
    ) -> Result<(), Error> {
        let attempt = self.attempt(token)?;
        if attempt.has_ended() {
            return Err(Error::HasEnded { token: *token });
        }
        let added = tokio::task::spawn_blocking(move || {
            let kept = File::open(&content).map_err(|error| error.to_string());
            let kept = kept.and_then(|file| artifacts::add(&attempt.directory, &name, file));
            kept.map_err(|why| Error::Artifact { name, why })
        });
        added.await.map_err(Error::Task)?
    }

    /// The artifacts that an attempt has now, each whole.
    ///
    /// # Errors
    /// The attempt is not known here.
    pub async fn artifacts_of(&self, token: &AttemptToken) -> Result<CheckpointLook, Error> {
        let attempt = self.attempt(token)?;
        let found = tokio::task::spawn_blocking(move || artifacts::look(&attempt.directory));
        found.await.map_err(Error::Task)
    }

    /// The outputs that an attempt has now, some of them perhaps half written. What is not there may still come, and is not
    /// said to be missing.
    ///
    /// # Errors
    /// The attempt is not known here, or its order cannot be read.
    pub async fn outputs_of(&self, token: &AttemptToken) -> Result<CheckpointLook, Error> {
        let attempt = self.attempt(token)?;
        let found = tokio::task::spawn_blocking(move || {
            let Some(order) = attempt.directory.read_order()? else {
                return Ok(CheckpointLook::default());
            };
            let (work, below) = (attempt.directory.work(), order.working_directory);
            let (start, mut wanted) = (work.join(&below), order.outputs);
            let is_there = |path: &String| start.join(path).symlink_metadata().is_ok();
            wanted.paths.retain(is_there);
            if wanted.paths.is_empty() {
                return Ok(CheckpointLook::default());
            }
            Ok(checkpoints::look_for((&work, &below), &wanted, None))
        });
        found.await.map_err(Error::Task)?
    }
}
