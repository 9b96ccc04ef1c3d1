//! A machine of the house that sleeps when it has nothing to do, and is woken when it is needed.

use std::time::Duration;

use state_machine::{Command, DrainNode, UndrainNode};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use types::{Author, NodeId};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;

/// Longest time between two looks whether anything is to be done.
const MAX_LOOK: Duration = Duration::from_secs(10);
/// From the command until the machine sleeps. This clock stands still meanwhile: the rest passes after it was woken.
const FALLING_ASLEEP: Duration = Duration::from_secs(5);

impl Handle {
    /// Suspends the machine by a command when nothing has run here for a time. It is drained first, so that nothing is placed
    /// on a machine that is about to go, and back in use when it was woken. Until cancelled.
    pub async fn sleep_when_idle(
        self,
        after: Duration,
        command: &[String],
        cancel: CancellationToken,
    ) {
        tokio::select! {
            () = cancel.cancelled() => {}
            () = self.sleep_and_wake(after, command) => {}
        }
    }

    async fn sleep_and_wake(&self, after: Duration, command: &[String]) {
        self.be_back().await;
        let mut idle_since = Instant::now();
        loop {
            sleep((after / 10).min(MAX_LOOK)).await;
            if !self.is_idle() {
                idle_since = Instant::now();
            }
            if idle_since.elapsed() < after {
                continue;
            }
            if let Err(error) = self.suspend(command).await {
                tracing::warn!(%error, "this machine is not suspended now");
            }
            self.be_back().await;
            idle_since = Instant::now();
        }
    }

    /// Nothing runs or is to run here, and the cluster can do without this node.
    fn is_idle(&self) -> bool {
        let wanted = self.wanted();
        let is_wanted = wanted
            .borrow()
            .as_ref()
            .is_some_and(|(set, _)| !set.attempts.is_empty());
        let votes = self.is_replica() && self.inner.consensus.voters().contains(self.node_id());
        !votes && !is_wanted && self.executor().running().is_empty()
    }

    async fn suspend(&self, command: &[String]) -> Result<(), ServiceError> {
        let drain = Command::DrainNode(DrainNode {
            node: self.node_id().clone(),
            evacuate: false,
            reason: "it sleeps until it is needed".to_owned(),
        });
        self.propose_as_node(drain).await?;
        // Something may have been placed at the last moment.
        let answer = self.lease(&[]).await?;
        self.take_wanted(answer.wanted, true);
        if !self.is_idle() {
            return Ok(());
        }
        let failed = |why: String| {
            let message = format!("{} did not suspend this machine: {why}", command.join(" "));
            ServiceError::new(ErrorKind::Internal, "awake", message)
        };
        let Some((program, arguments)) = command.split_first() else {
            return Err(failed("it is empty".to_owned()));
        };
        tracing::info!("idle: suspending this machine");
        let ended = tokio::process::Command::new(program)
            .args(arguments)
            .status();
        let status = ended.await.map_err(|error| failed(error.to_string()))?;
        if !status.success() {
            return Err(failed(status.to_string()));
        }
        sleep(FALLING_ASLEEP).await;
        Ok(())
    }

    /// Takes this node into use again, if it was this node that drained it.
    async fn be_back(&self) {
        let node = self.node_id().clone();
        loop {
            let undrain = Command::UndrainNode(UndrainNode { node: node.clone() });
            match self.propose_as_node(undrain).await {
                Ok(_) => return,
                // A person drained it: that is for a person to end.
                Err(error) if error.kind == ErrorKind::Forbidden => return,
                Err(error) => tracing::debug!(%error, "not back in use yet"),
            }
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Whether a node is not drained, or by itself.
    pub(crate) fn drained_itself(&self, node: &NodeId) -> bool {
        let drain = self.inner.consensus.state().standing(node).drain;
        drain.is_none_or(|drain| drain.by == Author::node(node.clone()).to_string())
    }
}
