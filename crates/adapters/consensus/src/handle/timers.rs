//! Heartbeat and election timers around openraft's own.
//!
//! openraft adds an election timeout to the leader's lease. That protects a slow leader, and is skipped for one whose connection
//! has closed.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::Instant;
use types::NodeId;

use crate::config::{Config, Timing};
use crate::raft_types::Raft;
use crate::transport::Transport;

/// When this replica last accepted an append, which renews the leader's lease.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastAppend(Arc<Mutex<Option<Instant>>>);

impl LastAppend {
    pub(crate) fn record(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    fn get(&self) -> Option<Instant> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) struct Timers {
    node: NodeId,
    timing: Timing,
    transport: Arc<dyn Transport>,
    pub(crate) last_append: LastAppend,
    /// A reopened replica starts no election before this.
    quiet_until: Instant,
}

impl Timers {
    pub(crate) fn new(
        config: &Config,
        transport: Arc<dyn Transport>,
        quiet_until: Instant,
    ) -> Self {
        Self {
            node: config.node.clone(),
            timing: config.timing,
            transport,
            last_append: LastAppend::default(),
            quiet_until,
        }
    }

    /// Sends a heartbeat if this replica leads. It is skipped while openraft's queue is full.
    pub(super) fn send_heartbeat(raft: &Raft) {
        if raft.metrics().borrow_watched().state == ServerState::Leader {
            drop(raft.trigger().heartbeat().now_or_never()); // The watcher reports a stopped Raft.
        }
    }

    fn hears_leader(&self) -> bool {
        let limit = Duration::from_millis(self.timing.election_min_ms);
        self.last_append
            .get()
            .is_some_and(|at| at.elapsed() < limit)
    }

    /// When to run for election next because the leader has disconnected.
    pub(super) fn early_election(&self, raft: &Raft, after: Instant) -> Option<Instant> {
        let lease_end =
            self.last_append.get().filter(|_| !self.hears_leader())? + self.timing.election_max();
        let (leader, rank, followers) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            let leader = metrics.current_leader.clone()?.0;
            let followers = metrics.membership_config.voter_ids();
            let followers: Vec<_> = followers.filter(|voter| voter.0 != leader).collect();
            let rank = followers.iter().position(|voter| voter.0 == self.node)?;
            (leader, rank, followers.len())
        };
        if leader == self.node || self.transport.is_connected(&leader) {
            return None;
        }
        let mut turns = turns(&self.timing, rank, followers).map(|delay| lease_end + delay);
        turns.find(|turn| *turn > after.max(self.quiet_until))
    }
}

/// Delays after the end of the lease at which a follower may run, until openraft's own timer takes over. Followers take turns, so
/// that votes do not split. The first waits a little, because the others may have received the last append later.
fn turns(timing: &Timing, rank: usize, followers: usize) -> impl Iterator<Item = Duration> {
    let (first_ms, turn_ms) = (timing.heartbeat_ms / 20, timing.heartbeat_ms / 2);
    let turns = (first_ms..timing.election_min_ms)
        .step_by(usize::try_from(turn_ms).unwrap_or(usize::MAX).max(1));
    turns
        .skip(rank)
        .step_by(followers)
        .map(Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_take_turns_until_the_ordinary_election_timeout() {
        let of = |rank| {
            turns(&Timing::lan(), rank, 2)
                .map(|delay| delay.as_millis())
                .collect::<Vec<_>>()
        };
        assert_eq!(of(0), [5, 105, 205]);
        assert_eq!(of(1), [55, 155, 255]);
    }
}
