//! Control-plane requests of other nodes.

use agent::leases::LONG_LEASE;
use bytes::Bytes;
use state_machine::{Command, Outcome};
use types::{AttemptToken, Author, NodeId, codec};

use crate::error::{ErrorKind, ServiceError};
use crate::handle::Handle;
use crate::rpc::peer_message::{PeerMessage, PeerReply};

/// Largest control-plane message: a spec of 64 KiB with room for its wrapping.
const MAX_PEER_MESSAGE_BYTES: usize = 1 << 20;

impl Handle {
    /// Answers a peer's control-plane request; `from` is the connection's peer.
    pub async fn answer_peer(&self, from: &NodeId, request: &Bytes) -> Bytes {
        let reply = match codec::decode(request, MAX_PEER_MESSAGE_BYTES) {
            Ok(message) => self.answer_message(from, message).await,
            Err(error) => {
                tracing::warn!(node_id = %from, %error, "unreadable request of a peer");
                PeerReply::Call(Err(ServiceError::new(
                    ErrorKind::Invalid,
                    "unreadable",
                    error.to_string(),
                )))
            }
        };
        codec::encode(&reply).into()
    }

    #[expect(clippy::too_many_lines, reason = "one arm per message")]
    async fn answer_message(&self, from: &NodeId, message: PeerMessage) -> PeerReply {
        self.hear(from);
        match message {
            PeerMessage::Call(vouched) => PeerReply::Call(self.answer_call(from, vouched).await),
            PeerMessage::Propose(command) => {
                PeerReply::Propose(self.answer_propose(from, *command).await)
            }
            PeerMessage::Lease {
                tokens,
                members_version,
            } => PeerReply::Lease(self.answer_lease(from, &tokens, members_version).await),
            PeerMessage::Wanted(wanted) if wanted.incarnation < self.newest_incarnation() => {
                tracing::warn!(node_id = %from, incarnation = wanted.incarnation.0, "message from an older incarnation dropped");
                PeerReply::Done
            }
            PeerMessage::RelayLease {
                tokens,
                members_version,
            } => PeerReply::Lease(self.relay_lease(from, tokens, members_version).await),
            PeerMessage::LeaseFor {
                node,
                tokens,
                members_version,
            } => PeerReply::Lease(self.answer_lease(&node, &tokens, members_version).await),
            PeerMessage::Wanted(_) if !self.could_lead(from) => {
                tracing::warn!(node_id = %from, "desired state from a node that cannot lead dropped");
                PeerReply::Done
            }
            PeerMessage::Wanted(wanted) => {
                self.set_leader_hint(Some(from.clone()));
                self.take_wanted(wanted, false);
                PeerReply::Done
            }
            PeerMessage::Members(list) => {
                self.take_members(list);
                PeerReply::Done
            }
            PeerMessage::ClusterKey(bytes) => {
                self.take_cluster_key(&bytes);
                PeerReply::Done
            }
            PeerMessage::Ping { in_doubt } => {
                self.answer_ping(in_doubt);
                PeerReply::Done
            }
            PeerMessage::Removed { members, message } => {
                self.take_removal(members, message);
                PeerReply::Done
            }
            PeerMessage::Released { at, replicas } => {
                self.take_released(at, replicas);
                PeerReply::Done
            }
            PeerMessage::Dial { node, to } => {
                PeerReply::Reached(self.answer_dial(&node, &to).await)
            }
            PeerMessage::DialBulk(_) => {
                PeerReply::Reached(self.inner.network.connect_bulk(from).await.is_ok())
            }
            PeerMessage::Reach { node, within } => {
                PeerReply::Reached(self.answer_reach(&node, within).await)
            }
            PeerMessage::Machine => {
                PeerReply::Machine(Box::new(self.inner.telemetry.machine().as_ref().clone()))
            }
            PeerMessage::DataLevel(marker) => PeerReply::DataLevel(marker, codec::DATA_LEVEL),
            PeerMessage::Checks => self.answer_checks().await,
            PeerMessage::Contacts(nodes) => PeerReply::Contacts(self.reached_of(&nodes).await),
            PeerMessage::ContactsAre { nodes, cut_off } => {
                self.take_contacts(&nodes, &cut_off);
                PeerReply::Done
            }
            PeerMessage::Packages(project) => {
                PeerReply::Packages(self.answer_packages(&project).await)
            }
            PeerMessage::Provider { provider, question } => {
                PeerReply::Provider(self.answer_provider(from, &provider, &question).await)
            }
            PeerMessage::Secrets(token) => {
                PeerReply::Secrets(self.answer_secrets(from, token).await)
            }
            PeerMessage::AttestLedger { length, hash } => {
                PeerReply::Attested(self.attest_ledger(length, hash).await)
            }
        }
    }

    /// A node may only speak for itself.
    async fn answer_propose(
        &self,
        from: &NodeId,
        command: Command,
    ) -> Result<Outcome, ServiceError> {
        if !self.is_leader() {
            return Err(self.not_leader());
        }
        let own = match &command {
            Command::ReportAttempt(report) => report.node == *from,
            Command::UpdateNode(update) => update.node == *from,
            // Its machine is taken back, or sleeps.
            Command::DrainNode(drain) => drain.node == *from,
            Command::UndrainNode(undrain) => undrain.node == *from && self.drained_itself(from),
            // What happened at its own door: written down under its name.
            Command::NoteRefusals(_) | Command::NoteTokenUses(_) => true,
            // The voter that the stranger spoke to has checked the proof.
            Command::AdmitNode(_) | Command::ReplaceNode(_) => {
                self.inner.consensus.voters().contains(from)
            }
            Command::SealSegment(seal) => {
                self.rank_on(&seal.token, from) == Some(seal.segment.rank)
            }
            Command::RecordCheckpoint(kept) => {
                kept.node == *from && self.rank_on(&kept.token, from) == Some(0)
            }
            Command::KeepArtifacts(kept) => {
                kept.node == *from && self.rank_on(&kept.token, from).is_some()
            }
            // Before it restarts.
            Command::ExtendLease(extend) => {
                extend.lease_ms <= LONG_LEASE && self.rank_on(&extend.token, from).is_some()
            }
            _ => false,
        };
        if !own {
            tracing::warn!(node_id = %from, ?command, "node proposed what is not its own");
            let message = "a node proposes only its own reports and facts";
            return Err(ServiceError::new(
                ErrorKind::Forbidden,
                "not-yours",
                message,
            ));
        }
        self.propose(&Author::node(from.clone()), None, command)
            .await
            .map(|(_, outcome)| outcome)
    }

    /// The rank of a current attempt that a node runs.
    fn rank_on(&self, token: &AttemptToken, node: &NodeId) -> Option<u32> {
        let state = self.inner.consensus.state();
        let experiment = state.experiment(token.experiment)?;
        let current = experiment.current_attempt();
        current
            .filter(|attempt| attempt.token == *token)?
            .rank_on(node)
    }
}
