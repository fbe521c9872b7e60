//! A peer under test, with helpers that wait for its events.

use futures::future::join_all;
use pocketmesh_network::{Config, DhtRole, Event, Events, Handle, Multiaddr, PeerInfo, start};
use pocketmesh_types::PeerId;
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

/// Far longer than anything takes. Only a hang reaches it.
pub const HANG_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause between two looks at something that no event reports.
pub const POLL: Duration = Duration::from_millis(250);

pub struct Node {
    pub handle: Handle,
    pub events: Events,
    pub connected: BTreeSet<PeerId>,
}

/// A peer of network `test` that listens on a free loopback port. `seed` determines its identity.
pub fn config(seed: u8) -> Config {
    let mut config = Config::new([seed; 32], "test");
    config.listen = vec![parsed("/ip4/127.0.0.1/tcp/0")];
    config.streams = vec!["blobs"];
    config
}

/// A peer that is in no routing table, so it has only the connections that a test makes.
pub fn quiet(seed: u8) -> Config {
    let mut config = config(seed);
    config.dht = DhtRole::Client;
    config.limits.outbound_target = 0;
    config
}

pub fn parsed(address: &str) -> Multiaddr {
    address.parse().expect("an address")
}

pub fn libp2p_id(peer: PeerId) -> libp2p::PeerId {
    libp2p::PeerId::from_bytes(&peer.to_multihash()).expect("a peer id")
}

/// Waits for `what`, and fails the test if that hangs.
pub async fn in_time<T>(what: &str, waiting: impl Future<Output = T>) -> T {
    let ended = timeout(HANG_TIMEOUT, waiting).await;
    ended.unwrap_or_else(|_| panic!("expected before the timeout: {what}"))
}

impl Node {
    pub async fn start(config: Config) -> Self {
        let (handle, events) = start(config).await.expect("it starts");
        Self {
            handle,
            events,
            connected: BTreeSet::new(),
        }
    }

    /// Starts a peer with one bootstrap address.
    pub async fn join(mut config: Config, bootstrap: Multiaddr) -> Self {
        config.bootstrap = vec![bootstrap];
        Self::start(config).await
    }

    pub fn id(&self) -> PeerId {
        self.handle.peer_id()
    }

    /// Its first listen address, with its peer id.
    pub fn address(&self) -> Multiaddr {
        self.handle.listen_addrs()[0].clone()
    }

    /// The same address without the peer id.
    pub fn bare_address(&self) -> Multiaddr {
        let mut address = self.address();
        address.pop();
        address
    }

    pub async fn dial(&self, other: &Self) {
        assert_eq!(self.handle.dial(other.address()).await, Ok(other.id()));
    }

    pub fn send(&self, to: PeerId, bytes: Vec<u8>) {
        self.handle.send(to, bytes).expect("queued");
    }

    /// What it knows of a connected peer.
    pub async fn info(&self, peer: PeerId) -> PeerInfo {
        let mut infos = self.handle.peers().await.expect("it runs").into_iter();
        infos.find(|info| info.peer == peer).expect("connected")
    }

    pub async fn next(&mut self) -> Event {
        let event = in_time("an event", self.events.recv()).await;
        let event = event.expect("it runs");
        match &event {
            Event::Connected { peer, .. } => {
                assert!(self.connected.insert(*peer), "connected twice")
            }
            Event::Disconnected { peer } => {
                assert!(self.connected.remove(peer), "disconnected before connected")
            }
            Event::Message { from, .. } => {
                assert!(
                    self.connected.contains(from),
                    "a message of an unconnected peer"
                )
            }
            _ => {}
        }
        event
    }

    /// Takes events until `wanted` returns a value.
    pub async fn until<T>(&mut self, mut wanted: impl FnMut(Event) -> Option<T>) -> T {
        loop {
            if let Some(found) = wanted(self.next().await) {
                return found;
            }
        }
    }

    pub async fn until_connected(&mut self, peer: PeerId) {
        while !self.connected.contains(&peer) {
            self.next().await;
        }
    }

    pub async fn until_disconnected(&mut self, peer: PeerId) {
        while self.connected.contains(&peer) {
            self.next().await;
        }
    }

    /// Takes events until `peers` peers are connected.
    pub async fn until_connected_to(&mut self, peers: usize) {
        while self.connected.len() < peers {
            self.next().await;
        }
    }

    /// Takes events until the network has shut down.
    pub async fn until_stopped(&mut self) {
        while in_time("the end", self.events.recv()).await.is_some() {}
    }

    pub async fn message(&mut self) -> (PeerId, Vec<u8>) {
        self.until(|event| match event {
            Event::Message { from, bytes } => Some((from, bytes)),
            _ => None,
        })
        .await
    }
}

/// Peers that start together and know only the address of the first.
pub async fn mesh(peers: u8) -> Vec<Node> {
    let first = Node::start(config(1)).await;
    let address = first.bare_address();
    let others = join_all((2..=peers).map(|seed| Node::join(config(seed), address.clone()))).await;
    std::iter::once(first).chain(others).collect()
}

/// Two connected peers.
pub async fn pair(a: Config, b: Config) -> (Node, Node) {
    let mut a = Node::start(a).await;
    let mut b = Node::start(b).await;
    b.dial(&a).await;
    a.until_connected(b.id()).await;
    b.until_connected(a.id()).await;
    (a, b)
}
