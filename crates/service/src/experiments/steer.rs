//! What people do with what waits: held, reordered, of another priority.

use api::{Answer, ExperimentSummary, HoldRequest, OrderRequest, PriorityRequest};
use state_machine::{
    Command, HoldExperiment, LinePlace, OrderExperiment, PurgeOutputs, ReleaseExperiment,
    SetPriority,
};
use types::{Author, ExperimentId, RequestId};

use crate::cluster::members::line;
use crate::error::{ServiceError, invalid};
use crate::handle::Handle;
use crate::rpc::arguments::Steer;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;

impl Handle {
    /// Keeps a waiting experiment from being placed.
    ///
    /// # Errors
    /// It is unknown, does not wait, or is somebody else's.
    pub async fn hold(
        &self,
        caller: &Caller,
        id: &str,
        request: HoldRequest,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        self.steer(caller, id, Steer::Hold(request)).await
    }

    /// Lets a held experiment be placed again.
    ///
    /// # Errors
    /// It is unknown, does not wait, or is somebody else's.
    pub async fn release(
        &self,
        caller: &Caller,
        id: &str,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        self.steer(caller, id, Steer::Release).await
    }

    /// Gives a waiting experiment another place in its queue.
    ///
    /// # Errors
    /// It is unknown, does not wait, is somebody else's, or there is no such place.
    pub async fn order(
        &self,
        caller: &Caller,
        id: &str,
        request: OrderRequest,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        self.steer(caller, id, Steer::Order(request)).await
    }

    /// Gives a waiting experiment another priority.
    ///
    /// # Errors
    /// It is unknown, does not wait, is somebody else's, or the priority takes an administrator.
    pub async fn set_priority(
        &self,
        caller: &Caller,
        id: &str,
        request: PriorityRequest,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        self.steer(caller, id, Steer::Priority(request)).await
    }

    /// Has the outputs, artifacts and checkpoints of an ended experiment deleted; disks give their room back within a day.
    ///
    /// # Errors
    /// It is unknown, has not ended, or is somebody else's.
    pub async fn purge_outputs(
        &self,
        caller: &Caller,
        id: &str,
        reason: String,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        self.steer(caller, id, Steer::PurgeOutputs(reason)).await
    }

    pub(crate) async fn steer(
        &self,
        caller: &Caller,
        id: &str,
        steer: Steer,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        let request = Request::Steer(id.to_owned(), steer);
        match self.call(caller, request, None).await? {
            Reply::Summary(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn execute_steer(
        &self,
        author: &Author,
        request_id: RequestId,
        text: &str,
        steer: Steer,
    ) -> Result<Answer<ExperimentSummary>, ServiceError> {
        self.freshen(ReadOptions::default()).await?;
        if let Steer::PurgeOutputs(reason) = steer {
            return self
                .execute_purge(author, request_id, text, line(reason)?)
                .await;
        }
        let id = self.resolve(text)?;
        self.refuse_foreign(author, id)?;
        let command = self.steering(id, steer)?;
        let (index, _) = self.propose(author, Some(request_id), command).await?;
        self.summary_at(id, index)
    }

    fn steering(&self, experiment: ExperimentId, steer: Steer) -> Result<Command, ServiceError> {
        Ok(match steer {
            Steer::Hold(request) => Command::HoldExperiment(HoldExperiment {
                experiment,
                reason: line(request.reason)?,
            }),
            Steer::Release => Command::ReleaseExperiment(ReleaseExperiment { experiment }),
            Steer::Order(request) => Command::OrderExperiment(OrderExperiment {
                experiment,
                place: self.place_of(&request)?,
            }),
            Steer::Priority(request) => Command::SetPriority(SetPriority {
                experiment,
                priority: request.priority,
            }),
            Steer::Migrate(request) => self.migration(experiment, &request)?,
            Steer::PurgeOutputs(reason) => Command::PurgeOutputs(PurgeOutputs {
                experiment,
                reason: line(reason)?,
            }),
        })
    }

    fn place_of(&self, request: &OrderRequest) -> Result<LinePlace, ServiceError> {
        match (request.place.as_deref(), request.before.as_deref()) {
            (Some("first"), None) => Ok(LinePlace::First),
            (Some("last"), None) => Ok(LinePlace::Last),
            (Some("ordinary"), None) => Ok(LinePlace::Ordinary),
            (None, Some(other)) => self.resolve(other).map(LinePlace::Before),
            _ => Err(invalid(
                "set `place` to first, last or ordinary, or `before` to an experiment",
            )),
        }
    }
}
