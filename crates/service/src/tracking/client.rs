//! What the tracking APIs are built from.

use ::records::journal::{RECORDS_LEVEL, encode_upload};
use ::tracking::query::{Field, Page, Query};
use ::tracking::{Edit, Entity, File, Id, Kind, Part, Status};
use state_machine::Target;
use tokio::io::AsyncRead;
use types::{Media, Role};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::{Handle, lock, now};
use crate::records::points::Job;
use crate::records::uploads::REPLACED_FILES;
use crate::rpc::caller::Caller;
use crate::rpc::tracking::TrackingRequest;
use crate::storage::blobs::blob_error;
use crate::storage::downloads::OutputFile;
use crate::tracking::leader::{may_edit, unknown_entity};

/// Tries of an update whose entity keeps changing under it.
const MAX_CONFLICTS: u32 = 100;

/// A user's or a job's access to tracked entities. Reads are linearizable. Every method fails if the caller lacks the
/// role, a name or value is out of bounds, or there is no quorum.
#[derive(Clone, Debug)]
pub struct Tracker {
    pub(super) handle: Handle,
    pub(super) caller: Caller,
    pub(super) job: Option<Job>,
}

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
    /// The user, or the owner of the job.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.caller.user
    }

    /// Whether the caller may change entities of other users.
    #[must_use]
    pub fn is_admin(&self) -> bool {
        self.caller.role == Role::Admin
    }

    /// How long a ClearML task or agent may be silent before it is lost.
    #[must_use]
    pub fn heartbeat_timeout(&self) -> std::time::Duration {
        self.handle.inner.config.tracking.heartbeat_timeout
    }

    /// The experiment, if the caller is one of its jobs.
    #[must_use]
    pub fn job(&self) -> Option<Id> {
        self.job.as_ref().map(|job| job.token().experiment)
    }

    /// Whether the caller is a later attempt of the job `id`, which logs again what an earlier one has logged.
    #[must_use]
    pub fn repeats(&self, id: Id) -> bool {
        (self.job.as_ref())
            .is_some_and(|job| job.token().experiment == id && job.token().attempt > 1)
    }

    /// One page of a search.
    pub async fn page(&self, query: Query) -> Result<Page, ServiceError> {
        self.handle
            .ask_page(&self.caller, TrackingRequest::Search(query))
            .await
    }

    /// As many pages as it takes to reach the query's limit.
    pub async fn search(&self, query: Query) -> Result<Page, ServiceError> {
        self.handle.search_pages(&self.caller, query).await
    }

    /// The entity of this kind whose id is `text`; an error if there is none.
    pub async fn get(
        &self,
        kind: Kind,
        text: &str,
        parts: Vec<Part>,
    ) -> Result<Entity, ServiceError> {
        let entity = match text.parse() {
            Ok(id) => self.without_arguments(id, parts).await?,
            Err(_) => self.imported(kind, text, parts).await?,
        };
        entity
            .filter(|entity| entity.kind == kind)
            .ok_or_else(|| unknown_entity(kind, text))
    }

    /// Whether an entity of any kind has this id.
    pub async fn exists(&self, id: Id) -> Result<bool, ServiceError> {
        Ok(self.handle.entity(id, Vec::new()).await?.is_some())
    }

    /// The entity of a kind whose names are unique.
    pub async fn named(
        &self,
        kind: Kind,
        name: &str,
        parts: Vec<Part>,
    ) -> Result<Option<Entity>, ServiceError> {
        let page = self
            .page(Query::all(kind, vec![Field::Name.equals(name)]).with(parts))
            .await?;
        Ok(page.entities.into_iter().next())
    }

    /// The entity of this name, which is created if necessary.
    pub async fn ensure(&self, kind: Kind, name: &str) -> Result<Id, ServiceError> {
        loop {
            if let Some(entity) = self.named(kind, name, Vec::new()).await? {
                return Ok(entity.id);
            }
            match self.create(kind, vec![Edit::Name(name.to_owned())]).await {
                Err(error) if error.code == "name-taken" => {}
                created => return created,
            }
        }
    }

    /// Creates an entity.
    pub async fn create(&self, kind: Kind, mut edits: Vec<Edit>) -> Result<Id, ServiceError> {
        self.check_source_run(kind, &edits, None).await?;
        let job = self
            .job()
            .filter(|_| matches!(kind, Kind::Run | Kind::Model | Kind::ModelVersion));
        edits.extend(job.map(|job| Edit::attribute(Entity::CREATED_BY, job.to_string())));
        if kind == Kind::ModelVersion {
            Box::pin(self.note_registry_change()).await?;
        }
        self.handle
            .change(&self.caller, Target::New(kind), edits, None)
            .await
    }

    /// A model is among the outputs of its run, so only those who may change that run can give it one.
    async fn check_source_run(
        &self,
        kind: Kind,
        edits: &[Edit],
        current: Option<Id>,
    ) -> Result<(), ServiceError> {
        let new = edits.iter().find_map(|edit| match edit {
            Edit::Parent(new) => new.filter(|_| ![current, self.job()].contains(new)),
            _ => None,
        });
        let Some(id) = new.filter(|_| kind == Kind::Model && !self.is_admin()) else {
            return Ok(());
        };
        let run = self.handle.entity(id, Vec::new()).await?;
        match run.filter(|run| {
            run.user != self.user() && run.execution.is_none_or(|job| self.job() != Some(job))
        }) {
            None => Ok(()),
            Some(run) => {
                let message = format!(
                    "permission denied: only {} or an administrator can add a model to {id}",
                    run.user
                );
                Err(ServiceError::new(
                    ErrorKind::Forbidden,
                    "not-allowed",
                    message,
                ))
            }
        }
    }

    /// Edits an entity, whatever has happened to it since it was read.
    pub async fn edit(&self, id: Id, edits: Vec<Edit>) -> Result<(), ServiceError> {
        self.commit(id, Target::Any(id), edits).await
    }

    /// Reads an entity and commits the edits that `decide` returns, unless the entity has changed meanwhile; then it starts
    /// over. Returns the entity as it was before the edits.
    pub async fn update<E: From<ServiceError>>(
        &self,
        kind: Kind,
        text: &str,
        parts: Vec<Part>,
        mut decide: impl FnMut(&Entity) -> Result<Vec<Edit>, E>,
    ) -> Result<Entity, E> {
        let mut conflicts = 0;
        loop {
            let entity = self.get(kind, text, parts.clone()).await?;
            let edits = decide(&entity)?;
            self.check_source_run(kind, &edits, entity.parent).await?;
            match self
                .commit(
                    entity.id,
                    Target::Revision(entity.id, entity.revision),
                    edits,
                )
                .await
            {
                Err(error) if error.code == "stale" && conflicts < MAX_CONFLICTS => conflicts += 1,
                committed => return Ok(committed.map(|()| entity)?),
            }
        }
    }

    /// A run's events are replicated before its end is acknowledged.
    async fn commit(
        &self,
        id: Id,
        target: Target,
        mut edits: Vec<Edit>,
    ) -> Result<(), ServiceError> {
        if edits.is_empty() {
            return Ok(());
        }
        let closes = |edit: &Edit| {
            matches!(edit, Edit::Archived(true) | Edit::ClearEvents)
                || matches!(edit, Edit::Status(status) if status.is_final())
        };
        if self.caller.role >= Role::Member && edits.iter().any(closes) {
            let open = self.handle.close_journals(id).await?.join(", ");
            // Those points would join the next run's when the node returns.
            if !open.is_empty() && edits.contains(&Edit::ClearEvents) {
                let message = format!(
                    "{id} cannot be reset while {open} holds unreplicated points of it: start or remove that node, or use a new task"
                );
                return Err(ServiceError::new(
                    ErrorKind::Conflict,
                    "journal-open",
                    message,
                ));
            }
        }
        self.note_edits(id, &edits).await?;
        self.replace_arguments(id, &mut edits).await?;
        self.note_finish(id, &mut edits);
        self.note_tags(id, &mut edits);
        let starts = edits.contains(&Edit::Status(Status::Running));
        if starts {
            self.alive(id);
        }
        self.handle
            .change(&self.caller, target, edits, None)
            .await?;
        if starts {
            Box::pin(self.reclaim(id)).await?;
        }
        Ok(())
    }

    /// Notes that the entity's process has reported.
    pub fn alive(&self, id: Id) {
        /// More than report to one node; ids are not checked here.
        const MAX_ALIVE: usize = 50_000;
        let mut alive = lock(&self.handle.inner.tracking.alive);
        if self.caller.role >= Role::Member && alive.len() < MAX_ALIVE {
            alive.insert(id);
        }
    }

    /// Whether this node has accepted events of the entity lately, so that it exists, is not archived and has not ended.
    #[must_use]
    pub fn is_receiving(&self, id: Id) -> bool {
        self.handle.has_journal(id)
    }

    /// Stores a file of a run or model. On return it is on two storage nodes, if two answer.
    pub async fn put_file(
        &self,
        id: Id,
        path: &str,
        content: impl AsyncRead + Unpin + Send,
    ) -> Result<(), ServiceError> {
        Edit::File(path.to_owned(), None)
            .check()
            .map_err(|error| invalid(&error.to_string()))?;
        if path.starts_with(REPLACED_FILES) {
            return Err(invalid(&format!(
                "the directory {REPLACED_FILES} is reserved"
            )));
        }
        let entity = self.handle.entity(id, Vec::new()).await?;
        let entity = entity.filter(|entity| matches!(entity.kind, Kind::Run | Kind::Model));
        let entity = entity.ok_or_else(|| unknown_entity(Kind::Run, &id.to_string()))?;
        may_edit(self.user(), self.caller.role, &entity, &[])?;
        self.note_other_run(&entity).await?;
        let stored = self.handle.inner.blobs.put_stream(None, content).await;
        let (hash, bytes) = stored.map_err(|error| blob_error(&error))?;
        self.handle.copy_to_storage(&hash, &[hash]).await?;
        // Only a record can say which attempt it belongs to.
        let has_attempts = entity.execution.is_some() && self.handle.data_level() >= RECORDS_LEVEL;
        let file = File { hash, bytes };
        let mut edits = vec![Edit::File(path.to_owned(), Some(file))];
        if has_attempts {
            edits.extend(self.keep_earlier_upload(id, path, file).await?);
        }
        self.edit(id, edits).await?;
        let Some(job) = self.job.as_ref().filter(|_| has_attempts) else {
            return Ok(());
        };
        let frames = encode_upload(Media::of_file(path, hash), now(), *job.token());
        let writer = (Some(*job.token()), None);
        self.handle
            .append_frames(&self.caller, writer, id, frames)
            .await
    }

    /// Leaves these uploads to the attempts before the caller.
    pub async fn restart_files(&self, id: Id, paths: &[String]) -> Result<(), ServiceError> {
        let attempt = self.job.as_ref().map_or(1, |job| job.token().attempt);
        for path in paths {
            let files = self.files(id, path).await?;
            if let Some((_, file)) = files.into_iter().find(|(known, _)| known == path) {
                let kept = format!("{REPLACED_FILES}{attempt}/{path}");
                self.edit(
                    id,
                    vec![Edit::File(kept, Some(file)), Edit::File(path.clone(), None)],
                )
                .await?;
            }
        }
        Ok(())
    }

    /// Keeps what a later attempt finds at `path` when it first uploads something else there.
    async fn keep_earlier_upload(
        &self,
        id: Id,
        path: &str,
        new: File,
    ) -> Result<Option<Edit>, ServiceError> {
        let attempt = self.job.as_ref().map_or(1, |job| job.token().attempt);
        if attempt == 1 {
            return Ok(None);
        }
        let kept = format!("{REPLACED_FILES}{attempt}/{path}");
        let old = self
            .files(id, path)
            .await?
            .into_iter()
            .find(|(known, old)| known == path && *old != new);
        let edit = old
            .map(|(_, old)| Edit::File(kept.clone(), Some(old)))
            .filter(|edit| edit.check().is_ok());
        Ok(match edit {
            Some(edit) if self.files(id, &kept).await?.is_empty() => Some(edit),
            _ => None,
        })
    }

    /// The files at or below `path`; all of them if it is empty.
    pub async fn files(&self, id: Id, path: &str) -> Result<Vec<(String, File)>, ServiceError> {
        let entity = self
            .handle
            .entity(id, vec![Part::Files(path.to_owned())])
            .await?;
        let is_below = |file: &str| {
            path.is_empty()
                || file
                    .strip_prefix(path)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        Ok(entity
            .into_iter()
            .flat_map(|entity| entity.files)
            .filter(|(file, _)| is_below(file))
            .collect())
    }

    /// Opens a file, fetching it from another node if necessary.
    pub async fn open_file(&self, id: Id, path: &str) -> Result<OutputFile, ServiceError> {
        let found = self
            .files(id, path)
            .await?
            .into_iter()
            .find(|(file, _)| file == path);
        let missing = || {
            ServiceError::new(
                ErrorKind::NotFound,
                "no-output",
                format!("{id} has no file {path:?}"),
            )
        };
        let (_, File { hash, .. }) = found.ok_or_else(missing)?;
        self.handle.download_blob(hash).await
    }

    /// Removes the files at or below `path`.
    pub async fn remove_files(&self, id: Id, path: &str) -> Result<(), ServiceError> {
        if self
            .handle
            .entity(id, Vec::new())
            .await?
            .is_some_and(|entity| entity.kind == Kind::ModelVersion)
        {
            return Err(ServiceError::new(
                ErrorKind::Forbidden,
                "registered",
                "the files of a model version cannot be removed",
            ));
        }
        let files = self.files(id, path).await?;
        self.edit(
            id,
            files
                .into_iter()
                .map(|(file, _)| Edit::File(file, None))
                .collect(),
        )
        .await
    }
}
