//! Admission: what a stranger may ask, and the signed member list.

use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::Bytes;
use state_machine::{AdmitNode, ClusterState, Command, Entrance, ReplaceNode};
use types::{
    JoinProof, JoinReply, JoinRequest, MemberList, NodeFacts, NodeId, SignedMemberList, TokenId,
    codec, rejoin_bytes,
};

use crate::auth::doorkeeper::refuse_wrong_clock;
use crate::error::ServiceError;
use crate::handle::Handle;
use crate::rpc::peer_message::PeerMessage;
use crate::views::experiment::with_names;

/// Time for a removed node to hear of it before it is cut off.
const FAREWELL_DEADLINE: Duration = Duration::from_secs(1);
/// Earlier identities of a machine that are looked at.
const MAX_EARLIER_IDENTITIES: usize = 8;
/// Longest wait until the network acts on a new member list: it does within milliseconds.
const IN_FORCE_PATIENCE: Duration = Duration::from_secs(2);
/// Largest request of a stranger.
const MAX_JOIN_BYTES: usize = 64 << 10;

impl Handle {
    /// Answers a stranger.
    pub async fn answer_join(&self, from: &NodeId, source: &str, request: &Bytes) -> Bytes {
        let reply = match codec::decode(request, MAX_JOIN_BYTES) {
            Ok(JoinRequest::V1 {
                token,
                proof,
                facts,
            }) => match self.check_join(from, source, &token, &proof).await {
                Ok(()) => {
                    let facts = self.seen_from_here(&token, facts, source);
                    self.admit(from, token, facts, None).await
                }
                Err(refusal) => refusal,
            },
            Ok(JoinRequest::Again {
                token,
                proof,
                facts,
                was,
            }) => match self.check_join(from, source, &token, &proof).await {
                Ok(()) => {
                    let old = self.earlier_identity(from, &token, &proof, &was);
                    self.admit(from, token, facts, old).await
                }
                Err(refusal) => refusal,
            },
            Ok(JoinRequest::Members) => self.answer_members(from),
            Err(error) => refused(
                "unreadable",
                &format!("the request cannot be read: {error}"),
            ),
        };
        codec::encode(&reply).into()
    }

    /// Whether the stranger knows the token's secret. Its number of bad tries is bounded, and its state not yet touched.
    async fn check_join(
        &self,
        from: &NodeId,
        source: &str,
        token: &TokenId,
        proof: &JoinProof,
    ) -> Result<(), JoinReply> {
        if !self.is_replica() {
            return Err(refused(
                "not-a-member",
                "ask another member: this node does not hold the cluster's state",
            ));
        }
        let from_error = |error: ServiceError| refused(&error.code, &error.message);
        refuse_wrong_clock().map_err(from_error)?;
        // A joiner tries again and again while there is no leader, with a token of which nobody knows yet whether it is good.
        self.refuse_locked_out(Entrance::Join, source, &[0; 32])
            .map_err(from_error)?;
        let patience = self.inner.config.write_patience;
        if let Err(error) = self.inner.consensus.read_index(patience).await {
            let message = self.no_leader(&error.to_string()).message;
            return Err(refused("no-leader", &message));
        }
        let state = self.inner.consensus.state();
        let Some(verifier) = state.join_token(token).map(|known| known.verifier) else {
            self.note_bad_token(Entrance::Join, source);
            return Err(refused(
                "unknown-token",
                "this token is unknown: it was revoked, has expired, or belongs to another cluster; create one with `muster token new`",
            ));
        };
        if !proof.verify(&verifier, from, self.node_id()) {
            tracing::warn!(peer_id = %from, %token, "wrong join proof");
            self.note_bad_token(Entrance::Join, source);
            return Err(refused(
                "bad-proof",
                "the token's secret is wrong: copy the whole token again",
            ));
        }
        Ok(())
    }

    /// The newest earlier identity of a machine that is still a member and whose key the machine holds.
    fn earlier_identity(
        &self,
        from: &NodeId,
        token: &TokenId,
        proof: &JoinProof,
        was: &[(NodeId, Vec<u8>)],
    ) -> Option<NodeId> {
        let state = self.inner.consensus.state();
        let holds_key = |(old, signature): &&(NodeId, Vec<u8>)| {
            old != from
                && state.node(old).is_some()
                && network::verify(old, &rejoin_bytes(token, proof, old, from), signature)
        };
        let mut known = was.iter().take(MAX_EARLIER_IDENTITIES);
        known.find(holds_key).map(|(old, _)| old.clone())
    }

    /// A rented machine knows its address inside its cloud; others dial it where this node sees it.
    fn seen_from_here(&self, token: &TokenId, facts: NodeFacts, source: &str) -> NodeFacts {
        let state = self.inner.consensus.state();
        let is_rented = state.instances().any(|one| one.token == *token);
        let Some(seen) = source.parse::<Ipv4Addr>().ok().filter(|_| is_rented) else {
            return facts; // Or it is seen through something that has no address.
        };
        seen_at(facts, seen)
    }

    async fn admit(
        &self,
        from: &NodeId,
        token: TokenId,
        facts: NodeFacts,
        old: Option<NodeId>,
    ) -> JoinReply {
        let admit = AdmitNode {
            token,
            node: from.clone(),
            facts,
        };
        let command = match old {
            Some(old) => Command::ReplaceNode(Box::new(ReplaceNode { admit, old })),
            None => Command::AdmitNode(admit),
        };
        match self.propose_admission(command).await {
            Ok(()) => match self.signed_members() {
                Some(members) => {
                    self.wait_until_in_force(&members).await;
                    JoinReply::Admitted { members }
                }
                None => refused(
                    "no-cluster-key",
                    "this node cannot sign the member list: join through another member",
                ),
            },
            Err(error) => refused(&error.code, &error.message),
        }
    }

    /// Gives the network its members.
    pub async fn put_members_in_force(&self, list: &MemberList) {
        let table = list.members.iter().map(|member| {
            let facts = &member.facts;
            let (control, bulk) = (&facts.control_addresses, &facts.bulk_addresses);
            (member.node.clone(), control.clone(), bulk.clone())
        });
        let network = self.network();
        network.set_members(list.version, table.collect()).await;
        self.inner
            .cluster
            .members_in_force
            .send_replace(list.version);
    }

    /// Who was admitted calls at once, and is to be taken for a member then.
    async fn wait_until_in_force(&self, members: &SignedMemberList) {
        let list = codec::decode::<MemberList>(&members.list, codec::MAX_MESSAGE_BYTES);
        let Ok(list) = list else {
            return; // It was made here, or checked before it was kept.
        };
        let mut in_force = self.inner.cluster.members_in_force.subscribe();
        let reached = in_force.wait_for(|version| *version >= list.version);
        if tokio::time::timeout(IN_FORCE_PATIENCE, reached)
            .await
            .is_err()
        {
            tracing::warn!(version = list.version, "member list not in force yet");
        }
    }

    /// Admission goes through the leader; the member that checked the proof vouches for it.
    async fn propose_admission(&self, command: Command) -> Result<(), ServiceError> {
        self.propose_as_node(command).await.map(drop)
    }

    fn answer_members(&self, from: &NodeId) -> JoinReply {
        let state = self.inner.consensus.state();
        if let (Some(message), Some(members)) = (farewell(&state, from), self.signed_members()) {
            return JoinReply::Removed { members, message };
        }
        let known = self.member_facts().contains_key(from);
        match self.signed_members().filter(|_| known) {
            Some(members) => JoinReply::Admitted { members },
            None => refused("not-a-member", "this peer is not in the member list"),
        }
    }

    /// Tells members that were taken out that they were, while they can still be reached.
    pub async fn bid_farewell(&self, gone: &[NodeId]) {
        let state = self.inner.consensus.state();
        let Some(members) = self.signed_members() else {
            return; // Another replica has the key.
        };
        let tell = gone.iter().filter_map(|node| {
            let message = PeerMessage::Removed {
                members: members.clone(),
                message: farewell(&state, node)?,
            };
            Some(async move {
                if let Err(error) = self.ask(node, &message, FAREWELL_DEADLINE).await {
                    tracing::debug!(node_id = %node, %error, "removed node not told: it will ask");
                }
            })
        });
        futures::future::join_all(tell).await;
    }

    /// A member says that this node was taken out: true only if the cluster's signature is under a list without it that
    /// is not older than its own. It may have that very list already: from the answer to a lease, or to its admission.
    pub(crate) fn take_removal(&self, signed: SignedMemberList, message: String) {
        let known = self.opened_members();
        let state = self.inner.consensus.state();
        let Some(pinned) = known.as_ref().map(|list| list.cluster).or(state.cluster()) else {
            return;
        };
        let position = |list: &MemberList| (list.incarnation, list.version);
        match network::open_member_list(&signed, pinned) {
            Ok(list)
                if known.is_none_or(|known| position(&list) >= position(&known))
                    && !list
                        .members
                        .iter()
                        .any(|member| member.node == *self.node_id()) =>
            {
                self.take_members(signed);
                self.note_removed(message);
            }
            Ok(_) => tracing::warn!("a removal that its list does not prove"),
            Err(error) => tracing::warn!(%error, "a removal without the cluster's signature"),
        }
    }
}

/// By whom and why a node was taken out; none: it was not.
fn farewell(state: &ClusterState, node: &NodeId) -> Option<String> {
    let was = state.departure(node)?;
    let by = with_names(state, &was.by);
    let mut message = format!("{} was removed from the cluster by {by}", was.name);
    if !was.reason.is_empty() {
        message = format!("{message}: {}", was.reason);
    }
    Some(message)
}

fn seen_at(facts: NodeFacts, seen: Ipv4Addr) -> NodeFacts {
    NodeFacts {
        control_addresses: also_at(facts.control_addresses, seen),
        bulk_addresses: also_at(facts.bulk_addresses, seen),
        ..facts
    }
}

/// A node's own facts, plus the public address at which it was seen when it joined. A cloud translates that address, so it
/// is on none of the node's interfaces.
#[must_use]
pub fn with_observed_address(own: &NodeFacts, listed: &NodeFacts) -> NodeFacts {
    let last = listed
        .control_addresses
        .last()
        .and_then(|address| address.split('/').nth(2));
    let observed = last
        .and_then(|ip| ip.parse().ok())
        .map(|ip| seen_at(own.clone(), ip)); // Only IPv4 is observed.
    let is_listed = |facts: &NodeFacts| {
        facts.control_addresses == listed.control_addresses
            && facts.bulk_addresses == listed.bulk_addresses
    };
    observed.filter(is_listed).unwrap_or_else(|| own.clone())
}

/// The addresses, and the same ports at `seen`.
fn also_at(mut addresses: Vec<String>, seen: Ipv4Addr) -> Vec<String> {
    let moved = addresses.iter().filter_map(|address| {
        let mut parts = address.splitn(4, '/').skip(1);
        let (own, _ip, rest) = (parts.next()?, parts.next()?, parts.next()?);
        (own == "ip4").then(|| format!("/ip4/{seen}/{rest}"))
    });
    let moved: Vec<_> = moved
        .filter(|address| !addresses.contains(address))
        .collect();
    addresses.extend(moved);
    addresses
}

fn refused(code: &str, message: &str) -> JoinReply {
    JoinReply::Refused {
        code: code.to_owned(),
        message: message.to_owned(),
    }
}
