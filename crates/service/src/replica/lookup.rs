//! Finds experiments in the hot state and in archives.

use state_machine::{Experiment, decode_archive};
use types::{Author, ExperimentId, GroupId, Role};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;

impl Handle {
    pub(crate) fn resolve(&self, text: &str) -> Result<ExperimentId, ServiceError> {
        let state = self.inner.consensus.state();
        state.resolve(text).map_err(|error| {
            let (kind, code) = match error {
                state_machine::ResolveError::Unknown { .. } => {
                    (ErrorKind::NotFound, "unknown-experiment")
                }
                state_machine::ResolveError::Ambiguous { .. } => (ErrorKind::Conflict, "ambiguous"),
            };
            let unresolved = ServiceError::new(kind, code, error.to_string());
            let group = text.parse::<GroupId>().ok(); // mostly it is none
            match group.and_then(|group| state.group(group)) {
                Some(_) => unresolved.hint(format!(
                    "{text} is a group: name one of its experiments, which `muster show {text}` lists"
                )),
                None => unresolved,
            }
        })
    }

    /// An experiment of the hot state, or by its whole id from the archive.
    pub(crate) async fn find(&self, text: &str) -> Result<Experiment, ServiceError> {
        let unresolved = match self.resolve(text) {
            Ok(id) => match self.inner.consensus.state().experiment(id) {
                Some(experiment) => return Ok(experiment.as_ref().clone()),
                None => ServiceError::new(
                    ErrorKind::NotFound,
                    "unknown-experiment",
                    format!("{id} is gone"),
                ),
            },
            Err(error) => error,
        };
        let Ok(id) = text.parse::<ExperimentId>() else {
            return Err(unresolved);
        };
        let storage = |error: String| ServiceError::new(ErrorKind::Internal, "archive", error);
        let file = self
            .inner
            .consensus
            .archived_experiment(id)
            .await
            .map_err(|error| storage(error.to_string()))?;
        let Some(file) = file else {
            return Err(unresolved);
        };
        match decode_archive(&file).map_err(|error| storage(error.to_string()))? {
            state_machine::ArchiveContent::Experiments { entries, .. } => {
                let found = entries.into_iter().find(|experiment| experiment.id == id);
                found
                    .map(|experiment| experiment.as_ref().clone())
                    .ok_or(unresolved)
            }
            state_machine::ArchiveContent::Ledger { .. } => {
                Err(storage("the index names a ledger file".to_owned()))
            }
        }
    }

    /// A member steers own experiments only; `apply` would refuse the rest too, by an entry of the log.
    pub(crate) fn refuse_foreign(
        &self,
        author: &Author,
        id: ExperimentId,
    ) -> Result<(), ServiceError> {
        let state = self.inner.consensus.state();
        let owner = state
            .experiment(id)
            .map(|experiment| &experiment.author.user);
        if author.role == Role::Admin || owner.is_none_or(|owner| *owner == author.user) {
            return Ok(());
        }
        let message = format!("{id} is another user's: a member changes own experiments only");
        let error = ServiceError::new(ErrorKind::Forbidden, "not-allowed", message);
        Err(error.hint("ask its owner or an administrator"))
    }
}
