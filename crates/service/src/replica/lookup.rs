//! Finds experiments in the hot state and in archives.

use std::sync::Arc;

use ::tracking::{Entity, Id, Part};
use serde::{Deserialize, Serialize};
use state_machine::{Experiment, ResolveError};
use types::{Author, ExperimentId, GroupId, Role};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::replica::index::experiment_in;
use crate::views::experiment::with_names;

/// Before an id, it means that job, also if a later one now executes the run of that id.
pub(crate) const JOB_PREFIX: &str = "job:";

/// An experiment as users see it. It has at least one of its two sides.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Subject {
    pub(crate) id: Id,
    /// What clients and users have tracked of it.
    pub(crate) entity: Option<Entity>,
    /// Its execution on the cluster.
    pub(crate) experiment: Option<Experiment>,
}

impl Subject {
    pub(crate) const fn scheduled(experiment: Experiment) -> Self {
        Self {
            id: experiment.id,
            entity: None,
            experiment: Some(experiment),
        }
    }

    pub(crate) fn into_job(self) -> Result<Experiment, ServiceError> {
        self.experiment.ok_or_else(|| {
            let message = format!(
                "{} was reported by a tracking client; muster did not run it",
                self.id
            );
            let error = ServiceError::new(ErrorKind::NotFound, "not-scheduled", message);
            error.hint("`muster show`, `logs`, `metrics`, `get` and `compare` work on it, and `clone` if ClearML recorded its code")
        })
    }
}

impl Handle {
    /// An experiment of the hot state.
    pub(crate) fn resolve(&self, text: &str) -> Result<ExperimentId, ServiceError> {
        let state = self.inner.consensus.state();
        let newest = |name: &str, is_member: bool| {
            let named = state
                .named(name)
                .filter(|one| one.group.is_some() || !is_member);
            named.map(|one| one.submitted_index).max()
        };
        let is_id = text.parse().is_ok_and(|id| state.experiment(id).is_some());
        let found = match !is_id && newest(&format!("{text}.1"), true) > newest(text, false) {
            // A sweep that is newer has taken the name.
            true => Err(ResolveError::Unknown {
                text: text.to_owned(),
            }),
            false => state.resolve(text),
        };
        found.map_err(|error| self.unresolved(text, &error))
    }

    fn unresolved(&self, text: &str, error: &ResolveError) -> ServiceError {
        let state = self.inner.consensus.state();
        if let Some(erasure) = text.parse().into_iter().find_map(|id| state.erasure(id)) {
            let message = format!(
                "{text} was erased by {}",
                with_names(&state, &erasure.word.to_string())
            );
            return ServiceError::new(ErrorKind::NotFound, "erased", message);
        }
        let (kind, code) = match error {
            ResolveError::Unknown { .. } => (ErrorKind::NotFound, "unknown-experiment"),
            ResolveError::Ambiguous { .. } => (ErrorKind::Conflict, "ambiguous"),
        };
        if kind == ErrorKind::NotFound && state.groups().any(|sweep| sweep.name == text) {
            let hint = format!("name one of its experiments, which `muster show {text}` lists");
            return ServiceError::new(kind, code, format!("{text:?} is a sweep")).hint(hint);
        }
        let unresolved = ServiceError::new(kind, code, error.to_string());
        let group = text.parse::<GroupId>().ok(); // mostly it is none
        match group.and_then(|group| state.group(group)) {
            Some(_) => unresolved.hint(format!(
                "{text} is a group: name one of its experiments, which `muster show {text}` lists"
            )),
            None => unresolved,
        }
    }

    /// A job, hot or archived. Its whole id means that job, also if a later one now executes the run of that id.
    pub(crate) async fn find(&self, text: &str) -> Result<Experiment, ServiceError> {
        match self.job_of_id(text).await? {
            Some(job) => Ok(job),
            None => self.find_subject(text, Vec::new()).await?.into_job(),
        }
    }

    async fn job_of_id(&self, text: &str) -> Result<Option<Experiment>, ServiceError> {
        let Ok(id) = text.parse() else {
            return Ok(None);
        };
        if let Some(hot) = self.inner.consensus.state().experiment(id) {
            return Ok(Some(hot.as_ref().clone()));
        }
        let job = self.with_index(move |index, state| experiment_in(index, state, id));
        Ok(job.await?.map(Arc::unwrap_or_clone))
    }

    /// Any experiment, by its id, a unique prefix, or its name.
    pub(crate) async fn find_subject(
        &self,
        text: &str,
        parts: Vec<Part>,
    ) -> Result<Subject, ServiceError> {
        let state = self.inner.consensus.state();
        let untracked = text.parse().into_iter().filter(|id| !state.is_tracked(*id));
        if let Some(hot) = untracked.filter_map(|id| state.experiment(id)).next() {
            return Ok(Subject::scheduled(hot.as_ref().clone()));
        }
        if let Some(id) = text.strip_prefix(JOB_PREFIX)
            && let Some(job) = self.job_of_id(id).await?
        {
            return Ok(Subject::scheduled(job));
        }
        let text = text.to_owned();
        let wanted = text.clone();
        let found = self.with_index(move |index, state| {
            let candidates = index.resolve(&wanted)?;
            let [id] = candidates[..] else {
                return Ok(Err(candidates));
            };
            let entity = index.entity(id, &parts)?;
            let execution = entity.as_ref().and_then(|entity| entity.execution);
            let experiment = execution
                .map(|id| experiment_in(index, state, id))
                .transpose()?
                .flatten();
            Ok(Ok(Subject {
                id,
                entity: entity.filter(|entity| entity.revision > 0),
                experiment: experiment.map(Arc::unwrap_or_clone),
            }))
        });
        found.await?.map_err(|candidates| {
            let error = match candidates.is_empty() {
                true => ResolveError::Unknown { text: text.clone() },
                false => ResolveError::Ambiguous {
                    text: text.clone(),
                    candidates,
                },
            };
            self.unresolved(&text, &error)
        })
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
        let message =
            format!("{id} belongs to another user: members can change only their own experiments");
        let error = ServiceError::new(ErrorKind::Forbidden, "not-allowed", message);
        Err(error.hint("ask its owner or an administrator"))
    }
}
