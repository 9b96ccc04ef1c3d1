//! The latest report of each node.

use std::sync::MutexGuard;
use std::time::Duration;

use membership::View;
use types::NodeId;

use crate::handle::{Handle, lock};

impl Handle {
    /// What the reports say now.
    #[must_use]
    pub fn view(&self) -> View {
        lock(&self.inner.replica.view).clone()
    }

    /// Resolves when a report changed something that a scheduler cares for.
    pub async fn view_changed(&self) {
        self.inner.replica.view_changed.notified().await;
    }

    /// What an hour of one GPU of a machine costs with its part of the rest of it, in millionths of a dollar; 0: its settings
    /// name no price, it has no GPU, or it is not known here.
    #[must_use]
    pub fn gpu_price(&self, node: &NodeId) -> u64 {
        let facts = self.member_facts();
        let price = facts
            .get(node)
            .map_or(0, |facts| facts.price_microdollars_per_hour);
        let view = lock(&self.inner.replica.view);
        let gpus = view
            .get(node)
            .map_or(0, |seen| seen.report.gpus.len() as u64);
        price.checked_div(gpus).unwrap_or(0)
    }

    /// Locks the view, to read one node or to record liveness without copying it.
    pub(crate) fn lock_view(&self) -> MutexGuard<'_, View> {
        lock(&self.inner.replica.view)
    }

    /// Wakes the task that waits in [`Self::view_changed`].
    pub(crate) fn notify_view_changed(&self) {
        self.inner.replica.view_changed.notify_one();
    }

    /// How long this process has been receiving reports.
    pub(crate) fn uptime(&self) -> Duration {
        self.inner.replica.started_at.elapsed()
    }
}
