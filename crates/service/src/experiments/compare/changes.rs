//! How the code of an experiment differed from the commit at which its checkout stood.

use std::collections::BTreeSet;

use ::tracking::Entity;
use api::{RepositoryView, SourceChanges};
use tokio::io::AsyncReadExt as _;
use types::{BlobHash, SourceTree};

use super::trees::added_files;
use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::views::tracking::{recorded_changes, script_parts};

/// Most of a difference that is answered: more is data, not changes that a person reads.
const MAX_DIFF_BYTES: u64 = 4 << 20;

impl Handle {
    /// Where the code of an experiment was taken from, and how it differed from there.
    ///
    /// # Errors
    /// Nothing or several fit the text, it has no code, or no reachable member has it.
    pub async fn source_changes(
        &self,
        caller: &Caller,
        id: &str,
        read: ReadOptions,
    ) -> Result<SourceChanges, ServiceError> {
        let subject = self.subject(caller, id, script_parts(), read).await?;
        // A job that was submitted from a checkout has its own record, which includes untracked files.
        let task = subject
            .entity
            .as_ref()
            .filter(|run| subject.experiment.is_none() || !run.attribute(Entity::QUEUE).is_empty());
        if let Some(recorded) = task.and_then(recorded_changes) {
            return Ok(recorded);
        }
        let id = subject.id.to_string();
        let Some(source) = subject
            .experiment
            .as_ref()
            .and_then(|experiment| experiment.spec.source.as_ref())
        else {
            let message = format!("experiment {id} has no code of its own");
            return Err(ServiceError::new(ErrorKind::NotFound, "no-code", message));
        };
        let SourceTree::V1 { entries, git } = self.source_tree(source.tree, &[]).await?;
        let mut changes = SourceChanges {
            experiment: id,
            ..SourceChanges::default()
        };
        let Some(git) = git else {
            return Ok(changes);
        };
        if let Some(diff) = git.diff {
            (changes.diff, changes.diff_bytes) = self.beginning_of(diff).await?;
        }
        let untracked: BTreeSet<&String> = git.untracked.iter().collect();
        let is_untracked = |path: &String| untracked.contains(path);
        let files = entries.iter().filter(|entry| is_untracked(&entry.path));
        let files = files.map(|entry| (entry.path.as_str(), &entry.kind));
        (changes.untracked, changes.more) = added_files(self, files.collect()).await;
        let repositories = git.repositories.into_iter();
        Ok(SourceChanges {
            commit: git.commit,
            branch: git.branch,
            remote: git.remote,
            repositories: repositories
                .map(|inner| RepositoryView {
                    path: inner.path,
                    commit: inner.commit,
                    checked_out: inner.checked_out,
                })
                .collect(),
            lfs_missing: git.lfs_missing,
            ..changes
        })
    }

    /// The first lines of a text, and how long it is.
    async fn beginning_of(&self, text: BlobHash) -> Result<(String, u64), ServiceError> {
        let (bytes, file) = self.read_blob(text).await?;
        let mut beginning = Vec::new();
        let read = file.take(MAX_DIFF_BYTES).read_to_end(&mut beginning).await;
        read.map_err(|error| ServiceError::new(ErrorKind::Internal, "blob", error.to_string()))?;
        Ok((String::from_utf8_lossy(&beginning).into_owned(), bytes))
    }
}
