//! Reads that several folders build on, answered by any replica.

use api::{Answer, ExperimentDetail, NodesView};
use state_machine::Experiment;

use crate::error::ServiceError;
use crate::handle::Handle;
use crate::rpc::call::{ReadOptions, Reply, Request, unexpected};
use crate::rpc::caller::Caller;

impl Handle {
    /// All nodes with what they give and do.
    ///
    /// # Errors
    /// No majority answers (unless a stale answer will do).
    pub async fn nodes(
        &self,
        caller: &Caller,
        read: ReadOptions,
    ) -> Result<Answer<NodesView>, ServiceError> {
        match self.call(caller, Request::Nodes(read), None).await? {
            Reply::Nodes(answer) => Ok(answer),
            other => Err(unexpected(&other)),
        }
    }

    /// Shows one experiment.
    ///
    /// # Errors
    /// Nothing or several fit the text, or no majority answers.
    pub async fn experiment(
        &self,
        caller: &Caller,
        id: &str,
        read: ReadOptions,
    ) -> Result<Answer<ExperimentDetail>, ServiceError> {
        match self
            .call(caller, Request::Experiment(id.to_owned(), read), None)
            .await?
        {
            Reply::Experiment(answer) => Ok(*answer),
            other => Err(unexpected(&other)),
        }
    }

    pub(crate) async fn record(
        &self,
        caller: &Caller,
        id: &str,
        read: ReadOptions,
    ) -> Result<Experiment, ServiceError> {
        match self
            .call(caller, Request::Record(id.to_owned(), read), None)
            .await?
        {
            Reply::Record(answer) => Ok(answer.body),
            other => Err(unexpected(&other)),
        }
    }
}
