//! Runs tracked tasks on the cluster's nodes.

use ::tracking::{Edit, Entity, Id, Kind, Part};
use api::{
    CloneRequest, EnvironmentView, LogItem, ResourcesView, SourceView, SubmitReply, SubmitRequest,
    TaskInputs,
};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::TryStreamExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use state_machine::Target;
use types::codec::Requires;
use types::{
    BlobHash, EnvironmentSpec, SourceTree, Timestamp, TreeEntry, TreeEntryKind, check_secret_uses,
    codec,
};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::experiments::spec_request::spec_of;
use crate::records::logs::LogOptions;
use crate::replica::lookup::JOB_PREFIX;
use crate::rpc::arguments::Again;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::storage::safe_trees::REPLICATION_PATIENCE;
use crate::tracking::client::Tracker;
use crate::tracking::leader::{may_edit, unknown_entity};

/// Attribute of a queue: the resources of its tasks, as JSON.
const RESOURCES: &str = "resources";
/// The same for their variables, secrets and mounts.
const INPUTS: &str = "inputs";

/// The files of a task's job by path, and its environment.
pub type TaskCode = (Vec<(String, Vec<u8>)>, EnvironmentSpec);

fn with_inputs(request: SubmitRequest, inputs: TaskInputs) -> SubmitRequest {
    request.with_changes(CloneRequest {
        variables: inputs.variables,
        secrets: inputs.secrets,
        mounts: inputs.mounts,
        ..CloneRequest::default()
    })
}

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

    /// The resources of each task that a ClearML client puts into `queue`.
    pub async fn task_resources(&self, queue: &str) -> Result<ResourcesView, ServiceError> {
        self.queue_setting(queue, RESOURCES).await
    }

    /// Sets [`Self::task_resources`]. Needs an administrator.
    pub async fn set_task_resources(
        &self,
        queue: &str,
        resources: &ResourcesView,
    ) -> Result<(), ServiceError> {
        let request = SubmitRequest {
            resources: resources.clone(),
            ..SubmitRequest::default()
        };
        self.set_queue_setting(queue, (RESOURCES, resources), request)
            .await
    }

    /// The variables, secrets and mounts of each such task.
    pub async fn task_inputs(&self, queue: &str) -> Result<TaskInputs, ServiceError> {
        self.queue_setting(queue, INPUTS).await
    }

    /// Sets [`Self::task_inputs`]. Needs an administrator.
    pub async fn set_task_inputs(
        &self,
        queue: &str,
        inputs: &TaskInputs,
    ) -> Result<(), ServiceError> {
        let request = with_inputs(SubmitRequest::default(), inputs.clone());
        self.set_queue_setting(queue, (INPUTS, inputs), request)
            .await
    }

    /// Gives a task's job all that its queue provides.
    pub async fn in_queue(
        &self,
        request: SubmitRequest,
        queue: &str,
    ) -> Result<SubmitRequest, ServiceError> {
        Ok(SubmitRequest {
            queue: self
                .scheduler_queues()
                .await?
                .into_iter()
                .find(|name| name == queue),
            resources: self.task_resources(queue).await?,
            ..with_inputs(request, self.task_inputs(queue).await?)
        })
    }

    async fn queue_setting<T: DeserializeOwned + Default>(
        &self,
        queue: &str,
        name: &str,
    ) -> Result<T, ServiceError> {
        let entity = self
            .named(Kind::Queue, queue, vec![Part::Attributes(name.to_owned())])
            .await?;
        match entity
            .as_ref()
            .and_then(|entity| entity.attributes.get(name))
        {
            Some(text) => serde_json::from_str(text).map_err(|error| invalid(&error.to_string())),
            None => Ok(T::default()),
        }
    }

    /// `sample` is a submission with the setting, by which it is checked.
    async fn set_queue_setting(
        &self,
        queue: &str,
        (name, value): (&str, &(impl Serialize + Sync)),
        sample: SubmitRequest,
    ) -> Result<(), ServiceError> {
        if !self.is_admin() {
            return Err(ServiceError::new(
                ErrorKind::Forbidden,
                "not-allowed",
                "only an administrator may do this",
            ));
        }
        let spec = spec_of(SubmitRequest {
            command: vec!["true".to_owned()],
            ..sample
        })?;
        check_secret_uses(&spec.sandbox.secrets, &spec.variables)
            .map_err(|error| invalid(&error.to_string()))?;
        let text = serde_json::to_string(value).map_err(|error| invalid(&error.to_string()))?;
        self.edit(
            self.ensure(Kind::Queue, queue).await?,
            vec![Edit::attribute(name, text)],
        )
        .await
    }

    /// Schedules `run` with this code, and commits `edits` in the same log entry.
    pub async fn submit(
        &self,
        run: &Entity,
        mut request: SubmitRequest,
        code: TaskCode,
        edits: Vec<Edit>,
    ) -> Result<(), ServiceError> {
        may_edit(self.user(), self.caller.role, run, &edits)?;
        self.store_code(&mut request, code).await?;
        let target = Target::Revision(run.id, run.revision);
        self.handle
            .change(&self.caller, target, edits, Some(Box::new(request)))
            .await
            .map(drop)
    }

    /// The run with this id, id prefix or name, with its metadata.
    pub async fn find_run(&self, text: &str) -> Result<Entity, ServiceError> {
        let subject = self
            .handle
            .subject(&self.caller, text, Part::metadata(), ReadOptions::default())
            .await?;
        subject
            .entity
            .ok_or_else(|| unknown_entity(Kind::Run, text))
    }

    /// Submits a new experiment with this code, as a clone of a run that muster did not execute.
    pub async fn submit_clone(
        &self,
        run: Id,
        mut request: SubmitRequest,
        code: TaskCode,
        key: Option<&str>,
    ) -> Result<SubmitReply, ServiceError> {
        self.store_code(&mut request, code).await?;
        let key = key.map(|key| format!("clone {run} {key}"));
        let again = Again::Tracked(Requires, Box::new(request));
        match self
            .handle
            .call(
                &self.caller,
                Request::Again(run.to_string(), again),
                key.as_deref(),
            )
            .await?
        {
            Reply::Submit(reply) => Ok(reply),
            other => Err(unexpected(&other)),
        }
    }

    async fn store_code(
        &self,
        request: &mut SubmitRequest,
        (mut files, environment): TaskCode,
    ) -> Result<(), ServiceError> {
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
            ..request.source.take().unwrap_or_default()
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
        self.handle.secure_packages(request).await
    }

    /// Stops the experiment that executes `run`, if it is live and is not the caller.
    pub async fn stop_execution(&self, run: &Entity) -> Result<(), ServiceError> {
        match run.execution.filter(|id| self.job() != Some(*id)) {
            Some(job) => self.stop_job(job).await,
            None => Ok(()),
        }
    }

    /// Stops an experiment if it is live.
    pub async fn stop_job(&self, job: Id) -> Result<(), ServiceError> {
        let id = job.to_string();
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

    /// Whether the start of a run's console has this text.
    pub async fn has_printed_early(&self, run: Id, wanted: &str) -> Result<bool, ServiceError> {
        const ITEMS: usize = 200;
        let items = self
            .handle
            .logs(&self.caller, &run.to_string(), LogOptions::default())
            .await?;
        let has_it = |item| {
            std::future::ready(
                matches!(item, Ok(LogItem::Console { text, .. }) if text.contains(wanted)),
            )
        };
        Ok(items.take(ITEMS).any(has_it).await)
    }

    /// The scheduler's queue in which a job waits or waited.
    pub async fn queue_of(&self, job: Id) -> Result<String, ServiceError> {
        let id = job.to_string();
        let job = self
            .handle
            .record(&self.caller, &id, ReadOptions::default())
            .await?;
        Ok(job.queue.to_string())
    }

    /// The names of the parameters that a job was submitted with.
    pub async fn submitted_parameters(&self, job: Id) -> Result<Vec<String>, ServiceError> {
        let parameters = self.submitted_values(job).await?;
        Ok(parameters.into_iter().map(|(name, _)| name).collect())
    }

    /// The same with their values.
    pub async fn submitted_values(&self, job: Id) -> Result<Vec<(String, String)>, ServiceError> {
        let job = self
            .handle
            .record(&self.caller, &job.to_string(), ReadOptions::default())
            .await?;
        Ok(job.spec.parameters.clone())
    }

    /// The last `lines` of each job that has executed a run, with their times. It must be loaded with [`Entity::EARLIER_JOBS`].
    pub async fn console(
        &self,
        run: &Entity,
        lines: u64,
    ) -> Result<Vec<(Timestamp, String)>, ServiceError> {
        let mut all = Vec::new();
        for job in run.attribute(Entity::EARLIER_JOBS).split_whitespace() {
            match self.console_of(&format!("{JOB_PREFIX}{job}"), lines).await {
                Ok(lines) => all.extend(lines),
                Err(error) => all.push((
                    run.created,
                    format!("muster: the log of the job {job} cannot be read: {error}\n"),
                )),
            }
        }
        if run.execution.is_some() {
            all.extend(self.console_of(&run.id.to_string(), lines).await?);
        }
        Ok(all)
    }

    async fn console_of(
        &self,
        text: &str,
        lines: u64,
    ) -> Result<Vec<(Timestamp, String)>, ServiceError> {
        let options = LogOptions {
            last_lines: Some(lines),
            ..LogOptions::default()
        };
        let items = self.handle.logs(&self.caller, text, options).await?;
        let console = items.try_filter_map(async |item| match item {
            LogItem::Console { at, text, .. } => Ok(Some((Timestamp(at), text))),
            _ => Ok(None),
        });
        let mut console: Vec<_> = console.try_collect().await?;
        let count = console
            .iter()
            .map(|(_, text)| text.matches('\n').count() as u64);
        if count.sum::<u64>() >= lines {
            let note =
                format!("muster: these are the last {lines} lines; `muster logs {text}` has all\n");
            console.insert(0, (console[0].0, note));
        }
        Ok(console)
    }
}
