//! Whom a node is linked with and how it reaches the others: with replicas always, with workers for a call.

use std::time::Duration;

use bytes::Bytes;
use network::CallError;
use tokio::time::Instant;
use types::{NodeId, codec};

use crate::handle::Handle;
use crate::rpc::peer_message::{PeerMessage, PeerReply};

/// A dial that takes longer may be to a node that nobody can dial: then it is told to dial. Far longer than a dial within
/// a building takes, and no longer than a person notices.
const DIAL_BACK_AFTER: Duration = Duration::from_millis(300);
/// Time for that word and the dial.
const DIAL_BACK: Duration = Duration::from_secs(5);

impl Handle {
    /// Whether there is a link to a member at this moment.
    pub(crate) fn is_connected(&self, node: &NodeId) -> bool {
        self.inner.network.is_connected(node)
    }

    /// Asks a member. One that does not answer a dial of this node may be behind a router that lets nobody in: a replica,
    /// which it keeps a link with, tells it to dial this node.
    pub(crate) async fn rpc(
        &self,
        to: &NodeId,
        request: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        let network = &self.inner.network;
        if self.is_replica() || self.is_connected(to) {
            return network.rpc(to, request, deadline).await;
        }
        let end = Instant::now() + deadline;
        let mut first = std::pin::pin!(network.rpc(to, request.clone(), deadline));
        let mut back = std::pin::pin!(self.ask_to_be_dialled(to));
        let (failed, dialled) = tokio::select! {
            answer = &mut first => match answer {
                Err(failed @ CallError::Unreachable { .. }) => {
                    // An error means that the caller's time is over.
                    (failed, tokio::time::timeout_at(end, back).await.unwrap_or(false))
                }
                answer => return answer,
            },
            dialled = &mut back => match first.await {
                Err(failed @ CallError::Unreachable { .. }) => (failed, dialled),
                answer => return answer,
            },
        };
        if !dialled {
            return Err(failed);
        }
        let left = end.saturating_duration_since(Instant::now());
        network.rpc(to, request, left).await
    }

    /// Connects on the bulk plane. A member behind NAT, such as an office seen from a rented machine, is asked over the control
    /// plane to dial this node. The caller bounds the wait.
    pub(crate) async fn connect_bulk(&self, to: &NodeId) -> Result<(), CallError> {
        // Boxed, because every future that fetches a blob would otherwise contain it.
        Box::pin(self.dial_or_be_dialled(to)).await
    }

    async fn dial_or_be_dialled(&self, to: &NodeId) -> Result<(), CallError> {
        let network = &self.inner.network;
        // A replica is connected to every member that is up.
        if self.data_level() < 8 || (self.is_replica() && !self.is_connected(to)) {
            return network.connect_bulk(to).await;
        }
        let mut direct = std::pin::pin!(network.connect_bulk(to));
        let failed = match tokio::time::timeout(DIAL_BACK_AFTER, &mut direct).await {
            Ok(Err(failed @ CallError::Unreachable { .. })) => Some(failed),
            Ok(done) => return done,
            Err(_slow) => None,
        };
        let ask = Bytes::from(codec::encode(&PeerMessage::DialBulk(codec::Requires)));
        let asked = self.rpc(to, ask, DIAL_BACK);
        let outcome = match failed {
            Some(failed) => asked.await.map_err(|_also_unreachable| failed),
            None => tokio::select! {
                done = &mut direct => return done,
                answer = asked => match answer {
                    Ok(answer) => Ok(answer),
                    Err(_no_control_link) => return direct.await,
                },
            },
        };
        outcome?;
        if network.connect_bulk(to).await.is_ok() {
            return Ok(());
        }
        // The other side may see the connection a moment before this one does.
        tokio::time::sleep(DIAL_BACK_AFTER).await;
        network.connect_bulk(to).await
    }

    /// Whether a member dialled this node, told by a replica after a pause.
    async fn ask_to_be_dialled(&self, node: &NodeId) -> bool {
        tokio::time::sleep(DIAL_BACK_AFTER).await;
        let Some(list) = self.opened_members() else {
            return false;
        };
        let replicas = self.known_replicas(&list);
        let through = replicas
            .iter()
            .find(|replica| *replica != node && self.is_connected(replica));
        let Some(through) = through else { return false };
        let dial = PeerMessage::Dial {
            node: node.clone(),
            to: self.node_id().clone(),
        };
        self.tell_to_dial(through, &dial).await
    }

    /// Dials for another member, or passes it on to whom it is for.
    pub(crate) async fn answer_dial(&self, node: &NodeId, to: &NodeId) -> bool {
        let message = if node == self.node_id() {
            let in_doubt = false;
            return self.tell_to_dial(to, &PeerMessage::Ping { in_doubt }).await;
        } else if self.is_connected(node) {
            PeerMessage::Dial {
                node: node.clone(),
                to: to.clone(),
            }
        } else {
            return false;
        };
        self.tell_to_dial(node, &message).await
    }

    async fn tell_to_dial(&self, node: &NodeId, message: &PeerMessage) -> bool {
        let bytes = Bytes::from(codec::encode(message));
        match self.inner.network.rpc(node, bytes, DIAL_BACK).await {
            Ok(answer) => matches!(
                codec::decode(&answer, codec::MAX_MESSAGE_BYTES),
                Ok(PeerReply::Reached(true) | PeerReply::Done)
            ),
            Err(error) => {
                tracing::debug!(node_id = %node, %error, "no dial back");
                false
            }
        }
    }
}
