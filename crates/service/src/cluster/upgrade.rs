//! Completes a rolling upgrade: the leader raises the data level once every member runs a build that supports it.

use std::time::Duration;

use futures::future::join_all;
use membership::Health;
use state_machine::{
    ArchiveContent, ClusterState, Command, IndexArchive, NodeRecord, RaiseLevel, decode_archive,
};
use tokio_util::sync::CancellationToken;
use types::codec::{DATA_LEVEL, Requires};
use types::{Author, NodeId};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::{Handle, view_now};
use crate::rpc::peer_message::{PeerMessage, PeerReply};

/// Time between checks. A check of a fully upgraded cluster only compares numbers.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Time for a member to confirm its level.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

impl Handle {
    /// Until cancelled, completes the upgrade whenever this node leads.
    pub async fn complete_upgrade(self, cancel: CancellationToken) {
        let work = async {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                if self.is_leader()
                    && let Err(error) = self.advance_upgrade().await
                {
                    tracing::warn!(%error, "upgrade not completed yet");
                }
            }
        };
        cancel.run_until_cancelled(work).await;
    }

    async fn advance_upgrade(&self) -> Result<(), ServiceError> {
        let state = self.consensus().state();
        if state.data_level() < DATA_LEVEL && self.all_members_upgraded(&state).await {
            self.propose_as_node(Command::RaiseLevel(RaiseLevel::LATEST))
                .await?;
            tracing::info!(level = DATA_LEVEL, "data level raised");
        }
        while let Some((number, archive)) = self.consensus().state().unindexed_archive() {
            let failed = |why: String| {
                ServiceError::new(
                    ErrorKind::Internal,
                    "archive",
                    format!("{}: {why}", archive.name),
                )
            };
            let bytes = self
                .consensus()
                .archive(&archive.name)
                .await
                .map_err(|error| failed(error.to_string()))?;
            let content = decode_archive(&bytes.unwrap_or_default())
                .map_err(|error| failed(error.to_string()))?;
            let ArchiveContent::Experiments { entries, .. } = content else {
                return Err(failed("not an archive of experiments".to_owned()));
            };
            let command = Command::IndexArchive(IndexArchive::new(number, &entries));
            self.propose(&Author::node(self.node_id().clone()), None, command)
                .await?;
        }
        Ok(())
    }

    /// The recorded versions are not enough: a member that is down may be in the middle of a rollback.
    async fn all_members_upgraded(&self, state: &ClusterState) -> bool {
        if state.cluster().is_none()
            || state
                .nodes()
                .any(|node| node.facts.data_level() < DATA_LEVEL)
        {
            return false;
        }
        let others = state.nodes().filter(|one| one.node != *self.node_id());
        let answers = join_all(others.map(|one| self.confirms_level(state, &one.node))).await;
        // A member may have joined or rolled back meanwhile.
        answers.into_iter().all(|confirmed| confirmed)
            && self.consensus().state().nodes().eq(state.nodes())
    }

    async fn confirms_level(&self, state: &ClusterState, node: &NodeId) -> bool {
        match self
            .ask(node, &PeerMessage::DataLevel(Requires), CONFIRM_TIMEOUT)
            .await
        {
            Ok(answer) => matches!(answer, PeerReply::DataLevel(_, level) if level >= DATA_LEVEL),
            Err(_unreachable) => !self.must_confirm(state, node),
        }
    }

    /// Whether locking this member out would cost a vote or an attempt. For the others the recorded version suffices:
    /// laptops and suspended machines are rarely all online at once.
    fn must_confirm(&self, state: &ClusterState, node: &NodeId) -> bool {
        self.consensus().voters().contains(node) || !state.booking(node).attempts.is_empty()
    }

    /// Names the members that hold an upgrade back.
    pub(super) fn upgrade_warning(&self, state: &ClusterState) -> Option<String> {
        let current = state.data_level();
        let target = state
            .nodes()
            .map(|node| node.facts.data_level())
            .max()
            .filter(|target| *target > current)?;
        let view = self.view();
        let obstacle = |node: &NodeRecord| {
            let facts = &node.facts;
            if facts.data_level() < target {
                return Some(format!("{} (runs {})", facts.name, facts.release()));
            }
            (view.health(&node.node, view_now()) != Health::Live
                && self.must_confirm(state, &node.node))
            .then(|| format!("{} (unreachable)", facts.name))
        };
        let mut obstacles: Vec<_> = state.nodes().filter_map(obstacle).collect();
        obstacles.sort();
        (!obstacles.is_empty()).then(|| format!("the upgrade from data level {current} to {target} is waiting for {}; start the new version there, or use `muster node remove`", obstacles.join(", ")))
    }
}
