//! This node's role, and the leader that it knows of.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use types::{LogIndex, MemberList, NodeId};

use crate::handle::{Handle, lock};

/// The replicas as the leader told them to a node without state, at this change of voters or learners.
pub(crate) type ToldReplicas = Option<(LogIndex, BTreeSet<NodeId>)>;

impl Handle {
    /// Whether this node holds the replicated state (votes or learns).
    #[must_use]
    pub fn is_replica(&self) -> bool {
        let me = self.node_id();
        let consensus = &self.inner.consensus;
        let listed = consensus.voters().contains(me) || consensus.learners().contains(me);
        let released_at = self.inner.replica.released_at.load(Ordering::Relaxed);
        listed && (released_at == 0 || consensus.membership_index().0 > released_at)
    }

    /// Whether this node leads.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.inner.consensus.leader().borrow().is_self
    }

    /// The leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<NodeId> {
        let known = self
            .is_replica()
            .then(|| self.inner.consensus.leader().borrow().leader.clone())
            .flatten();
        known.or_else(|| lock(&self.inner.replica.leader_hint).clone())
    }

    /// Remembers who said that it leads; for nodes without state.
    pub fn set_leader_hint(&self, leader: Option<NodeId>) {
        *lock(&self.inner.replica.leader_hint) = leader;
    }

    /// One that gave no answer leads no more, as far as this node knows; another that was named meanwhile does.
    pub(crate) fn forget_leader(&self, silent: &NodeId) {
        let mut hint = lock(&self.inner.replica.leader_hint);
        hint.take_if(|leader| leader == silent);
    }

    /// This node holds no replica since then, by the leader's word; these do.
    pub(crate) fn take_released(&self, at: LogIndex, replicas: Vec<NodeId>) {
        self.inner
            .replica
            .released_at
            .fetch_max(at.0, Ordering::Relaxed);
        let mut told = lock(&self.inner.replica.told_replicas);
        if told.as_ref().is_none_or(|(known, _)| at > *known) && !replicas.is_empty() {
            *told = Some((at, replicas.into_iter().collect()));
            drop(told);
            self.look_at_members_again();
        }
    }

    /// Who holds the state, as far as this node knows: its own replica, or the leader's last word, or the list.
    #[must_use]
    pub fn known_replicas(&self, list: &MemberList) -> BTreeSet<NodeId> {
        if self.is_replica() {
            let consensus = &self.inner.consensus;
            let voters = consensus.voters().into_iter();
            return voters.chain(consensus.learners()).collect();
        }
        let told = lock(&self.inner.replica.told_replicas).clone();
        let listed = || {
            let members = list.members.iter().filter(|member| member.has_state);
            members.map(|member| member.node.clone()).collect()
        };
        told.map_or_else(listed, |(_, replicas)| replicas)
    }
}
