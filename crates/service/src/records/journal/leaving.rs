//! Replicates the journals of a node that is about to stop, or to be removed.

use ::tracking::Id;
use futures::{StreamExt as _, stream};
use types::NodeId;

use super::{CONCURRENT_SEALS, SEAL_TIMEOUT};
use crate::error::ServiceError;
use crate::handle::{Handle, lock};

impl Handle {
    /// What is not replicated in time stays in the journals until the node starts again.
    pub async fn close_own_journals(&self) {
        let open = Vec::from_iter(lock(&self.inner.records.journals.open).keys().copied());
        if !self.is_only_member() {
            let runs = self.close_on(self.node_id(), open).await;
            if !runs.is_empty() {
                tracing::warn!(
                    runs = runs.len(),
                    "the latest points of tracked runs are only on this node"
                );
            }
        }
    }

    /// Returns the runs whose journals on `node` are still open.
    pub(crate) async fn close_journals_of(&self, node: &NodeId) -> Result<Vec<Id>, ServiceError> {
        let writers = self.with_index(|index, _| index.writers()).await?;
        let open = writers.into_iter().filter(|(_, writer)| writer == node);
        Ok(self.close_on(node, open.map(|(id, _)| id).collect()).await)
    }

    async fn close_on(&self, node: &NodeId, mut open: Vec<Id>) -> Vec<Id> {
        let seals = open
            .clone()
            .into_iter()
            .map(|id| async move { self.close_journal_on(node, id).await.map(|()| id) });
        let mut seals = stream::iter(Vec::from_iter(seals)).buffer_unordered(CONCURRENT_SEALS);
        let all = async {
            while let Some(result) = seals.next().await {
                open.retain(|id| !result.as_ref().is_ok_and(|closed| closed == id));
            }
        };
        // A removal must answer within the timeout of a forwarded request.
        drop(tokio::time::timeout(SEAL_TIMEOUT / 2, all).await); // What is left is returned.
        open
    }
}
