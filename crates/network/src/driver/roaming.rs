//! Follows the device from network to network, and through sleep. specs/nat.md §5.
//!
//! A connection whose address is gone does not close: it falls silent. So whenever there is reason
//! for doubt, we probe it, and close it if no answer comes.

use super::{Driver, Finished, reachability::Reach};
use crate::{
    address::{Socket, Transport},
    identity,
    line::Window,
    peers::Phase,
    streams::{OPEN_TIMEOUT, OpenError},
};
use libp2p::{core::transport::ListenerId, swarm::ConnectionId};
use pocketmesh_types::PeerId;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, UdpSocket},
    sync::atomic::Ordering,
    time::{Duration, Instant, SystemTime},
};
use tokio::{sync::oneshot, time::timeout};

/// Time to answer a probe if the connection is probably dead.
const DOUBT: Window = Window::new(Duration::from_secs(4), 2);
/// A connection that carries messages is probed this often.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// If this much time passes between two ticks, the device has slept.
const SLEEP_MIN: Duration = Duration::from_secs(30);

/// What the driver compares at each tick.
#[derive(Debug)]
pub(super) struct Roaming {
    /// Our addresses on the default routes of IPv4 and IPv6.
    pub(super) routes: Vec<IpAddr>,
    /// By the wall clock, since the monotonic one stops while the device sleeps.
    last_tick: SystemTime,
    /// Wildcard addresses that libp2p cannot listen on, because Android forbids netlink.
    wildcards: Vec<Socket>,
    /// The listeners that stand in for them.
    listeners: BTreeMap<Socket, ListenerId>,
}

impl Roaming {
    pub(super) fn new(wildcards: Vec<Socket>) -> Self {
        Self {
            routes: routes(),
            last_tick: SystemTime::now(),
            wildcards,
            listeners: BTreeMap::new(),
        }
    }

    /// The addresses that the wildcards stand for.
    fn concrete(&self) -> BTreeSet<Socket> {
        let of_wildcard = |&wildcard: &Socket| {
            // QUIC dials from any of its listeners, and loopback leads nowhere.
            let loopback =
                (wildcard.transport == Transport::Tcp).then_some(Ipv4Addr::LOCALHOST.into());
            let ips = self.routes.iter().copied().chain(loopback);
            ips.filter(move |ip| ip.is_ipv4() == wildcard.ip.is_ipv4())
                .map(move |ip| Socket { ip, ..wildcard })
        };
        self.wildcards.iter().flat_map(of_wildcard).collect()
    }
}

/// Asks the kernel which address it would send from. Connecting a UDP socket sends nothing.
fn routes() -> Vec<IpAddr> {
    let source = |(any, elsewhere)| {
        let socket = UdpSocket::bind(any).ok()?;
        socket.connect(elsewhere).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    let families = [
        ("0.0.0.0:0", "198.51.100.1:9"),
        ("[::]:0", "[2001:db8::1]:9"),
    ];
    families.into_iter().filter_map(source).collect()
}

impl Driver {
    /// Notices a new network, or the end of a sleep.
    pub(super) fn watch_network(&mut self) {
        let last_tick = std::mem::replace(&mut self.roaming.last_tick, SystemTime::now());
        let before = std::mem::replace(&mut self.roaming.routes, routes());
        if before != self.roaming.routes {
            tracing::info!(addresses = ?self.roaming.routes, "the network has changed");
            self.reach = Reach::default();
            self.mappings.clear();
            self.doubt_connections();
        } else if last_tick.elapsed().is_ok_and(|gap| gap >= SLEEP_MIN) {
            // A port mapping may have expired, since our timers have slept too.
            if !self.reach.evidence.forwarded.is_empty() {
                self.reach = Reach::default();
            }
            self.doubt_connections();
        }
        self.rebind();
    }

    fn rebind(&mut self) {
        let wanted = self.roaming.concrete();
        let listeners = &mut self.roaming.listeners;
        for (_, stale) in listeners.extract_if(.., |socket, _| !wanted.contains(socket)) {
            self.swarm.remove_listener(stale);
        }
        for socket in wanted {
            // After a failure, the next tick tries again.
            if !listeners.contains_key(&socket)
                && let Ok(listener) = self.swarm.listen_on(socket.into())
            {
                listeners.insert(socket, listener);
            }
        }
    }

    /// Probes all connections, and forgives all failed dials.
    pub(super) fn doubt_connections(&mut self) {
        let now = Instant::now();
        self.discovery.retry(now);
        self.bootstrap_peers
            .iter_mut()
            .for_each(|peer| peer.retry(now));
        let peers: Vec<PeerId> = self.peers.keys().copied().collect();
        peers.into_iter().for_each(|peer| self.doubt(peer, None));
    }

    /// Probes the connections with a peer, except one that has just proved itself.
    pub(super) fn doubt(&mut self, peer: PeerId, except: Option<ConnectionId>) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let mut doubted = Vec::new();
        for (&connection, link) in &mut entry.links {
            if Some(connection) != except && link.is_identified && !link.is_in_doubt {
                link.is_in_doubt = true;
                doubted.push(connection);
            }
        }
        let patience = DOUBT.at(entry.round_trip.unwrap_or_default());
        for connection in doubted {
            self.probe(peer, connection, patience);
        }
    }

    /// Probes the connections that have carried messages lately. Idle ones cost nothing.
    pub(super) fn probe_busy(&mut self, now: Instant) {
        let mut due = Vec::new();
        for (&peer, entry) in &mut self.peers {
            let Phase::Live(live) = &mut entry.phase else {
                continue;
            };
            let messages = live.messages.load(Ordering::Relaxed);
            if messages != live.probed.messages && live.probed.since + PROBE_INTERVAL <= now {
                live.probed.messages = messages;
                live.probed.since = now;
                due.extend(entry.links.keys().map(|&connection| (peer, connection)));
            }
        }
        for (peer, connection) in due {
            self.probe(peer, connection, OPEN_TIMEOUT);
        }
    }

    /// Has a peer probed as if it were busy. A relay that has lost its power closes no connection.
    pub(super) fn suspect(&mut self, peer: PeerId) {
        if let Some(Phase::Live(live)) = self.peers.get(&peer).map(|entry| &entry.phase) {
            live.messages.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Proposes a protocol that nobody speaks. The refusal proves that the connection works.
    fn probe(&mut self, peer: PeerId, connection: ConnectionId, patience: Duration) {
        let (reply, outcome) = oneshot::channel();
        let protocol = self.names.protocol("probe");
        let streams = &mut self.swarm.behaviour_mut().streams;
        streams.open(identity::libp2p_of(peer), connection, protocol, reply);
        self.tasks.spawn(async move {
            let outcome = timeout(patience, outcome).await;
            let is_silent = matches!(outcome, Err(_) | Ok(Ok(Err(OpenError::TimedOut))));
            Finished::Probed(peer, connection, is_silent)
        });
    }

    pub(super) fn on_probed(&mut self, peer: PeerId, connection: ConnectionId, is_silent: bool) {
        if is_silent {
            tracing::debug!(%peer, "closing a silent connection");
            self.swarm.close_connection(connection);
        } else if let Some(link) = self.link_mut(&peer, connection) {
            link.is_in_doubt = false;
        }
    }
}
