//! Finds and dials the peers of one service, and lets them find this one.

use crate::{
    admission::{Admitted, Denied, Gate},
    search::{record_key, search},
};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use pocketmesh_network::{Event, Handle, Stream, Window};
use pocketmesh_types::{BlobId, Hash, Nat, PeerId, rental::HOUR};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    time::Duration,
};
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout, timeout_at},
};

/// Time for a peer to be found and dialled. A later connection brings a visit by itself.
const DIAL: Window = Window::new(Duration::from_secs(3), 4);
/// The same while a connection over the internet is being set up. The peer's line may be slow too.
const CONNECT: Window = Window::new(Duration::from_secs(20), 16);
/// The first search misses a peer that has only just started. Later ones are further apart.
const REDIAL_FIRST: Duration = Duration::from_secs(1);
const REDIAL_LAST: Duration = Duration::from_secs(10);
/// Time for a lookup, a circuit, and a punched hole.
const SEARCH: Window = Window::new(Duration::from_secs(5), 24);
/// The buffer of a stream from this peer to itself.
pub const LOOPBACK_BYTES: usize = 256 << 10;

/// The peers of one service. It finds, dials and admits no peer that the owner has denied.
pub struct Directory {
    protocol: &'static str,
    network: Handle,
    gate: Gate,
    /// The connected peers that know the service.
    connected: watch::Sender<BTreeSet<PeerId>>,
    dials: Mutex<BTreeMap<PeerId, Dial>>,
    announced: Mutex<BTreeSet<BlobId>>,
}

/// The attempts to reach a peer. Only the first is waited for, so a dead peer delays nothing.
struct Dial {
    first: Instant,
    next: Instant,
}

/// Peers announce themselves under the key of each locker or site, and under their own.
fn topic(key: &[u8; 32]) -> BlobId {
    BlobId(Hash::of_parts("pocketmesh keeper 1", &[key]))
}

impl Directory {
    pub fn new(protocol: &'static str, network: Handle, gate: Gate) -> Self {
        Self {
            protocol,
            network,
            gate,
            connected: watch::Sender::default(),
            dials: Mutex::default(),
            announced: Mutex::default(),
        }
    }

    pub fn on_network(&self, event: &Event) {
        match event {
            Event::Connected {
                peer, protocols, ..
            } if protocols.contains(&self.protocol) => {
                self.dials.lock().remove(peer);
                self.connected.send_if_modified(|peers| peers.insert(*peer));
            }
            Event::Disconnected { peer } => {
                self.connected.send_if_modified(|peers| peers.remove(peer));
            }
            _ => {}
        }
    }

    pub fn is_connected(&self, peer: PeerId) -> bool {
        self.connected.borrow().contains(&peer) && !self.is_denied(peer)
    }

    /// Announces this peer under `key`, and under its own.
    pub async fn announce(&self, key: &[u8; 32]) {
        for topic in [&self.network.peer_id().0, key].map(topic) {
            if self.announced.lock().insert(topic) {
                let _ = self.network.provide(record_key(topic)).await;
            }
        }
    }

    pub async fn withdraw(&self, key: &[u8; 32]) {
        self.announced.lock().remove(&topic(key));
        let _ = self.network.withdraw(record_key(topic(key))).await;
    }

    /// Tries to connect to a peer, unless it is connected.
    async fn reach(&self, peer: PeerId) {
        let mut connected = self.connected.subscribe();
        if connected.borrow().contains(&peer) {
            return;
        }
        let now = Instant::now();
        let (first, is_due) = {
            let mut dials = self.dials.lock();
            dials.retain(|_, dial| now < dial.first + HOUR);
            let dial = dials.entry(peer).or_insert(Dial {
                first: now,
                next: now,
            });
            let is_due = dial.next <= now;
            if is_due {
                dial.next = now + ((now - dial.first) / 2).clamp(REDIAL_FIRST, REDIAL_LAST);
            }
            (dial.first, is_due)
        };
        if is_due {
            let _ = self.network.reach(peer, Vec::new()).await;
            // The search dials whom it finds.
            search(&self.network, topic(&peer.0)).await;
        }
        let arrival = connected.wait_for(|peers| peers.contains(&peer));
        let is_late = timeout_at(first + self.network.time(DIAL), arrival)
            .await
            .is_err();
        if is_late && self.network.reachability().nat != Nat::Unknown {
            let _ = timeout_at(
                first + self.network.time(CONNECT),
                self.network.reached(peer),
            )
            .await;
        }
    }

    /// Dials a peer again and again, and ends when it is connected and not denied.
    pub async fn returned(&self, peer: PeerId) {
        let mut connected = self.connected.subscribe();
        while peer != self.network.peer_id() && !self.is_connected(peer) {
            if !self.is_denied(peer) {
                self.reach(peer).await;
            }
            let _ = timeout(REDIAL_FIRST, connected.changed()).await;
        }
    }

    /// Dials a peer if necessary, and opens a stream. For a denied peer, it fails at once.
    pub async fn open(&self, peer: PeerId) -> io::Result<Admitted> {
        self.gate.check(peer)?;
        self.reach(peer).await;
        self.open_connected(peer).await
    }

    /// Like [`open`](Self::open), for a peer whose addresses are known.
    pub async fn open_at(&self, peer: PeerId, contacts: Vec<Vec<u8>>) -> io::Result<Admitted> {
        self.gate.check(peer)?;
        self.network
            .reach(peer, contacts)
            .await
            .map_err(io::Error::other)?;
        self.open(peer).await
    }

    /// Opens a stream without dialling.
    pub async fn open_connected(&self, peer: PeerId) -> io::Result<Admitted> {
        self.gate.open(&self.network, peer, self.protocol).await
    }

    /// Takes a stream that the peer has opened.
    pub fn admit(&self, peer: PeerId, stream: Stream) -> Result<Admitted, Denied> {
        self.gate.admit(peer, stream)
    }

    pub fn is_denied(&self, peer: PeerId) -> bool {
        self.gate.check(peer).is_err()
    }

    /// The peers that have announced `key`, and all neighbours.
    pub async fn search(&self, key: &[u8; 32]) -> Vec<PeerId> {
        // The daemon may have started just now.
        drop(
            timeout(
                self.network.time(SEARCH),
                self.connected
                    .subscribe()
                    .wait_for(|peers| !peers.is_empty()),
            )
            .await,
        );
        let mut peers = Vec::new();
        if let Some(mut found) = search(&self.network, topic(key)).await {
            let found = stream::poll_fn(|context| found.poll_recv(context));
            peers = found
                .take_until(sleep(self.network.time(SEARCH)))
                .collect()
                .await;
        }
        peers.extend(self.connected.borrow().iter());
        peers.retain(|&peer| !self.is_denied(peer));
        peers
    }
}
