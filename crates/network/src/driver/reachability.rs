//! Finds out how others can reach this peer, tells them, and takes on the roles that follow from
//! it. specs/protocol/nat.md §1, §2.

use super::{Driver, homes::Rounds};
use crate::{
    address::{self, ADDRESSES_PER_PEER_MAX, Socket},
    config::{DhtRole, Participation},
    discovery::backoff,
    event::Event,
    handle::Reachability,
    nat::{
        assessment::Evidence,
        autonat,
        mapping::{self, Forwarding},
    },
};
use libp2p::Multiaddr;
use pocketmesh_types::Nat;
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// Addresses are tested again after this time: a port may have been opened, or a tester may have
/// lied. Each test costs up to 100 kB.
const RETEST: Duration = Duration::from_secs(3600);

/// A router that maps ports has answered by then: UPnP allows it 3 s.
const ROUTER_ANSWERS_WITHIN: Duration = Duration::from_secs(4);

/// Neighbours hear of changes no more often. They ban a peer that reports more than once a second.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(1500);

/// What the driver knows about the way to this peer.
#[derive(Default)]
pub(super) struct Reach {
    pub(super) evidence: Evidence,
    /// When the last round of tests began.
    last_round: Option<Instant>,
    /// Rounds since the network changed. Neighbours that keep naming new addresses cause ever
    /// fewer.
    rounds: u32,
    pub(super) rounds_of_homes: Rounds,
    asked_router: Option<Instant>,
    /// The sockets for which it was asked.
    mapped: Vec<Socket>,
    announced: Option<Instant>,
    /// Whether neighbours have yet to hear of a change.
    pub(super) is_unannounced: bool,
}

impl Reach {
    /// Forgets all but the last outer address. A device is often back in the network that it left.
    pub(super) fn reset(&mut self) {
        let last_ip = self.evidence.last_ip;
        *self = Self::default();
        self.evidence.last_ip = last_ip;
    }
}

impl Driver {
    /// Brings addresses, relays and roles up to date.
    pub(super) fn update_reachability(&mut self, now: Instant) {
        self.announce(now);
        self.gather_evidence();
        self.test_addresses(now);
        let nat = self.reach.evidence.nat();
        let public = self.reach.evidence.public();
        // Many peers have no IPv6, so a public address of that family is not enough.
        let needs_relay = !public.iter().any(|socket| socket.ip.is_ipv4());
        let circuits = if needs_relay {
            self.ask_router(now);
            self.keep_reservations(now)
        } else {
            Vec::new()
        };
        let serves = self.serves();
        let meter = &self.shared.meters.relayed;
        meter.set_limits(self.config.relay.filter(|_| serves), now);
        let is_recent = self
            .reach
            .asked_router
            .is_some_and(|at| now < at + ROUTER_ANSWERS_WITHIN);
        let awaits_router = is_recent && self.reach.evidence.router.is_none();
        self.shared.awaits_router.send_replace(awaits_router);
        self.apply(Reachability {
            nat,
            is_tested: self.reach.evidence.is_tested(),
            relays: circuits.iter().filter_map(address::relay_of).collect(),
            addresses: advertised(&public, circuits, &self.reach.evidence.listening),
            is_relay: (nat == Nat::Open || self.needs_introduction(nat)) && meter.is_open(),
            // A mesh on one local network needs a hash table too.
            serves_dht: serves
                && self.config.dht == DhtRole::Server
                && matches!(nat, Nat::Open | Nat::Unknown),
        });
    }

    /// Whether the owner lets this peer answer the questions of others.
    pub(super) fn serves(&self) -> bool {
        self.rules.borrow().participation == Participation::Full && !self.config.frugal
    }

    /// Tells our neighbours of a change. That is at least one tick later, when all connections know
    /// it.
    fn announce(&mut self, now: Instant) {
        let is_due = self
            .reach
            .announced
            .is_none_or(|at| at + ANNOUNCE_INTERVAL <= now);
        if is_due && std::mem::take(&mut self.reach.is_unannounced) {
            self.reach.announced = Some(now);
            let neighbours: Vec<_> = self.swarm.connected_peers().copied().collect();
            self.swarm.behaviour_mut().identify.push(neighbours);
        }
    }

    pub(super) fn gather_evidence(&mut self) {
        let evidence = &mut self.reach.evidence;
        let links = self.peers.values().flat_map(|entry| entry.links.values());
        evidence.observations = links.filter_map(|link| link.observation).collect();
        evidence.listening = self
            .shared
            .listening()
            .iter()
            .filter_map(Socket::of)
            .collect();
        evidence.announced = self.config.announce.iter().filter_map(Socket::of).collect();
        if self.config.is_closed {
            evidence.last_ip = evidence.outer_ip(true);
        }
        let outer = [true, false]
            .into_iter()
            .filter_map(|is_v4| evidence.outer_ip(is_v4));
        self.shared
            .note_outer_ips(outer.chain(evidence.announced.iter().map(|it| it.ip)));
        // A hole in a strict router is unlikely, and the attempts take over 100 kB.
        let saves_data = self.rules.borrow().saves_data;
        let needs_ipv6 = saves_data && evidence.nat() == Nat::Symmetric;
        let hole_punching = &mut self.swarm.behaviour_mut().hole_punching;
        hole_punching.needs_ipv6 = needs_ipv6;
        // The router may turn out to be strict, and libp2p cannot take an address back.
        if evidence.nat() == Nat::Unknown && (saves_data || self.config.frugal) {
            return;
        }
        for socket in evidence.punchable() {
            if socket.ip.is_ipv6() || !needs_ipv6 {
                hole_punching.suggest(socket);
            }
        }
    }

    fn test_addresses(&mut self, now: Instant) {
        // A tester may demand 100 kB for each address, and this device serves nobody now.
        if self.rules.borrow().saves_data {
            return;
        }
        // After a move, the neighbours that have not answered yet see our old address.
        if self
            .peers
            .values()
            .flat_map(|entry| entry.links.values())
            .any(|link| link.is_in_doubt)
        {
            return;
        }
        let reach = &mut self.reach;
        let candidates = reach.evidence.candidates();
        let is_due = reach.last_round.is_none_or(|at| {
            // A test that times out has no result.
            let has_result = |socket| reach.evidence.tested.contains_key(socket);
            if candidates.iter().all(has_result) {
                !self.config.frugal && at + RETEST <= now
            } else {
                at + backoff(autonat::ROUND, reach.rounds - 1, RETEST) <= now
            }
        });
        let autonat = &mut self.swarm.behaviour_mut().autonat;
        if is_due && !candidates.is_empty() && autonat.has_server() {
            autonat.test(&candidates, now);
            reach
                .evidence
                .tested
                .retain(|socket, _| candidates.contains(socket));
            reach.last_round = Some(now);
            reach.rounds += 1;
        }
    }

    /// A neighbour has tried to dial one of our addresses.
    pub(super) fn on_tested(&mut self, address: &Multiaddr, has_arrived: bool) {
        tracing::debug!(%address, has_arrived, "an address was tested");
        let result = Socket::of(address).map(|socket| (socket, has_arrived));
        self.reach.evidence.tested.extend(result);
    }

    /// An open mesh on one local network opens no port. The door of a closed one keeps others out.
    fn ask_router(&mut self, now: Instant) {
        let evidence = &self.reach.evidence;
        let is_online = evidence
            .observations
            .iter()
            .any(|seen| seen.seen_at.ip.is_ipv4());
        let is_wanted = self.config.port_mapping && (is_online || self.config.is_closed);
        let mut sockets = evidence.listening.clone();
        sockets.retain(|own| own.ip.is_ipv4() && self.roaming.routes.contains(&own.ip));
        if is_wanted && !sockets.is_empty() && sockets != self.reach.mapped {
            self.mappings = mapping::keep(sockets.clone(), self.config.frugal);
            self.reach.mapped = sockets;
            self.reach.asked_router = Some(now);
        }
    }

    /// The router has said what it forwards to us, or has stopped answering.
    pub(super) fn on_router(&mut self, report: Option<Forwarding>) {
        let evidence = &mut self.reach.evidence;
        if report == evidence.router {
            return;
        }
        tracing::debug!(?report, "the router's ports have changed");
        let had_ports = std::mem::replace(&mut evidence.router, report).is_some();
        evidence.tested.clear();
        self.reach.last_round = None;
        self.reach.rounds = 0;
        if had_ports {
            self.doubt_connections();
        }
        self.on_tick();
    }

    fn apply(&mut self, new: Reachability) {
        // Behaviours add addresses by themselves. Only ours may stay.
        let known: Vec<_> = self.swarm.external_addresses().cloned().collect();
        for surplus in known.iter().filter(|known| !new.addresses.contains(known)) {
            self.swarm.remove_external_address(surplus);
        }
        for missing in new.addresses.iter().filter(|new| !known.contains(new)) {
            self.swarm.add_external_address(missing.clone());
            let kademlia = &mut self.swarm.behaviour_mut().kademlia;
            kademlia.announcements.outdate(Instant::now());
        }
        if *self.shared.reachability.lock() == new {
            return;
        }
        tracing::debug!(?new, "reachability changed");
        let behaviour = self.swarm.behaviour_mut();
        behaviour.kademlia.set_server(new.serves_dht);
        behaviour.relay.switch(new.is_relay);
        *self.shared.reachability.lock() = new;
        self.update_guests();
        self.reach.is_unannounced = true;
        self.notify(Event::Reachability);
    }
}

/// The addresses for others. An offer has room for only the first few, so the kinds take turns.
fn advertised(
    public: &BTreeSet<Socket>,
    circuits: Vec<Multiaddr>,
    listening: &[Socket],
) -> Vec<Multiaddr> {
    let own = |is_wanted: fn(&Socket) -> bool| {
        let sockets: BTreeSet<_> = listening.iter().copied().filter(is_wanted).collect();
        sockets.into_iter().map(Multiaddr::from).collect()
    };
    // Dialling loopback in vain would delay peers on other machines.
    let is_local = public.is_empty() && circuits.is_empty();
    let public = public.iter().copied().map(Multiaddr::from).collect();
    let kinds: [Vec<Multiaddr>; 3] = [public, circuits, own(Socket::is_private)];
    let turns = (0..ADDRESSES_PER_PEER_MAX)
        .flat_map(|turn| kinds.iter().filter_map(move |kind| kind.get(turn).cloned()));
    let loopback = own(|socket| socket.ip.is_loopback());
    let all = turns.chain(loopback.into_iter().filter(|_| is_local));
    all.take(ADDRESSES_PER_PEER_MAX).collect()
}
