//! Which machines reach each other directly: found out by the leader when somebody waits for several of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::join_all;
use membership::{Contacts, Health};
use scheduler::{could_ever_fit, offers};
use tokio::net::TcpStream;
use tokio::time::timeout;
use types::{DurationMs, NodeId};

use crate::cluster::hosts::{choose_host, host_of};
use crate::handle::{Handle, view_now};
use crate::rpc::peer_message::{PeerMessage, PeerReply};

/// Most machines that are asked for one kind of gang: each tries all the others. Gangs of a larger cluster go onto these.
const MAX_ASKED: usize = 512;
/// Kinds of gangs for which machines are asked at once; mostly they are the same ones.
const MAX_KINDS: usize = 16;
/// Longest try to reach one: a firewall that drops what it does not like gives no answer.
const TRY: Duration = Duration::from_secs(2);
/// Tries at once on one machine.
const TRIES_AT_ONCE: usize = 256;
/// Time for the answer of one: all tries after each other in their groups, and the way.
const PATIENCE: Duration = Duration::from_secs(10);
/// Routes and firewalls change: then they are asked again.
const GOOD_FOR: DurationMs = DurationMs::from_secs(10 * 60);
/// The same for what was said once only.
const GOOD_FOR_A_WHILE: DurationMs = DurationMs::from_secs(15);

/// Machines by their places in a list, of which one does not reach the other.
type Pairs = Vec<(u32, u32)>;

impl Handle {
    /// On the leader: has the machines that a gang could run on try to reach each other, if that is not known. Until it is
    /// known gangs wait; the scheduler is woken then.
    ///
    /// Returns whether any multi-node experiment needs them. Finding that out reads the whole queue.
    pub fn find_contacts(&self) -> bool {
        let nodes = self.candidates_of_gangs();
        let is_needed = !nodes.is_empty();
        let are_known = || !self.lock_view().contacts.are_due(&nodes, view_now());
        if nodes.is_empty() || are_known() {
            return is_needed;
        }
        let Ok(only) = Arc::clone(&self.inner.cluster.finding_contacts).try_lock_owned() else {
            return true; // They are being asked.
        };
        let handle = self.clone();
        tokio::spawn(async move {
            let cut_off = handle.ask_for_contacts(&nodes).await;
            handle.take_contacts(&nodes, &cut_off);
            handle.notify_view_changed();
            drop(only);
            handle.tell_contacts(nodes, cut_off).await;
        });
        true
    }

    /// Machines that are there, and large enough for a rank of some gang.
    fn candidates_of_gangs(&self) -> Vec<NodeId> {
        let state = self.inner.consensus.state();
        let waiting = state.waiting().map(|one| &one.spec.resources);
        // Those that run may have to go on elsewhere.
        let running = state.active().map(|(one, _)| &one.spec.resources);
        let all = waiting.chain(running);
        let requests: BTreeSet<_> = all.filter(|request| request.nodes > 1).collect();
        if requests.is_empty() {
            return Vec::new();
        }
        let offers = offers(&state, &self.view(), view_now());
        let live = offers.iter().filter(|offer| offer.health == Health::Live);
        let live: Vec<_> = live.collect();
        let nodes = requests.into_iter().take(MAX_KINDS).flat_map(|request| {
            let large = live.iter().filter(|offer| could_ever_fit(offer, request));
            large.map(|offer| &offer.node).take(MAX_ASKED)
        });
        let nodes: BTreeSet<_> = nodes.collect();
        nodes.into_iter().cloned().collect()
    }

    async fn ask_for_contacts(&self, nodes: &[NodeId]) -> Pairs {
        let asked = nodes.iter().map(async |node| {
            if node == self.node_id() {
                return self.reached_of(nodes).await;
            }
            let message = PeerMessage::Contacts(nodes.to_vec());
            match self.ask(node, &message, PATIENCE).await {
                Ok(PeerReply::Contacts(reached)) => reached,
                Ok(_) | Err(_) => Vec::new(), // Of another version, or not there: nobody's company for a while.
            }
        });
        let told = join_all(asked).await.into_iter();
        let reached: Vec<BTreeSet<NodeId>> = told.map(BTreeSet::from_iter).collect();
        let places = || (0_u32..).zip(nodes).zip(&reached);
        let mut cut_off = Vec::new();
        for ((one, node), reaches) in places() {
            let before = places().take_while(|((other, _), _)| *other < one);
            let apart = before
                .filter(|((_, other), back)| !reaches.contains(*other) || !back.contains(node));
            cut_off.extend(apart.map(|((other, _), _)| (one, other)));
        }
        cut_off
    }

    /// Takes in what was found out, here or by the leader. That some are cut off is asked again soon, until it is said twice:
    /// a node that just joined is not known everywhere yet, and one that starts anew listens in a moment.
    pub(crate) fn take_contacts(&self, nodes: &[NodeId], cut_off: &[(u32, u32)]) {
        if !cut_off.is_empty() {
            tracing::info!(pairs = cut_off.len(), "nodes without a direct connection");
        }
        let pairs = cut_off
            .iter()
            .map(|(one, other)| (*one as usize, *other as usize));
        let known = &mut self.lock_view().contacts;
        let found = Contacts::of(nodes, pairs).after(known);
        let good_for = match found.are_doubtful() {
            true => GOOD_FOR_A_WHILE,
            false => GOOD_FOR,
        };
        *known = found.good_until(view_now() + good_for);
    }

    /// Tells the other replicas, which explain why somebody waits, and lead next.
    async fn tell_contacts(&self, nodes: Vec<NodeId>, cut_off: Pairs) {
        let consensus = &self.inner.consensus;
        let replicas = consensus.voters().into_iter().chain(consensus.learners());
        let others = replicas.filter(|node| node != self.node_id());
        let message = PeerMessage::ContactsAre { nodes, cut_off };
        let told = others.map(async |node| {
            if let Err(error) = self.ask(&node, &message, PATIENCE).await {
                tracing::debug!(node_id = %node, %error, "not told who reaches whom");
            }
        });
        join_all(told).await;
    }

    /// Which of these members this machine has a direct way to.
    pub(crate) async fn reached_of(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let facts = self.member_facts();
        let addresses: BTreeMap<&NodeId, &[String]> = facts
            .iter()
            .map(|(node, facts)| (node, &facts.control_addresses[..]))
            .collect();
        let hosts = |addresses: &[String]| -> Vec<String> {
            addresses.iter().filter_map(|text| host_of(text)).collect()
        };
        let mine = addresses.get(self.node_id()).map(|own| hosts(own));
        let mine = mine.unwrap_or_default();
        let others = nodes.iter().filter(|node| *node != self.node_id());
        let tries = others.filter_map(|node| {
            let theirs = addresses.get(node)?;
            let host = choose_host(&hosts(theirs), &mine)?;
            let port = port_at(theirs, &host)?;
            Some(async move {
                let reached = timeout(TRY, TcpStream::connect((host.as_str(), port))).await;
                matches!(reached, Ok(Ok(_closed_at_once))).then(|| node.clone())
            })
        });
        let tries: Vec<_> = tries.collect();
        let reached = futures::stream::iter(tries).buffer_unordered(TRIES_AT_ONCE);
        reached.filter_map(std::future::ready).collect().await
    }
}

/// The TCP port of the address with this host.
fn port_at(addresses: &[String], host: &str) -> Option<u16> {
    addresses.iter().find_map(|address| {
        let parts: Vec<&str> = address.split('/').collect();
        match parts[..] {
            ["", _kind, at, "tcp", port, ..] if at == host => port.parse().ok(), // what is no port is none
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_is_that_of_tcp_at_the_same_host() {
        let addresses = [
            "/ip4/10.0.0.5/udp/7001/quic-v1",
            "/ip4/10.0.0.6/tcp/7002",
            "/ip4/10.0.0.5/tcp/7003/p2p/x",
        ]
        .map(str::to_owned);
        assert_eq!(port_at(&addresses, "10.0.0.5"), Some(7003));
        assert_eq!(port_at(&addresses, "10.0.0.7"), None);
    }
}
