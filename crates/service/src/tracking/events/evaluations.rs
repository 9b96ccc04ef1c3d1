//! The points that runs measure of an MLflow model. The model stores its own copy, under names that contain the run's id.

use ::tracking::events::Event;
use ::tracking::{Edit, Entity, Id, Kind, Part};
use state_machine::Target;
use types::Role;

use crate::error::{ErrorKind, ServiceError};
use crate::rpc::call::ReadOptions;
use crate::rpc::caller::Caller;
use crate::tracking::client::Tracker;

impl Tracker {
    /// Stores the points that `run` has measured of the model `id`. Any member may evaluate one.
    ///
    /// # Errors
    /// As for [`Self::append`].
    pub async fn append_evaluation(
        &self,
        run: Id,
        id: Id,
        events: &[Event],
    ) -> Result<(), ServiceError> {
        Box::pin(self.note_repeated_evaluation(run, id)).await?;
        match self.append(id, events).await {
            Err(error)
                if error.kind == ErrorKind::Forbidden && self.caller.role == Role::Member =>
            {
                let parts = vec![Part::Attributes(Entity::CLIENT.to_owned())];
                let model = self.get(Kind::Model, &id.to_string(), parts).await?;
                if model.attribute(Entity::CLIENT) != "mlflow" {
                    return Err(error);
                }
                let node = Self {
                    job: self.job.clone(),
                    ..self.handle.tracker(&Caller::node(Role::Admin))
                };
                Box::pin(node.append(id, events)).await
            }
            stored => stored,
        }
    }

    /// If `run` has ended, audits that points which it already has are given to the model `id`.
    ///
    /// # Errors
    /// As for [`Self::append`].
    pub async fn audit_links(&self, run: Id, id: Id, points: &[Event]) -> Result<(), ServiceError> {
        let model = self.get(Kind::Model, &id.to_string(), Vec::new()).await?;
        self.audit_model_events(Some(run), &model, points).await
    }

    /// Notes that an earlier attempt of the calling job evaluated the model in the same run, so that this one replaces its points.
    async fn note_repeated_evaluation(&self, run: Id, id: Id) -> Result<(), ServiceError> {
        let token = self.job.as_ref().map(|job| *job.token());
        let Some(token) = token.filter(|token| token.attempt > 1) else {
            return Ok(());
        };
        if self.handle.known_writer(id, Some(token)).await.is_some() {
            return Ok(());
        }

        let (job, run) = (token.experiment.to_string(), run.to_string());
        let parts = vec![
            Part::Metrics,
            Part::Attributes(Entity::CONTINUED_BY.to_owned()),
        ];
        let model = self.get(Kind::Model, &id.to_string(), parts).await?;
        let mut jobs = Vec::from_iter(model.attribute(Entity::CONTINUED_BY).split_whitespace());
        if jobs.contains(&job.as_str()) {
            return Ok(());
        }
        let record = (self
            .handle
            .record(&self.caller, &job, ReadOptions::default()))
        .await?;
        let is_repeated = model.metrics.iter().any(|(name, summary)| {
            name.contains(&run)
                && record
                    .attempts
                    .last()
                    .is_some_and(|last| summary.last.at < last.placed_at)
        });
        if is_repeated {
            jobs.push(&job);
            let edits = vec![Edit::attribute(Entity::CONTINUED_BY, jobs.join(" "))];
            let node = Caller::node(Role::Admin);
            self.handle
                .change(&node, Target::Any(id), edits, None)
                .await?;
        }
        Ok(())
    }
}
