//! Long leases for jobs that must outlive a restart of this node (invariant 11).

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use agent::leases::{LONG_LEASE, Leased};
use futures::future::join_all;
use membership::Health;
use state_machine::{ClusterState, Command, ExtendLease, PlaceAttempt};
use types::{AttemptToken, NodeId};

use crate::handle::{Handle, view_now};

/// How often a stopping leader checks whether the other nodes have renewed their leases.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Handle {
    /// Before an orderly stop, gives the long lease to this node's jobs. The only voter gives it to all jobs, because nobody
    /// can renew a lease while it is away. Jobs with an explicit lease keep it.
    pub async fn lengthen_own_leases(&self, timeout: Duration) {
        self.inner
            .scheduling
            .is_stopping
            .store(true, Ordering::Relaxed);
        let both = async { tokio::join!(self.lengthen_local(), self.lengthen_remote()) };
        if tokio::time::timeout(timeout, both).await.is_err() {
            tracing::warn!("leases not extended in time: jobs stop when their leases expire");
        }
    }

    /// A short lease lets another node take over quickly. Without the only voter no node can, so its own jobs start with the
    /// long lease, and survive a crash of the node process.
    pub(super) fn choose_lease(&self, state: &ClusterState, placement: &mut PlaceAttempt) {
        let is_default = state
            .experiment(placement.experiment)
            .is_some_and(|experiment| experiment.spec.policy.lease_ms.0 == 0);
        let is_local = placement
            .ranks
            .iter()
            .all(|(rank, _)| rank.node == *self.node_id());
        let is_stopping = self.inner.scheduling.is_stopping.load(Ordering::Relaxed);
        if is_default && (is_local || is_stopping) && self.is_only_voter() {
            placement.lease_ms = LONG_LEASE;
        }
    }

    fn is_only_voter(&self) -> bool {
        self.is_leader() && self.inner.consensus.voters().len() == 1
    }

    async fn extend(&self, tokens: impl IntoIterator<Item = AttemptToken>, reason: &str) {
        let extensions = tokens.into_iter().map(|token| async move {
            let extend = ExtendLease {
                token,
                lease_ms: LONG_LEASE,
                reason: reason.to_owned(),
            };
            if let Err(error) = self.propose_as_node(Command::ExtendLease(extend)).await {
                tracing::warn!(%token, %error, "lease not extended");
            }
        });
        join_all(extensions).await;
    }

    async fn lengthen_local(&self) {
        let running = self.inner.executor.running();
        let running = |token: &AttemptToken| {
            let status = running.iter().find(|status| status.token == *token);
            status.is_some_and(|status| status.phase == executor::Phase::Running)
        };
        let wanted = self.inner.scheduling.wanted.borrow().clone();
        let tokens: Vec<_> = wanted
            .into_iter()
            .flat_map(|(set, _)| set.attempts)
            .filter(|attempt| running(&attempt.token))
            .filter(|attempt| attempt.spec.policy.lease_ms.0 == 0 && attempt.lease_ms < LONG_LEASE)
            .map(|attempt| attempt.token)
            .collect();
        if tokens.is_empty() {
            return;
        }
        self.extend(tokens.clone(), "its node is restarting").await;
        let sent_at = executor::boottime_ms();
        let granted = match self.lease(&tokens).await {
            Ok(answer) => answer.granted,
            Err(error) => return tracing::warn!(%error, "the longer leases were not granted"),
        };
        let margin = agent::AgentConfig::default().lease_margin;
        for (token, length) in granted {
            let deadline = (sent_at + length.0).saturating_sub(margin.0);
            if let Err(error) = self.inner.executor.extend_lease(&token, deadline).await {
                tracing::warn!(%token, %error, "lease extension not delivered to the supervisor");
            }
            self.inner.executor.flush_requests(&token).await;
        }
    }

    /// Returns when the other nodes have fetched the long lease, which they do at their next renewal.
    async fn lengthen_remote(&self) {
        let mut nodes = BTreeSet::new();
        loop {
            let short = self.short_remote_leases();
            if short.is_empty() {
                break;
            }
            let tokens: BTreeSet<_> = short.iter().map(|((token, _), _)| *token).collect();
            nodes.extend(short.into_iter().map(|(_, node)| node));
            let state = self.inner.consensus.state();
            let unchanged = state.active().map(|(_, attempt)| attempt);
            let unchanged =
                unchanged.filter(|one| one.lease_ms < LONG_LEASE && tokens.contains(&one.token));
            let unchanged: Vec<_> = unchanged.map(|attempt| attempt.token).collect();
            self.extend(unchanged, "the only voter is restarting").await;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // A round trip, so that the grants have left before the network stops.
        let state = self.inner.consensus.state();
        join_all(
            nodes
                .iter()
                .map(|node| self.push_wanted(node, state.wanted_set(node))),
        )
        .await;
    }

    /// Ranks on other live nodes that would stop while the only voter is away.
    fn short_remote_leases(&self) -> Vec<(Leased, NodeId)> {
        if !self.is_only_voter() {
            return Vec::new();
        }
        let (state, view, now) = (self.inner.consensus.state(), self.view(), view_now());
        let mut ranks = Vec::new();
        for (_, attempt) in state
            .active()
            .filter(|(one, _)| one.spec.policy.lease_ms.0 == 0)
        {
            let open = attempt.open_ranks();
            ranks.extend(
                open.map(|(number, rank)| ((attempt.token, number), rank.placement.node.clone())),
            );
        }
        ranks.retain(|(_, node)| node != self.node_id() && view.health(node, now) == Health::Live);
        let term = self.inner.consensus.leader().borrow().term;
        let short = self.with_leases(term, |leases, _| {
            ranks.retain(|(leased, _)| leases.granted(leased) < Some(LONG_LEASE));
            ranks
        });
        short.unwrap_or_default()
    }
}
