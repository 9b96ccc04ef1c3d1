//! Queues and fair-share weights.

use api::{Answer, CreateQueueRequest, LimitsView, PauseRequest, QueueView, ShapeQueueRequest};
use state_machine::{Command, CreateQueue, Limits, PauseQueue, ShapeQueue, WeighUser};
use types::{Author, LogIndex, QueueName, RequestId};

use crate::cluster::members::line;
use crate::error::{ErrorKind, ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::arguments::QueueChange;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;
use crate::rpc::propose::small;
use crate::views::experiment::with_names;

impl Handle {
    /// All queues.
    ///
    /// # Errors
    /// No majority answers (unless a stale answer will do).
    pub async fn queues(
        &self,
        caller: &Caller,
        read: ReadOptions,
    ) -> Result<Answer<Vec<QueueView>>, ServiceError> {
        match self.call(caller, Request::Queues(read), None).await? {
            Reply::Queues(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    /// Makes a queue or changes its priority.
    ///
    /// # Errors
    /// The name is invalid or no majority answers.
    pub async fn create_queue(
        &self,
        caller: &Caller,
        request: CreateQueueRequest,
    ) -> Result<Answer<QueueView>, ServiceError> {
        match self
            .call(caller, Request::CreateQueue(request), None)
            .await?
        {
            Reply::Queue(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_create_queue(
        &self,
        author: &Author,
        request_id: RequestId,
        request: &CreateQueueRequest,
    ) -> Result<Answer<QueueView>, ServiceError> {
        let name: QueueName = request
            .name
            .parse()
            .map_err(|error: types::IdError| invalid(&error.to_string()))?;
        let command = Command::CreateQueue(CreateQueue {
            name: name.clone(),
            priority: request.priority,
        });
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        self.queue_at(&name, index)
    }

    /// A queue as of a log index that this node has applied.
    pub(crate) fn queue_at(
        &self,
        name: &QueueName,
        index: LogIndex,
    ) -> Result<Answer<QueueView>, ServiceError> {
        let queues = self.queue_views();
        let body = queues.into_iter().find(|queue| queue.name == name.as_str());
        let body = body.ok_or_else(|| {
            ServiceError::new(ErrorKind::NotFound, "unknown-queue", "the queue is gone")
        })?;
        Ok(Answer {
            index: index.0,
            age_ms: 0,
            body,
        })
    }

    pub(crate) async fn read_queues(
        &self,
        read: ReadOptions,
    ) -> Result<Answer<Vec<QueueView>>, ServiceError> {
        let age_ms = self.freshen(read).await?;
        Ok(Answer {
            index: self.inner.consensus.state().applied().0,
            age_ms,
            body: self.queue_views(),
        })
    }

    fn queue_views(&self) -> Vec<QueueView> {
        let state = self.inner.consensus.state();
        let count = |name: &QueueName, waits: bool| {
            let in_queue = |queue: &QueueName| queue == name;
            let found = if waits {
                state.waiting().filter(|one| in_queue(&one.queue)).count()
            } else {
                state
                    .active()
                    .filter(|(one, _)| in_queue(&one.queue))
                    .count()
            };
            found as u64
        };
        let queues = state.queues();
        queues
            .map(|queue| QueueView {
                name: queue.name.to_string(),
                priority: queue.priority,
                weight: queue.weight,
                paused: queue
                    .paused
                    .as_ref()
                    .map(|word| with_names(&state, &word.to_string())),
                limits: limits_view(queue.limits),
                user_limits: limits_view(queue.user_limits),
                waiting: count(&queue.name, true),
                active: count(&queue.name, false),
                created_by: with_names(&state, &queue.created_by),
            })
            .collect()
    }

    /// Keeps all of a queue from being placed.
    ///
    /// # Errors
    /// The caller is no admin, no such queue, or no majority answers.
    pub async fn pause_queue(
        &self,
        caller: &Caller,
        queue: &str,
        request: PauseRequest,
    ) -> Result<Answer<QueueView>, ServiceError> {
        self.change_queue(caller, queue, QueueChange::Pause(request))
            .await
    }

    /// Lets a paused queue go on.
    ///
    /// # Errors
    /// The caller is no admin, no such queue, or no majority answers.
    pub async fn resume_queue(
        &self,
        caller: &Caller,
        queue: &str,
    ) -> Result<Answer<QueueView>, ServiceError> {
        self.change_queue(caller, queue, QueueChange::Resume).await
    }

    /// Sets priority, part and limits of a queue.
    ///
    /// # Errors
    /// The caller is no admin, no such queue, values that make no sense, or no majority answers.
    pub async fn shape_queue(
        &self,
        caller: &Caller,
        queue: &str,
        request: ShapeQueueRequest,
    ) -> Result<Answer<QueueView>, ServiceError> {
        self.change_queue(caller, queue, QueueChange::Shape(request))
            .await
    }

    async fn change_queue(
        &self,
        caller: &Caller,
        queue: &str,
        change: QueueChange,
    ) -> Result<Answer<QueueView>, ServiceError> {
        let request = Request::ChangeQueue(queue.to_owned(), change);
        match self.call(caller, request, None).await? {
            Reply::Queue(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_change_queue(
        &self,
        author: &Author,
        request_id: RequestId,
        queue: &str,
        change: QueueChange,
    ) -> Result<Answer<QueueView>, ServiceError> {
        let queue: QueueName = queue
            .parse()
            .map_err(|error: types::IdError| invalid(&error.to_string()))?;
        if self.inner.consensus.state().queue(&queue).is_none() {
            let message = format!("there is no queue {queue}");
            let error = ServiceError::new(ErrorKind::NotFound, "unknown-queue", message);
            return Err(
                error.hint("`muster queue ls` lists them, `muster queue create` creates one")
            );
        }
        let command = match change {
            QueueChange::Pause(request) => Command::PauseQueue(PauseQueue {
                queue: queue.clone(),
                paused: true,
                reason: line(request.reason)?,
            }),
            QueueChange::Resume => Command::PauseQueue(PauseQueue {
                queue: queue.clone(),
                paused: false,
                reason: String::new(),
            }),
            QueueChange::Shape(request) => Command::ShapeQueue(ShapeQueue {
                queue: queue.clone(),
                priority: request.priority,
                weight: request.weight,
                limits: request.limits.map(limits_of),
                user_limits: request.user_limits.map(limits_of),
            }),
        };
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        self.queue_at(&queue, index)
    }

    /// Gives a user another part among those of a queue.
    ///
    /// # Errors
    /// The caller is no admin, the weight makes no sense, or no majority answers.
    pub async fn weigh_user(
        &self,
        caller: &Caller,
        user: &str,
        weight: u32,
    ) -> Result<(), ServiceError> {
        let request = Request::WeighUser(user.to_owned(), weight);
        match self.call(caller, request, None).await? {
            Reply::Done => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_weigh_user(
        &self,
        author: &Author,
        request_id: RequestId,
        user: String,
        weight: u32,
    ) -> Result<(), ServiceError> {
        let command = small(Command::WeighUser(WeighUser { user, weight }))?;
        self.propose(author, Some(request_id), command)
            .await
            .map(drop)
    }
}

fn limits_of(view: LimitsView) -> Limits {
    Limits {
        experiments: view.experiments,
        cpu_milli: view.cpu_milli,
        memory_bytes: view.memory_bytes,
        gpu_milli: view.gpu_milli,
    }
}

pub(crate) fn limits_view(limits: Limits) -> LimitsView {
    LimitsView {
        experiments: limits.experiments,
        cpu_milli: limits.cpu_milli,
        memory_bytes: limits.memory_bytes,
        gpu_milli: limits.gpu_milli,
    }
}
