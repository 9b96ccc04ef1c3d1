//! Answers tracking requests: reads on any replica, changes on the leader.

use std::sync::{Arc, Weak};

use ::tracking::query::{Page, Query};
use ::tracking::{Edit, Entity, Id, Kind, Part, Section};
use api::SubmitRequest;
use state_machine::{Command, Outcome, Target, Track};
use tokio::sync::OwnedMutexGuard;
use types::codec::{Requires, Since};
use types::{Author, AuthorProof, RequestId, Role};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::experiments::submit::key_reused;
use crate::handle::{Handle, lock};
use crate::rpc::call::ReadOptions;
use crate::tracking::import::marked;
use crate::tracking::registry::version_name;
use crate::tracking::review::Reviewed;

impl Handle {
    pub(crate) async fn read_entities(&self, query: Query) -> Result<Page, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        self.require_read(self.refresh_metrics_for(&query).await?)
            .await?;
        self.with_index(move |index, _| index.search(&query)).await
    }

    pub(crate) async fn read_entity(&self, id: Id, parts: Vec<Part>) -> Result<Page, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        if parts.contains(&Part::Metrics) {
            self.require_read(self.refresh_metrics(Some(vec![id])).await?)
                .await?;
        }
        let entity = self
            .with_index(move |index, _| index.entity(id, &parts))
            .await?;
        Ok(Page {
            entities: Vec::from_iter(entity),
            cursor: None,
        })
    }

    /// Held from a change's review to its commit, so that the audit log gets the values that the change really replaces.
    async fn lock_entity(&self, target: Target) -> Option<OwnedMutexGuard<()>> {
        let (Target::Any(id) | Target::Revision(id, _)) = target else {
            return None;
        };
        let mutex = {
            let mut all = lock(&self.inner.tracking.changing);
            all.retain(|_, mutex| mutex.strong_count() > 0);
            let mutex = all.get(&id).and_then(Weak::upgrade).unwrap_or_default();
            all.insert(id, Arc::downgrade(&mutex));
            mutex
        };
        Some(mutex.lock_owned().await)
    }

    /// Commits the marks that a change of a model leaves on its runs.
    async fn mark_runs(
        &self,
        author: &Author,
        marks: Vec<(Id, Vec<Edit>)>,
    ) -> Result<(), ServiceError> {
        for (run, edits) in marks {
            let mark = Track {
                level: Requires,
                target: Target::Any(run),
                edits,
                audited: true,
                submit: None,
                detail: Since(String::new()),
            };
            self.propose(author, None, Command::Track(Box::new(mark)))
                .await?;
        }
        Ok(())
    }

    pub(crate) async fn execute_change(
        &self,
        (author, request_id): (&Author, Option<RequestId>),
        target: Target,
        edits: Vec<Edit>,
        submit: Option<Box<SubmitRequest>>,
    ) -> Result<Id, ServiceError> {
        self.require_tracking()?;
        edits
            .iter()
            .try_for_each(Edit::check)
            .map_err(|error| invalid(&error.to_string()))?;
        let _changing = self.lock_entity(target).await;
        let Reviewed {
            edits,
            audited,
            detail,
            of_runs,
        } = match target {
            Target::New(kind) => Reviewed {
                detail: match kind {
                    _ if self.data_level() < 9 => String::new(),
                    Kind::ModelVersion => marked(version_name(&edits), &edits),
                    _ => marked(String::new(), &edits),
                },
                edits,
                audited: kind != Kind::Worker,
                of_runs: Vec::new(),
            },
            Target::Any(id) | Target::Revision(id, _) => {
                let before = self.before(id, Vec::new()).await?;
                may_edit(&author.user, author.role, &before.entity, &edits)?;
                self.review(before, edits, submit.is_some()).await?
            }
        };
        // The marks come first, so that an interruption leaves no change unmarked.
        self.mark_runs(author, of_runs).await?;
        let mut author = author.clone();
        let submit = match submit {
            Some(request) => {
                // A job's token is vouched for like a user of the socket, but must not run anything as that local account.
                if author.known_by().is_some() {
                    author.proof = AuthorProof::Node;
                }
                Some(self.spec_for(*request).await?.0)
            }
            None => None,
        };
        let command = Track {
            level: Requires,
            target,
            edits,
            audited,
            submit,
            detail: Since(detail),
        };
        match self
            .propose(&author, request_id, Command::Track(Box::new(command)))
            .await?
        {
            (_, Outcome::Submitted(id)) => Ok(id),
            _ => Err(key_reused()),
        }
    }
}

pub(super) fn unknown_entity(kind: Kind, name: &str) -> ServiceError {
    let code = format!("unknown-{}", kind.noun().replace(' ', "-"));
    ServiceError::new(
        ErrorKind::NotFound,
        &code,
        format!("there is no {} {name:?}", kind.noun()),
    )
}

/// Runs and models belong to one user. Members share projects and the registry, but only an owner renames or deletes them.
pub(super) fn may_edit(
    user: &str,
    role: Role,
    entity: &Entity,
    edits: &[Edit],
) -> Result<(), ServiceError> {
    let is_destructive =
        |edit: &Edit| matches!(edit, Edit::Name(_) | Edit::Archived(_) | Edit::Remove);
    let is_owner = user == entity.user;
    let is_allowed = match entity.kind {
        _ if role != Role::Member => role == Role::Admin,
        Kind::Run | Kind::Worker => is_owner,
        // MLflow's client sets this tag after it has registered a model.
        Kind::Model => {
            is_owner
                || matches!(edits, [Edit::Set(Section::Tag, name, Some(_))] if name == "mlflow.modelVersions")
        }
        Kind::Project | Kind::RegisteredModel => is_owner || !edits.iter().any(is_destructive),
        // A version is renamed with its model.
        Kind::ModelVersion => is_owner || !edits.contains(&Edit::Remove),
        Kind::Queue => false,
    };
    if is_allowed {
        return Ok(());
    }
    let message = match role {
        Role::Viewer => "permission denied: a viewer may only read".to_owned(),
        Role::Member | Role::Admin => format!(
            "{} {} belongs to {}",
            entity.kind.noun(),
            entity.id,
            entity.user
        ),
    };
    Err(
        ServiceError::new(ErrorKind::Forbidden, "not-allowed", message)
            .hint("ask its owner or an administrator"),
    )
}
