//! The signed member list and the cluster key that signs it.

use std::collections::BTreeMap;
use std::ops::Deref;

use bytes::Bytes;
use types::{MemberList, NodeFacts, NodeId, SignedMemberList, codec};

use crate::handle::{Handle, lock};

impl Handle {
    /// The member list: made and signed here if this node can, else the last one it was given.
    #[must_use]
    pub fn signed_members(&self) -> Option<SignedMemberList> {
        let consensus = &self.inner.consensus;
        if self.is_replica()
            && let Some(key) = lock(&self.inner.replica.cluster_key).as_ref()
        {
            let (voters, learners) = (consensus.voters(), consensus.learners());
            let list = consensus
                .state()
                .member_list(|node| voters.contains(node) || learners.contains(node))?;
            return Some(key.sign(&list));
        }
        lock(&self.inner.replica.members).clone()
    }

    /// Takes in a signed member list if it is valid and newer; the membership loop acts on it.
    pub fn take_members(&self, signed: SignedMemberList) {
        let mut known = lock(&self.inner.replica.members);
        let current: Option<MemberList> = known
            .as_ref()
            .and_then(|known| codec::decode(&known.list, codec::MAX_MESSAGE_BYTES).ok()); // Checked when kept.
        let Some(pinned) = current.as_ref().map(|list| list.cluster).or(self
            .inner
            .consensus
            .state()
            .cluster())
        else {
            return;
        };
        match network::open_member_list(&signed, pinned) {
            Ok(list) => {
                let position = |list: &MemberList| (list.incarnation, list.version);
                if current.is_none_or(|current| position(&list) > position(&current)) {
                    *known = Some(signed);
                    drop(known);
                    self.inner.replica.members_pushed.notify_one();
                }
            }
            Err(error) => tracing::warn!(%error, "member list refused"),
        }
    }

    /// Resolves when a newer member list was taken in.
    pub async fn members_changed(&self) {
        self.inner.replica.members_pushed.notified().await;
    }

    /// Wakes the membership loop: more is to do.
    pub fn look_at_members_again(&self) {
        self.inner.replica.members_pushed.notify_one();
    }

    /// The last member list that was taken in.
    #[must_use]
    pub fn kept_members(&self) -> Option<SignedMemberList> {
        lock(&self.inner.replica.members).clone()
    }

    /// The signing key, if this node has it, to hand to another voter.
    #[must_use]
    pub fn cluster_key_bytes(&self) -> Option<Bytes> {
        lock(&self.inner.replica.cluster_key)
            .as_ref()
            .map(|key| Bytes::from(key.to_bytes()))
    }

    /// Names and facts of members: from the state, or from the last signed list on a node without state.
    #[must_use]
    pub fn member_facts(&self) -> BTreeMap<NodeId, NodeFacts> {
        if self.is_replica() {
            let state = self.inner.consensus.state();
            return state
                .nodes()
                .map(|node| (node.node.clone(), node.facts.clone()))
                .collect();
        }
        let members = self
            .opened_members()
            .map(|list| list.members)
            .unwrap_or_default();
        members
            .into_iter()
            .map(|member| (member.node, member.facts))
            .collect()
    }

    /// The last member list of the cluster, checked when it was stored.
    pub(crate) fn opened_members(&self) -> Option<MemberList> {
        let signed = lock(&self.inner.replica.members).clone()?;
        codec::decode(&signed.list, codec::MAX_MESSAGE_BYTES).ok() // Checked before it was kept.
    }

    /// Whether a member might lead, by the facts that are known here; one that is not known yet might.
    pub(crate) fn could_lead(&self, node: &NodeId) -> bool {
        let facts = self.member_facts();
        facts.get(node).is_none_or(|facts| facts.may_vote)
    }

    pub(crate) fn take_cluster_key(&self, bytes: &Bytes) {
        let pinned = self.inner.consensus.state().cluster();
        match network::ClusterKey::from_bytes(bytes) {
            Ok(key) if pinned.is_none() || pinned == Some(key.cluster_id()) => {
                if let Err(error) = (self.inner.replica.keep_cluster_key)(bytes) {
                    tracing::warn!(%error, "cluster key could not be stored");
                    return;
                }
                *lock(&self.inner.replica.cluster_key) = Some(key);
            }
            Ok(_) => tracing::warn!("cluster key of another cluster refused"),
            Err(error) => tracing::warn!(%error, "unreadable cluster key refused"),
        }
    }

    /// Read access to the cluster key, which voters hold.
    pub(crate) fn cluster_key(&self) -> impl Deref<Target = Option<network::ClusterKey>> {
        lock(&self.inner.replica.cluster_key)
    }

    /// The data level of the cluster. Nothing above it may be written to disk or sent to another node.
    #[must_use]
    pub fn data_level(&self) -> u32 {
        let told = self.opened_members().map_or(0, |list| list.level.get());
        self.inner.consensus.state().data_level().max(told)
    }
}
