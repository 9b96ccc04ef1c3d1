//! Artifacts of a running attempt: given by requests, and looked at, as its outputs are.

use std::fs::File;
use std::path::Path;
use std::path::PathBuf;

use types::AttemptToken;

use super::handle::Handle;
use crate::attempt::attempt_directory::AttemptDirectory;
use crate::attempt::stored::OrderV1;
use crate::attempt::workspace_plan::WorkspacePlan;
use crate::error::Error;
use crate::os::process_tree;
use crate::workspace::artifacts;
use crate::workspace::checkpoints::{self, CheckpointLook};
use crate::workspace::data;
use crate::workspace::outputs::{self, Left};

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
            let left = selected_outputs(&attempt.directory, &order, false).unwrap_or_default();
            let open = |path: &str| open_file(&attempt.directory, &order.working_directory, path);
            Ok(checkpoints::stamped(open, left, None))
        });
        found.await.map_err(Error::Task)?
    }

    /// The checkpoint path of an attempt as it is now; empty if the attempt has none in its working tree.
    ///
    /// # Errors
    /// The attempt is not known here, or its order cannot be read.
    pub async fn checkpoint_of(&self, token: &AttemptToken) -> Result<CheckpointLook, Error> {
        match self.plan(token).await?.checkpoint {
            path if path.is_empty() => Ok(CheckpointLook::default()),
            path => self.look_at_checkpoint(token, path).await,
        }
    }

    /// Whether the job's first process still runs. Its phase changes only once its holder has stored the end.
    #[must_use]
    pub fn is_alive(&self, token: &AttemptToken) -> bool {
        self.attempt(token).is_ok_and(|attempt| {
            let pid = attempt.known().pid;
            pid.and_then(process_tree::read)
                .is_some_and(|process| !process.zombie)
        })
    }

    /// Whether the outputs of an earlier attempt were restored into this attempt's working tree.
    ///
    /// # Errors
    /// The attempt is not known here.
    pub async fn has_earlier_outputs(&self, token: &AttemptToken) -> Result<bool, Error> {
        Ok(self.plan(token).await?.has_earlier_outputs)
    }

    async fn plan(&self, token: &AttemptToken) -> Result<WorkspacePlan, Error> {
        let attempt = self.attempt(token)?;
        let plan = tokio::task::spawn_blocking(move || plan_of(&attempt.directory));
        Ok(plan.await.map_err(Error::Task)?.unwrap_or_default())
    }
}

/// An unreadable plan has an empty baseline, so that no result is lost.
fn plan_of(directory: &AttemptDirectory) -> Option<WorkspacePlan> {
    WorkspacePlan::read(directory).unwrap_or_else(|error| {
        tracing::warn!(%error, path = %directory.root.display(), "cannot read the workspace plan");
        Some(WorkspacePlan::default())
    })
}

/// Opens an artifact or an output by the path under which it was found.
pub(super) fn open_output(
    directory: &AttemptDirectory,
    order: Option<OrderV1>,
    path: &str,
) -> Result<File, Error> {
    let below = order.map(|order| order.working_directory);
    let (work, below) = (directory.work(), below.unwrap_or_default());
    if let Some(artifact) = artifacts::open(directory, path) {
        return Ok(artifact);
    }
    open_file(directory, &below, path).map_err(|source| Error::Read {
        path: work.join(&below).join(path),
        source,
    })
}

fn open_file(directory: &AttemptDirectory, below: &str, path: &str) -> std::io::Result<File> {
    for (prefix, place, inside) in [
        (outputs::TEMPORARY, directory.temporary(), ""),
        (outputs::HOME, directory.temporary(), AttemptDirectory::HOME),
        (outputs::ADDED, data::added(directory), ""),
    ] {
        if let Some(Ok(file)) = path
            .strip_prefix(prefix)
            .map(|path| outputs::open((&place, inside), path))
        {
            return Ok(file);
        }
    }
    outputs::open((&directory.work(), below), path)
}

/// `None` if there is nothing to keep or report. Missing paths are reported only at the end.
pub(super) fn selected_outputs(
    directory: &AttemptDirectory,
    order: &OrderV1,
    has_ended: bool,
) -> Option<Left> {
    let (work, below) = (directory.work(), &order.working_directory);
    let plan = plan_of(directory);
    let mut wanted = order.outputs.clone();
    if plan.is_some() {
        wanted.paths = wanted.selection();
    }
    let (temporary, plan) = (directory.temporary(), plan.unwrap_or_default());
    let home = order
        .variables
        .iter()
        .rfind(|(name, _)| name == "HOME")
        .map(|(_, home)| Path::new(home));
    let node_directory = directory.root.ancestors().nth(2).unwrap_or(&directory.root);
    let added = data::added(directory);
    let elsewhere = Some(outputs::Elsewhere {
        has_ended,
        temporary: &temporary,
        added: &added,
        home: home.filter(|_| plan.cache.is_none()),
        node_directory,
    });
    let mut left = outputs::find_with((&work, below), &wanted, &plan, elsewhere);
    if !has_ended {
        left.left_out.retain(|line| !outputs::is_absence(line));
    }
    (!left.entries.is_empty() || !left.left_out.is_empty()).then_some(left)
}
