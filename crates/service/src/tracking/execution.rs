//! Runs tracked tasks on the cluster's nodes.

use ::tracking::{Edit, Entity, Id, Kind, Part};
use api::{EnvironmentView, LogItem, ResourcesView, SourceView, SubmitRequest};
use bytes::Bytes;
use futures::TryStreamExt as _;
use state_machine::Target;
use types::{BlobHash, EnvironmentSpec, SourceTree, Timestamp, TreeEntry, TreeEntryKind, codec};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::records::logs::LogOptions;
use crate::rpc::call::ReadOptions;
use crate::storage::safe_trees::REPLICATION_PATIENCE;
use crate::tracking::client::Tracker;
use crate::tracking::leader::may_edit;

/// Attribute of a queue: the resources of its tasks, as JSON.
const RESOURCES: &str = "resources";

#[expect(
    clippy::missing_errors_doc,
    reason = "the type lists the errors, which are the same for all methods"
)]
impl Tracker {
    /// The names of the scheduler's queues.
    pub async fn scheduler_queues(&self) -> Result<Vec<String>, ServiceError> {
        let queues = self
            .handle
            .queues(&self.caller, ReadOptions::default())
            .await?
            .body;
        Ok(queues.into_iter().map(|queue| queue.name).collect())
    }

    /// What each task that a ClearML client puts into `queue` gets.
    pub async fn task_resources(&self, queue: &str) -> Result<ResourcesView, ServiceError> {
        let entity = self
            .named(
                Kind::Queue,
                queue,
                vec![Part::Attributes(RESOURCES.to_owned())],
            )
            .await?;
        match entity
            .as_ref()
            .and_then(|entity| entity.attributes.get(RESOURCES))
        {
            Some(text) => serde_json::from_str(text).map_err(|error| invalid(&error.to_string())),
            None => Ok(ResourcesView::default()),
        }
    }

    /// Sets [`Self::task_resources`]. Needs an administrator.
    pub async fn set_task_resources(
        &self,
        queue: &str,
        resources: &ResourcesView,
    ) -> Result<(), ServiceError> {
        if !self.is_admin() {
            return Err(ServiceError::new(
                ErrorKind::Forbidden,
                "not-allowed",
                "only an administrator may do this",
            ));
        }
        crate::experiments::spec_request::resources_of(resources.clone())?;
        let text = serde_json::to_string(resources).map_err(|error| invalid(&error.to_string()))?;
        self.edit(
            self.ensure(Kind::Queue, queue).await?,
            vec![Edit::attribute(RESOURCES, text)],
        )
        .await
    }

    /// Schedules `run` with these files as its code, and commits `edits` in the same log entry.
    pub async fn submit(
        &self,
        run: &Entity,
        mut request: SubmitRequest,
        (mut files, environment): (Vec<(String, Vec<u8>)>, EnvironmentSpec),
        edits: Vec<Edit>,
    ) -> Result<(), ServiceError> {
        may_edit(self.user(), self.caller.role, run, &edits)?;
        files.sort();
        let entries = files.iter().map(|(path, content)| TreeEntry {
            path: path.clone(),
            kind: TreeEntryKind::File {
                hash: BlobHash::of(content),
                bytes: content.len() as u64,
                executable: false,
            },
        });
        let tree = Bytes::from(codec::encode(&SourceTree::V1 {
            entries: entries.collect(),
            git: None,
        }));
        let environment = Bytes::from(codec::encode(&environment));
        let hash = BlobHash::of(&tree);
        request.source = Some(SourceView {
            tree: hash.to_string(),
            files: files.len() as u64,
            bytes: files.iter().map(|(_, content)| content.len() as u64).sum(),
            ..request.source.unwrap_or_default()
        });
        request.environment = Some(EnvironmentView {
            spec: BlobHash::of(&environment).to_string(),
            summary: "the packages of the ClearML task".to_owned(),
        });
        let blobs = files
            .into_iter()
            .map(|(_, content)| Bytes::from(content))
            .chain([tree, environment]);
        self.handle
            .put_blobs(
                blobs
                    .map(|content| (BlobHash::of(&content), content))
                    .collect(),
            )
            .await?;
        self.handle.secure_tree(hash, REPLICATION_PATIENCE).await?;
        self.handle.secure_packages(&mut request).await?;
        let target = Target::Revision(run.id, run.revision);
        self.handle
            .change(&self.caller, target, edits, Some(Box::new(request)))
            .await
            .map(drop)
    }

    /// Stops the experiment that executes `run`, if it is live and is not the caller.
    pub async fn stop_execution(&self, run: &Entity) -> Result<(), ServiceError> {
        let Some(execution) = run.execution.filter(|id| self.job() != Some(*id)) else {
            return Ok(());
        };
        let id = execution.to_string();
        if !self
            .handle
            .record(&self.caller, &id, ReadOptions::default())
            .await?
            .is_live()
        {
            return Ok(());
        }
        match self.handle.stop(&self.caller, &id, None).await {
            Err(error) if error.code == "already-ended" => Ok(()),
            stopped => stopped.map(drop),
        }
    }

    /// The names of the parameters that a job was submitted with.
    pub async fn submitted_parameters(&self, job: Id) -> Result<Vec<String>, ServiceError> {
        let job = self
            .handle
            .record(&self.caller, &job.to_string(), ReadOptions::default())
            .await?;
        Ok(job
            .spec
            .parameters
            .iter()
            .map(|(name, _)| name.clone())
            .collect())
    }

    /// The last `lines` of the console of a run, each with its time.
    pub async fn console(
        &self,
        id: Id,
        lines: u64,
    ) -> Result<Vec<(Timestamp, String)>, ServiceError> {
        let options = LogOptions {
            last_lines: Some(lines),
            ..LogOptions::default()
        };
        let items = self
            .handle
            .logs(&self.caller, &id.to_string(), options)
            .await?;
        let console = items.try_filter_map(async |item| match item {
            LogItem::Console { at, text, .. } => Ok(Some((Timestamp(at), text))),
            _ => Ok(None),
        });
        console.try_collect().await
    }
}
