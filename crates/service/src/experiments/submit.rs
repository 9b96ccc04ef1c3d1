//! Submit, stop, move.

use ::tracking::{Edit, Entity, Part, Status};
use api::{Answer, ExperimentSummary, SubmitReply, SubmitRequest};
use state_machine::{
    Command, MoveExperiment, Outcome, StopExperiment, SubmitExperiment, Target, Track,
};
use types::codec::Requires;
use types::{Author, ExperimentId, ExperimentSpec, LogIndex, NodeId, QueueName, RequestId, Role};

use crate::error::{ErrorKind, ServiceError, invalid};
use crate::experiments::places::surprises;
use crate::handle::Handle;
use crate::replica::lookup::Subject;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::storage::safe_trees::REPLICATION_PATIENCE;

impl Handle {
    /// Puts an experiment into the queue; durable on a majority when it returns.
    ///
    /// # Errors
    /// The request makes no sense, its blobs are missing, or no majority answers.
    pub async fn submit(
        &self,
        caller: &Caller,
        mut request: SubmitRequest,
        idempotency_key: Option<&str>,
    ) -> Result<SubmitReply, ServiceError> {
        self.prepare_submission(&mut request).await?;
        match self
            .call(caller, Request::Submit(Box::new(request)), idempotency_key)
            .await?
        {
            Reply::Submit(reply) => Ok(reply),
            other => Err(unexpected(&other)),
        }
    }

    /// Replicates the code and the package list, before the request goes to the leader.
    pub(super) async fn prepare_submission(
        &self,
        request: &mut SubmitRequest,
    ) -> Result<(), ServiceError> {
        // The user did not ask for them, so they must not block submissions during an upgrade.
        if self.data_level() < 9 {
            request.clear_hints();
        }
        if let Some(source) = &request.source {
            let tree = source
                .tree
                .parse()
                .map_err(|error: types::IdError| invalid(&error.to_string()))?;
            self.secure_tree(tree, REPLICATION_PATIENCE).await?;
        }
        self.secure_packages(request).await
    }

    /// Asks for the end of an experiment.
    ///
    /// # Errors
    /// It is unknown, over already, or somebody else's.
    pub async fn stop(
        &self,
        caller: &Caller,
        id: &str,
        key: Option<&str>,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let key = key.map(|key| format!("stop {id} {key}"));
        match self
            .call(caller, Request::Stop(id.to_owned()), key.as_deref())
            .await?
        {
            Reply::Summary(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    /// Moves a waiting experiment to another queue.
    ///
    /// # Errors
    /// It is unknown or does not wait, or there is no such queue.
    pub async fn move_experiment(
        &self,
        caller: &Caller,
        id: &str,
        queue: &str,
        key: Option<&str>,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let key = key.map(|key| format!("move {id} {queue} {key}"));
        let request = Request::Move {
            id: id.to_owned(),
            queue: queue.to_owned(),
        };
        match self.call(caller, request, key.as_deref()).await? {
            Reply::Summary(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_submit(
        &self,
        author: &Author,
        request_id: RequestId,
        request: SubmitRequest,
    ) -> Result<SubmitReply, ServiceError> {
        let fail_if_impossible = request.fail_if_impossible;
        let (spec, learned) = self.spec_for(request).await?;
        self.check_secrets(author, request_id, &spec).await?;
        let prospects = self.prospects(request_id, &spec.resources, fail_if_impossible);
        let mut warnings = prospects.await?;
        warnings.extend(surprises(&spec));
        warnings.extend(self.omitted_stages(&spec.after).await);
        let reply = self
            .propose_spec(author, request_id, spec, warnings)
            .await?;
        Ok(SubmitReply { learned, ..reply })
    }

    pub(super) async fn propose_spec(
        &self,
        author: &Author,
        request_id: RequestId,
        spec: ExperimentSpec,
        mut warnings: Vec<String>,
    ) -> Result<SubmitReply, ServiceError> {
        warnings.extend(self.repeat_warning(request_id));
        let name = spec.name.clone();
        let command = Command::SubmitExperiment(Box::new(SubmitExperiment { spec }));
        let (index, outcome) = self.propose(author, Some(request_id), command).await?;
        let Outcome::Submitted(id) = outcome else {
            return Err(key_reused());
        };
        // After a repeat, the first submission has its own name.
        let state = self.inner.consensus.state();
        let name = state
            .experiment(id)
            .map_or(name, |first| first.spec.name.clone());
        Ok(SubmitReply {
            id: id.to_string(),
            name,
            index: index.0,
            learned: Vec::new(),
            warnings,
        })
    }

    /// A repeated key drops the new request, which may differ from the first.
    pub(super) fn repeat_warning(&self, request_id: RequestId) -> Option<String> {
        self.inner.consensus.state().outcome_of(&request_id)?;
        Some("this key was used before, so nothing new was submitted; the id is that of the first submission, without any later changes".to_owned())
    }

    /// The nodes that a person would like.
    pub(crate) fn preferred(&self, texts: &[String]) -> Result<Vec<NodeId>, ServiceError> {
        let state = self.inner.consensus.state();
        let nodes = texts.iter().map(|text| {
            let found = state.resolve_node(text);
            found.map_err(|error| invalid(&error.to_string()))
        });
        nodes.collect()
    }

    pub(crate) async fn execute_stop(
        &self,
        author: &Author,
        request_id: RequestId,
        text: &str,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let id = match self.resolve_for_stop(text).await {
            Ok(id) if !self.inner.consensus.state().is_tracked(id) => id,
            Err(error) if error.kind != ErrorKind::NotFound => return Err(error),
            found => {
                let text = found.map_or_else(|_| text.to_owned(), |id| id.to_string());
                match self.find_subject(&text, Vec::new()).await? {
                    Subject {
                        experiment: Some(execution),
                        ..
                    } => execution.id,
                    Subject { id, .. } => return self.stop_tracked(author, request_id, id).await,
                }
            }
        };
        self.refuse_foreign(author, id)?;
        let command = Command::StopExperiment(StopExperiment { experiment: id });
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        self.summary_at(id, index)
    }

    /// Marks a run that muster does not execute as stopped. A ClearML client or agent then ends its process.
    async fn stop_tracked(
        &self,
        author: &Author,
        request_id: RequestId,
        id: ExperimentId,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let summary = async || {
            Ok::<_, ServiceError>(
                self.read_experiment(&id.to_string(), ReadOptions::default())
                    .await?
                    .body
                    .summary,
            )
        };
        let before = summary().await?;
        if author.role != Role::Admin && author.user != before.user {
            let error = ServiceError::new(
                ErrorKind::Forbidden,
                "not-allowed",
                format!("{id} belongs to {}", before.user),
            );
            return Err(error.hint("ask its owner or an administrator"));
        }
        if matches!(before.state.as_str(), "finished" | "failed" | "stopped")
            && !self.has_answered(request_id).await?
        {
            return Err(ServiceError::new(
                ErrorKind::Conflict,
                "already-ended",
                format!("{id} has already {}", before.state),
            ));
        }
        let edits = vec![
            Edit::Status(Status::Stopped),
            Edit::Ended(Some(self.cluster_time())),
        ];
        let command = Track {
            level: Requires,
            target: Target::Any(id),
            edits,
            audited: true,
            submit: None,
            detail: types::codec::Since::default(),
        };
        let (index, _) = self
            .propose(author, Some(request_id), Command::Track(Box::new(command)))
            .await?;
        Ok(Answer {
            index: index.0,
            age_ms: 0,
            body: summary().await?,
        })
    }

    pub(crate) async fn execute_move(
        &self,
        author: &Author,
        request_id: RequestId,
        text: &str,
        queue: &str,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let queue: QueueName = queue
            .parse()
            .map_err(|error: types::IdError| invalid(&error.to_string()))?;
        self.freshen(ReadOptions::default()).await?;
        let parts = vec![Part::Attributes(Entity::QUEUE.to_owned())];
        let task = match self.find_subject(text, parts).await {
            Ok(subject) => subject
                .entity
                .filter(|task| task.attributes.contains_key(Entity::QUEUE)),
            Err(error) if error.kind == ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        };
        let job = task.as_ref().and_then(|task| task.execution);
        let id = job.map_or_else(|| self.resolve(text), Ok)?;
        self.refuse_foreign(author, id)?;
        let edits = vec![Edit::attribute(Entity::QUEUE, queue.to_string())];
        let command = Command::MoveExperiment(MoveExperiment {
            experiment: id,
            queue,
        });
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        // ClearML's clients read the queue from the task.
        if let Some(task) = task {
            let track = Track {
                level: Requires,
                target: Target::Any(task.id),
                edits,
                audited: false,
                submit: None,
                detail: types::codec::Since::default(),
            };
            self.propose(author, None, Command::Track(Box::new(track)))
                .await?;
        }
        self.summary_at(id, index)
    }

    /// A name that several live experiments carry is refused: the wrong one must not die.
    async fn resolve_for_stop(&self, text: &str) -> Result<ExperimentId, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        let state = self.inner.consensus.state();
        let live: Vec<_> = state
            .named(text)
            .filter(|experiment| experiment.is_live())
            .map(|one| one.id)
            .collect();
        match live.as_slice() {
            // It fails if a newer sweep has taken the name.
            [only] => self.resolve(text).map(|_| *only),
            // A task that was enqueued again runs as a job with another id.
            [] => match self
                .find_subject(text, Vec::new())
                .await
                .map(Subject::into_job)
            {
                Ok(Ok(job)) if job.is_live() => Ok(job.id),
                _ => self.resolve(text),
            },
            several => {
                let ids: Vec<_> = several.iter().map(ToString::to_string).collect();
                let message = format!(
                    "{} live experiments are named {text:?}: {}",
                    several.len(),
                    ids.join(", ")
                );
                Err(ServiceError::new(ErrorKind::Conflict, "ambiguous", message)
                    .hint("stop it by its id"))
            }
        }
    }

    pub(crate) fn summary_at(
        &self,
        id: ExperimentId,
        index: LogIndex,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let state = self.inner.consensus.state();
        let experiment = state.experiment(id).ok_or_else(|| {
            ServiceError::new(
                ErrorKind::NotFound,
                "unknown-experiment",
                format!("{id} is in the archive already"),
            )
        })?;
        let body = self.summarise(&state, experiment);
        Ok(Answer {
            index: index.0,
            age_ms: 0,
            body,
        })
    }
}

/// A repeat of another request under the same name.
pub(crate) fn key_reused() -> ServiceError {
    let message = "this idempotency key was already used for another kind of request";
    ServiceError::new(ErrorKind::Conflict, "key-reused", message)
}
