//! Marks runs whose process has vanished, and requeues the tasks of dead agents. Heartbeats stay out of the log.

use std::collections::BTreeMap;

use ::tracking::query::{Field, Query};
use ::tracking::{Edit, Entity, Id, Kind, Part, Status};
use state_machine::{ClusterState, Target};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use types::{Author, Role};

use crate::error::ServiceError;
use crate::handle::{Handle, lock};
use crate::rpc::caller::Caller;
use crate::rpc::tracking::TrackingRequest;

/// Rounds per heartbeat timeout, so that a few may fail.
const ROUNDS: u32 = 6;
/// How often the task of a dead agent is requeued, as for an experiment whose node is lost.
const MAX_REQUEUES: u32 = 3;

impl Handle {
    /// Runs this node's background work for tracking until cancelled.
    pub async fn keep_tracking(self, cancel: CancellationToken) {
        let watch = async {
            loop {
                tokio::time::sleep(self.inner.config.tracking.heartbeat_timeout / ROUNDS).await;
                if let Err(error) = Box::pin(self.watch_runs()).await {
                    tracing::debug!(%error, "tracked runs not checked");
                }
            }
        };
        cancel
            .run_until_cancelled(async { tokio::join!(watch, Box::pin(self.keep_journals())) })
            .await;
    }

    async fn watch_runs(&self) -> Result<(), ServiceError> {
        let node = Caller::node(Role::Admin);
        if !self.is_leader() {
            lock(&self.inner.tracking.seen).clear();
        }
        let alive = std::mem::take(&mut *lock(&self.inner.tracking.alive));
        if !alive.is_empty() {
            self.ask_tracking(&node, TrackingRequest::Alive(Vec::from_iter(alive)))
                .await?;
        }
        if self.is_replica() {
            self.with_index(|_, _| Ok(())).await?; // So that the next search has little to catch up on.
        }
        if !self.is_leader() || self.inner.consensus.state().change_sequences().1 == 0 {
            return Ok(());
        }
        let mut running = Vec::new();
        for kind in [Kind::Run, Kind::Worker] {
            let query = Query::all(kind, vec![Field::Status.equals(Status::Running.word())]);
            let parts =
                [Entity::CLIENT, Entity::REQUEUES].map(|name| Part::Attributes(name.to_owned()));
            let found = self.tracker(&node).search(query.with(parts.into())).await;
            // Without a quorum no heartbeat can arrive, so the silence starts over.
            running.extend(
                found
                    .inspect_err(|_| lock(&self.inner.tracking.seen).clear())?
                    .entities,
            );
        }
        running.retain(|entity| entity.execution.is_none());
        for entity in self.silent(running) {
            self.change_as_node(&entity, edits_for_silence(&entity))
                .await?;
        }
        Ok(())
    }

    /// A new leader gives every entity a whole timeout.
    fn silent(&self, mut running: Vec<Entity>) -> Vec<Entity> {
        let config = &self.inner.config.tracking;
        let mut seen = lock(&self.inner.tracking.seen);
        let last = |entity: &Entity| {
            (
                entity.id,
                seen.get(&entity.id).copied().unwrap_or_else(Instant::now),
            )
        };
        *seen = running.iter().map(last).collect::<BTreeMap<_, _>>();
        let state = self.inner.consensus.state();
        running.retain(|entity| {
            let timeout = if entity.attribute(Entity::CLIENT) == "mlflow"
                && !has_lost_its_job(&state, entity)
            {
                config.idle_timeout
            } else {
                config.heartbeat_timeout
            };
            seen.get(&entity.id)
                .is_some_and(|at| at.elapsed() >= timeout)
        });
        running
    }

    pub(crate) async fn execute_alive(&self, ids: Vec<Id>) -> Result<(), ServiceError> {
        lock(&self.inner.tracking.seen).extend(ids.iter().map(|id| (*id, Instant::now())));
        let found = self.with_index(move |index, _| {
            ids.iter()
                .map(|id| index.entity(*id, &[]))
                .collect::<Result<Vec<_>, _>>()
        });
        for entity in found
            .await?
            .into_iter()
            .flatten()
            .filter(|entity| entity.status == Status::Lost)
        {
            self.change_as_node(
                &entity,
                vec![Edit::Status(Status::Running), Edit::Ended(None)],
            )
            .await?;
        }
        Ok(())
    }

    async fn change_as_node(&self, entity: &Entity, edits: Vec<Edit>) -> Result<(), ServiceError> {
        let author = Author::node(self.node_id().clone());
        match self
            .execute_change(
                (&author, None),
                Target::Revision(entity.id, entity.revision),
                edits,
                None,
            )
            .await
        {
            Err(error) if error.code != "stale" => Err(error),
            Ok(_) | Err(_) => Ok(()), // A client changed it meanwhile.
        }
    }
}

/// Whether the attempt of its parent that ran when it was created has ended.
fn has_lost_its_job(state: &ClusterState, run: &Entity) -> bool {
    let job = run.parent.and_then(|id| state.experiment(id));
    let mut attempts = job.iter().flat_map(|job| &job.attempts);
    attempts.any(|attempt| {
        attempt
            .end
            .as_ref()
            .is_some_and(|end| (attempt.placed_at..=end.at).contains(&run.created))
    })
}

fn edits_for_silence(entity: &Entity) -> Vec<Edit> {
    let reason = Edit::attribute(Entity::REASON, "its agent stopped reporting");
    match entity.attribute(Entity::REQUEUES).parse::<u32>() {
        Ok(count) if count < MAX_REQUEUES => {
            vec![
                Edit::Status(Status::Queued),
                Edit::attribute(Entity::REQUEUES, (count + 1).to_string()),
                reason,
            ]
        }
        Ok(_) => vec![
            Edit::Status(Status::Failed),
            Edit::Ended(Some(entity.updated)),
            reason,
        ],
        Err(_not_an_agents) => vec![
            Edit::Status(Status::Lost),
            Edit::Ended(Some(entity.updated)),
        ],
    }
}
