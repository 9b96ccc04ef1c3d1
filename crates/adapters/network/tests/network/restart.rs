//! A member's process that ends before it has identified itself on a connection.

use std::time::Duration;

use libp2p::core::Endpoint;
use libp2p::core::transport::{DialOpts, PortUse};
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::{Transport as _, noise, tcp, yamux};
use tokio::time::{sleep, timeout};

use super::{Node, PATIENCE, Seen, node, without_peer};

/// Shorter than the 10 s after which libp2p gives up on a stream, and the 12 s after which pings are missed.
const BEFORE_OTHER_TIMEOUTS: Duration = Duration::from_secs(8);

/// Waits until the node has this many connections with its only member, whose address it was not given.
async fn has_connections(node: &Node, count: usize) {
    while node.handle.peers()[0].addresses.len() != count {
        sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_connection_that_never_identified_is_closed_when_a_later_one_does() {
    let (mut a, b) = (node().await, node().await);
    let nowhere = vec![(b.id().clone(), Vec::new(), Vec::new())];
    a.handle.set_members(1, nowhere).await;

    // The previous process of b completes the handshake, and then neither reads nor closes.
    let key = std::fs::read(b.directory.path().join("node.key")).unwrap();
    let key = Keypair::from_protobuf_encoding(&key).unwrap();
    let mut transport = tcp::tokio::Transport::new(tcp::Config::new())
        .upgrade(Version::V1)
        .authenticate(noise::Config::new(&key).unwrap())
        .multiplex(yamux::Config::default());
    let options = DialOpts {
        role: Endpoint::Dialer,
        port_use: PortUse::New,
    };
    let address = without_peer(&a.member.1)[0].parse().unwrap();
    let _silent = transport.dial(address, options).unwrap().await.unwrap();
    timeout(PATIENCE, has_connections(&a, 1)).await.unwrap();

    b.handle.set_members(1, vec![a.member.clone()]).await;
    a.sees(&Seen::Up(b.id().clone())).await;
    let closed = timeout(BEFORE_OTHER_TIMEOUTS, has_connections(&a, 1)).await;
    closed.expect("the silent connection is closed");
    a.raft(&b, "vote").await.expect("the live one remains");
}
