//! A job's token stops working when its owner is removed.

use std::collections::BTreeMap;
use std::time::Duration;

use ::tracking::Id;
use tokio::time::Instant;
use types::Role;

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, lock};
use crate::rpc::caller::Caller;
use crate::rpc::tracking::{TrackingReply, TrackingRequest};

/// How long a node without the replicated state relies on an answer.
const VALID_FOR: Duration = Duration::from_secs(2);
/// A job goes on reporting while no replica answers.
const TIMEOUT: Duration = Duration::from_millis(500);
/// More jobs than report to one node at a time.
const MAX_ANSWERS: usize = 4_096;

/// For each job, when a replica was last asked, and whether its owner was removed.
pub(super) type Answers = BTreeMap<Id, (Instant, bool)>;

impl Handle {
    pub(super) async fn refuse_removed_owner(&self, job: Id) -> Result<(), ServiceError> {
        let is_removed = match self.is_replica() {
            true => self.inner.consensus.state().is_owner_removed(job),
            false => self.data_level() >= 9 && self.ask_whether_removed(job).await,
        };
        if is_removed {
            let message =
                format!("the owner of {job} was removed, so its token is no longer valid");
            return Err(ServiceError::new(
                ErrorKind::Unauthenticated,
                "bad-token",
                message,
            ));
        }
        Ok(())
    }

    async fn ask_whether_removed(&self, job: Id) -> bool {
        let known = lock(&self.inner.records.owners).get(&job).copied();
        if let Some((_, is_removed)) =
            known.filter(|(at, is_removed)| *is_removed || at.elapsed() < VALID_FOR)
        {
            return is_removed;
        }
        let caller = Caller::node(Role::Viewer);
        let asked = Box::pin(self.ask_tracking(&caller, TrackingRequest::IsOwnerRemoved(job)));
        let is_removed = matches!(
            tokio::time::timeout(TIMEOUT, asked).await,
            Ok(Ok(TrackingReply::Yes))
        );
        let mut answers = lock(&self.inner.records.owners);
        if answers.len() >= MAX_ANSWERS {
            answers.clear();
        }
        answers.insert(job, (Instant::now(), is_removed));
        is_removed
    }
}
