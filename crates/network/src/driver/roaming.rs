//! Follows the device from network to network, through sleep and through outages, and brings back
//! the peers that were lost on the way. specs/protocol/nat.md §5.

use super::Driver;
use crate::{
    address::{self, Socket, Transport},
    liveness::OVERDUE,
    peers::Peer,
    redials::Redials,
};
use libp2p::core::transport::ListenerId;
use pocketmesh_io::source_ip;
use pocketmesh_types::{Nat, PeerId};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::{IpAddr, Ipv4Addr},
    time::{Duration, Instant, SystemTime},
};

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
    /// Since when we wait in vain for a sign of life from anybody on the internet.
    pub(super) unheard_since: Option<Instant>,
    pub(super) redials: Redials,
    /// The relay and the other end of our latest circuits, open or not.
    pub(super) circuits: VecDeque<(PeerId, PeerId)>,
}

impl Roaming {
    pub(super) fn new(wildcards: Vec<Socket>) -> Self {
        Self {
            routes: source_ip::on_default_routes(),
            last_tick: SystemTime::now(),
            wildcards,
            listeners: BTreeMap::new(),
            unheard_since: None,
            redials: Redials::default(),
            circuits: VecDeque::new(),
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

impl Driver {
    /// Notices a new network, or the end of a sleep.
    pub(super) fn watch_network(&mut self) {
        let last_tick = std::mem::replace(&mut self.roaming.last_tick, SystemTime::now());
        let before = std::mem::replace(&mut self.roaming.routes, source_ip::on_default_routes());
        if before != self.roaming.routes {
            tracing::info!(addresses = ?self.roaming.routes, "the network has changed");
            self.reach.reset();
            self.mappings.clear();
            self.doubt_connections();
        } else if last_tick.elapsed().is_ok_and(|gap| gap >= SLEEP_MIN) {
            // A port mapping may have expired, since our timers have slept too.
            if self.reach.evidence.router.is_some() {
                self.reach.reset();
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
        self.forgive_dials(Instant::now());
        let peers: Vec<PeerId> = self.peers.keys().copied().collect();
        peers.into_iter().for_each(|peer| self.doubt(peer, None));
    }

    fn forgive_dials(&mut self, now: Instant) {
        self.discovery.retry(now);
        self.calls.retry();
        self.roaming.redials.retry(now);
        self.bootstrap_peers
            .iter_mut()
            .for_each(|peer| peer.retry(now));
    }

    /// The last connection with a peer has ended.
    pub(super) fn on_lost(&mut self, peer: PeerId, entry: &Peer, now: Instant) {
        // The partners of a frugal peer include an idle fleet, which is not worth its battery.
        let is_partner = self.partners.contains(&peer) && !self.config.frugal;
        // The client of a public peer cannot be dialled before it is back.
        let returns_itself = entry.is_client && self.shared.reachability.lock().nat == Nat::Open;
        if entry.is_dismissed {
            self.roaming.redials.remove(&peer);
        } else if (is_partner || entry.is_transferring(now)) && !returns_itself {
            self.roaming.redials.add(peer, now);
        }
    }

    pub(super) fn redial_lost(&mut self, now: Instant) {
        let is_offline = self.shared.outages.lock().is_offline;
        // A quarter of the slots stays free, for dials of relays and bootstrap peers.
        let slots = self.config.limits.connections_pending as usize * 3 / 4;
        let room = slots.saturating_sub(self.dials.len());
        for peer in self.roaming.redials.take_due(now, room, is_offline) {
            self.reach(peer, Vec::new());
        }
    }

    /// Tells handles who can be reached, and notices the end of an outage.
    pub(super) fn review_outages(&mut self, now: Instant) {
        self.shared
            .meters
            .transfers
            .retain(|peer| self.peers.contains_key(peer));
        let is_offline = self.is_cut_off(now) || self.swarm.behaviour().gate.is_closed;
        let silent = self.peers.iter().filter(|(_, entry)| entry.is_silent(now));
        let was_offline = {
            let mut outages = self.shared.outages.lock();
            outages.silent = silent.map(|(peer, _)| *peer).collect();
            std::mem::replace(&mut outages.is_offline, is_offline)
        };
        if was_offline && !is_offline {
            tracing::debug!("the internet answers again");
            self.forgive_dials(now);
        }
    }

    /// Whether our mesh is on the internet, and nobody there answers.
    fn is_cut_off(&mut self, now: Instant) -> bool {
        // A host name may stand for a peer on our own network.
        let mut ips = self.config.bootstrap.iter().map(address::direct_ip);
        let needs_internet = ips.any(|ip| ip.map_or(self.peers.is_empty(), address::is_public));
        let links = self.peers.values().flat_map(|entry| entry.links.values());
        let remote = links.filter(|link| link.prefix.is_some());
        let unheard_since = &mut self.roaming.unheard_since;
        if let Some(silence) = remote.map(|link| link.pulse.silence()).min() {
            unheard_since.take_if(|since| *since + silence < now);
        } else if needs_internet {
            unheard_since.get_or_insert(now);
        } else {
            *unheard_since = None;
        }
        unheard_since.is_some_and(|since| since + self.shared.line.time(OVERDUE) <= now)
    }

    /// Whether a transfer, a probe or a lost peer needs frequent ticks.
    pub(super) fn is_watchful(&self) -> bool {
        let now = Instant::now();
        !self.roaming.redials.is_empty()
            || self.peers.values().any(|entry| {
                entry.is_transferring(now)
                    || entry.links.values().any(|link| link.liveness.is_probing())
            })
    }
}
