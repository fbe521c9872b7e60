//! Connections open and close, and peers identify themselves.

use super::{
    Driver, Finished,
    dials::{self, Origin},
    spans,
};
use crate::{
    address::{self, ADDRESSES_PER_PEER_MAX, Socket},
    dial::DialError,
    gossip, identity,
    line::Window,
    liveness::Liveness,
    names,
    nat::assessment::Observation,
    peers::{self, Activity, Link, Peer, Phase, Purpose, Roles},
    self_report::SelfReport,
    traffic::Pulse,
};
use futures::FutureExt;
use libp2p::{
    Multiaddr,
    core::ConnectedPoint,
    identify, kad, ping, relay,
    swarm::{ConnectionId, StreamProtocol},
};
use pocketmesh_types::{Direction, Nat, PeerId, Prefix, Via};
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// A caller that we do not accept gets this long to learn the reason, even on a slow line.
pub(super) const REJECTION_GRACE: Duration = Duration::from_secs(3);
/// A connection that tests a peer's address has done its work after this time.
const DIAL_BACK_LIFE: Duration = Duration::from_secs(3);
/// How long a session waits for hole punching, before it starts through the relay. If a direct
/// connection comes later, the session has to start again.
const PUNCH_GRACE: Window = Window::new(Duration::from_millis(1500), 4);
/// The prefix of all peers that a home relays. We have many homes, so with the prefix of each, one
/// attacker could pass for many owners. No address has this prefix.
const BEHIND_HOMES: Prefix = Prefix::V4([0; 3]);

impl Driver {
    pub(super) fn on_established(
        &mut self,
        id: libp2p::PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
    ) {
        let _connection = spans::enter(Some(connection), Some(id));
        // The gate admits ed25519 keys only.
        let Some(peer) = identity::ours_of(&id) else {
            return;
        };
        let pulse = self.shared.meters.pulses.claim(peer, endpoint);
        if self.swarm.behaviour().dial_back.has_dialled(connection) {
            self.tasks
                .spawn(sleep(DIAL_BACK_LIFE).map(move |()| Finished::DialledBack(connection)));
            return;
        }
        let attempt = self.dials.remove(&connection);
        let origin = attempt.map(|attempt| attempt.origin);
        self.learn(peer, via(origin.as_ref(), endpoint));
        let link = self.link_of(&id, connection, endpoint, pulse);
        let direction = link.direction;
        tracing::debug!(address = %link.address, ?direction, purpose = ?link.purpose, "connected");
        let relay = address::relay_of(&link.address);
        let now = Instant::now();
        let owner = self.shared.door.owner(&peer);
        let is_transient = self.is_transient(origin.as_ref(), owner.or(link.prefix), direction);
        let is_surplus = !self.peers.contains_key(&peer)
            && !self.partners.contains(&peer)
            && self.swarm.behaviour().gate.is_surplus(connection);
        let entry = self
            .peers
            .entry(peer)
            .or_insert_with(|| Peer::new(now, now + self.config.limits.identify_within));
        if is_transient && entry.links.is_empty() {
            entry.transient = Some(Activity {
                messages: 0,
                since: now,
            });
        } else if !is_transient && origin.is_some() {
            entry.transient = None;
        }
        entry.owner = owner;
        entry.links.insert(connection, link);
        match origin {
            Some(Origin::User(reply)) if entry.is_live() => drop(reply.send(Ok(peer))),
            Some(Origin::User(reply)) => entry.dialled.push(reply),
            Some(Origin::BootstrapPeer(index)) => self.bootstrap_peers[index].answered(peer, now),
            Some(Origin::Home) => entry.introduce(),
            Some(Origin::Candidate(_) | Origin::Transient(_) | Origin::Member) | None => {}
        }
        if let Some(relay) = relay {
            self.ask_origin(relay, peer);
        }
        match direction {
            // It was removed just after it had passed the door.
            _ if !self.shared.door.admits(&peer) => self.expel(peer),
            Direction::Inbound if is_surplus => self.turn_away(peer, now),
            Direction::Inbound => self.evict_useless(now),
            Direction::Outbound => {}
        }
    }

    /// Whether a new connection closes when it is idle.
    fn is_transient(
        &self,
        origin: Option<&Origin>,
        group: Option<Prefix>,
        direction: Direction,
    ) -> bool {
        let is_crowded = group.is_some_and(|prefix| self.full_prefixes().contains(&prefix));
        let has_enough = self.chosen_count() >= self.config.limits.outbound_target;
        match origin {
            Some(Origin::Transient(_) | Origin::Home) => true,
            Some(Origin::User(_)) => false,
            Some(Origin::Member) => self.config.frugal && has_enough,
            Some(Origin::BootstrapPeer(_)) => {
                self.config.frugal
                    && self.count(Peer::is_public) >= self.config.limits.outbound_target
            }
            // It was chosen for its depth, so it stays even if a query has taken its place.
            Some(Origin::Candidate(_)) => is_crowded || (has_enough && self.config.frugal),
            // libp2p has dialled, for a query or to reach a relay.
            None => direction == Direction::Outbound && (is_crowded || has_enough),
        }
    }

    fn link_of(
        &self,
        id: &libp2p::PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
        pulse: Pulse,
    ) -> Link {
        let (direction, address) = match endpoint {
            ConnectedPoint::Dialer { address, .. } => (Direction::Outbound, address),
            ConnectedPoint::Listener { local_addr, .. } if endpoint.is_relayed() => {
                (Direction::Inbound, local_addr)
            }
            ConnectedPoint::Listener { send_back_addr, .. } => (Direction::Inbound, send_back_addr),
        };
        // libp2p uses any connection with the relay, whatever host a stranger has put before its
        // name.
        let prefix = match address::relay_of(address).and_then(|relay| self.peers.get(&relay)) {
            Some(relay) if relay.roles.is_home => Some(BEHIND_HOMES),
            Some(relay) if !relay.links.is_empty() => relay.prefix(),
            _ => address::prefix(address),
        };
        let behaviour = self.swarm.behaviour();
        let purpose = if behaviour.hole_punching.has_dialled(connection) {
            Purpose::Punch
        } else if endpoint.is_listener() && behaviour.autonat.awaits_dial(id) {
            Purpose::AddressTest
        } else {
            Purpose::Ordinary
        };
        Link {
            address: dials::without_peer(address),
            direction,
            instance: None,
            prefix,
            since: Instant::now(),
            purpose,
            observation: None,
            is_identified: false,
            is_in_doubt: false,
            pulse,
            liveness: Liveness::default(),
            probed: Instant::now(),
        }
    }

    pub(super) fn link_mut(
        &mut self,
        peer: &PeerId,
        connection: ConnectionId,
    ) -> Option<&mut Link> {
        self.peers.get_mut(peer)?.links.get_mut(&connection)
    }

    pub(super) fn on_closed(&mut self, id: &libp2p::PeerId, connection: ConnectionId) {
        let Some(peer) = identity::ours_of(id) else {
            return;
        };
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        entry.links.remove(&connection);
        if !entry.links.is_empty() {
            return;
        }
        entry.early = None;
        if let Phase::Live(live) = &mut entry.phase {
            // Without a connection the peer's stream never arrives, so the session must stop
            // waiting for it.
            live.inbound = None;
        }
        self.remove_if_gone(peer);
    }

    /// Forgets a peer that has neither a connection nor a session left.
    pub(super) fn remove_if_gone(&mut self, peer: PeerId) {
        if !self.peers.get(&peer).is_some_and(Peer::is_gone) {
            return;
        }
        let now = Instant::now();
        if self.source_of_offers() == Some(peer) {
            self.discovery.query_soon(now);
        }
        let Some(mut entry) = self.peers.remove(&peer) else {
            return;
        };
        entry.answer(&Err(entry.dial_error.clone()));
        self.on_lost(peer, &entry, now);
        if matches!(entry.phase, Phase::Unidentified { .. }) {
            self.discovery.on_dial_failed(&peer, now);
        } else {
            self.discovery.on_disconnected(&peer, now, entry.pause);
        }
    }

    pub(super) fn on_identified(
        &mut self,
        id: &libp2p::PeerId,
        connection: ConnectionId,
        info: identify::Info,
    ) {
        let _connection = spans::enter(Some(connection), Some(*id));
        let Some(peer) =
            identity::ours_of(id).filter(|peer| self.link_mut(peer, connection).is_some())
        else {
            return;
        };
        if let Some(reason) = self.incompatibility(&info) {
            return self.reject(peer, reason);
        }
        let now = Instant::now();
        let roles = self.roles_in(&info);
        let is_server = roles.is_server;
        let addresses = self
            .swarm
            .behaviour()
            .kademlia
            .dial_filter()
            .filter(info.listen_addrs);
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        if matches!(entry.phase, Phase::Rejected { .. }) {
            return;
        }
        let mut protocols = self.shared.streams.clone();
        protocols.retain(|name| info.protocols.contains(&self.names.protocol(name)));
        if protocols != entry.protocols
            && let Phase::Live(live) = &mut entry.phase
        {
            // The peer has restarted as another release before we missed it. Only a new session
            // tells the caller so.
            live.stop = None;
        }
        entry.protocols = protocols;
        let is_new_server = is_server && !entry.roles.is_server && entry.transient.is_none();
        entry.roles = roles;
        entry.agent = peers::printable(&info.agent_version);
        if !entry.self_reports.record(
            SelfReport {
                addresses,
                is_server,
            },
            now,
        ) {
            return self.ban(
                peer,
                "a peer reports its addresses too often",
                &"far more often than they can change",
            );
        }
        self.on_link_identified(peer, connection, &info.observed_addr);
        self.look_for_double(peer, connection, &info.protocols);
        self.apply_self_report(peer, now);
        self.update_guests();
        // In a small mesh every server has every record, and this one may have just restarted.
        let kademlia = &mut self.swarm.behaviour_mut().kademlia;
        if is_new_server && kademlia.estimate_mesh_size() < kad::K_VALUE.get() {
            kademlia.announcements.outdate(now);
        }
        self.welcome(peer, now);
        self.advance(peer, now);
    }

    fn roles_in(&self, info: &identify::Info) -> Roles {
        let is_server = info.protocols.contains(&self.names.kademlia());
        let is_relay = info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
        let introduces = info.protocols.contains(&self.names.introductions());
        let mut ips = info.listen_addrs.iter().filter_map(address::direct_ip);
        // An owner may announce a private address, as in a VPN. Only an open peer has both roles.
        let is_open = ips.any(address::is_public) || (is_server && is_relay);
        Roles {
            is_server,
            is_relay,
            introduces,
            is_home: introduces && !is_open,
        }
    }

    /// Schedules the session with a peer, if this was its first identify.
    fn welcome(&mut self, peer: PeerId, now: Instant) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let (Phase::Unidentified { .. }, Some((_, link))) = (&entry.phase, entry.best_link())
        else {
            return;
        };
        let is_our_circuit = link.is_relayed() && link.direction == Direction::Outbound;
        let grace = match self.shared.reachability.lock().nat {
            _ if !link.is_relayed() => Duration::ZERO,
            // A hole is unlikely, and not worth a long wait.
            Nat::Symmetric => PUNCH_GRACE.at(Duration::ZERO),
            // Identify has taken one round trip.
            _ => PUNCH_GRACE.at(link.since.elapsed()),
        };
        entry.phase = Phase::Waiting { until: now + grace };
        self.discovery.on_connected(&peer, now);
        // Queries open connections. If those caused queries at either end, it would never stop.
        if entry.is_chosen()
            || (entry.roles.is_server && self.peers.len() <= self.config.limits.outbound_target)
        {
            self.discovery.query_soon(now);
        }
        if is_our_circuit {
            self.dial_locally(peer);
        }
    }

    /// A connection works in both directions. If it is new, it may replace others.
    fn on_link_identified(&mut self, peer: PeerId, connection: ConnectionId, seen_at: &Multiaddr) {
        let now = Instant::now();
        // Without a relay, only our own dial can have punched a hole.
        let may_be_punched = !self.relays_in_use(|_| true).is_empty();
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let Some(link) = entry
            .links
            .get_mut(&connection)
            .filter(|link| !link.is_identified)
        else {
            return;
        };
        link.is_identified = true;
        if let Some(relay) = address::relay_of(&link.address) {
            self.shared.meters.relayed.accept(relay, peer);
            self.on_circuit(relay, peer);
        } else if !link.is_relayed() {
            let seen_at = Socket::of(seen_at).filter(Socket::is_public);
            let end = Socket::of(&link.address);
            let has_hole = end.is_some_and(|it| self.connectivity.has_hole_for(&it, now));
            link.observation = link
                .prefix
                .zip(seen_at)
                .map(|(observer, seen_at)| Observation {
                    observer,
                    seen_at,
                    got_in: !may_be_punched && !has_hole && link.direction == Direction::Inbound,
                });
            let has_observation = link.observation.is_some();
            for (&circuit, _) in entry.links.iter().filter(|(_, link)| link.is_relayed()) {
                tracing::debug!(%peer, "a direct connection replaces the relay");
                self.swarm.close_connection(circuit);
            }
            entry.end_wait_for_hole();
            // A hole may be punched at once, at the address that this peer has just told us.
            if has_observation {
                self.steer(now);
            }
        }
        // The peer may have dialled again because it has moved.
        self.doubt(peer, Some(connection));
    }

    /// Applies the self-reports that peers have sent since theirs was last applied.
    pub(super) fn apply_self_reports(&mut self, now: Instant) {
        let peers: Vec<PeerId> = self.peers.keys().copied().collect();
        peers
            .into_iter()
            .for_each(|peer| self.apply_self_report(peer, now));
    }

    /// Replaces the known addresses of a peer by its latest self-report, if one is due. Addresses
    /// at which it answered our dials come first, since they are proven to work.
    fn apply_self_report(&mut self, peer: PeerId, now: Instant) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let Some(SelfReport {
            addresses,
            is_server,
        }) = entry.self_reports.take_due(now)
        else {
            return;
        };
        let dialled = entry
            .links
            .values()
            .filter(|link| link.direction == Direction::Outbound);
        // A hole that was punched for us is of no use later, or to anybody else.
        let is_behind_nat = addresses.iter().any(address::is_circuit);
        let answered = dialled
            .filter(|link| {
                !is_behind_nat && !link.is_punched() && link.prefix != Some(BEHIND_HOMES)
            })
            .map(|link| link.address.clone());
        let mut known: Vec<Multiaddr> = Vec::new();
        for address in answered.chain(addresses) {
            if known.len() < ADDRESSES_PER_PEER_MAX && !known.contains(&address) {
                known.push(address);
            }
        }
        let id = identity::libp2p_of(peer);
        let kademlia = &mut self.swarm.behaviour_mut().kademlia;
        match entry
            .best_link()
            .filter(|(_, link)| is_server && !link.is_relayed())
        {
            Some((_, link)) => kademlia.admit(id, entry.owner.or(link.prefix), &known),
            None => kademlia.remove(&id),
        }
        self.discovery.replace(peer, known, now);
    }

    /// Why we cannot work with a peer: another network or other software. `None` if we can.
    fn incompatibility(&self, info: &identify::Info) -> Option<DialError> {
        let speaks = |wanted: StreamProtocol| info.protocols.contains(&wanted);
        if info.protocol_version == self.names.identity() && speaks(self.names.direct()) {
            return None;
        }
        Some(match names::network_of(&info.protocol_version) {
            Some(theirs) if theirs != self.names.network() => DialError::OtherNetwork {
                theirs: theirs.into(),
                ours: self.names.network().into(),
            },
            _ => DialError::NotPocketmesh,
        })
    }

    /// Disconnects a peer that is not on our network.
    ///
    /// If we dialled, we disconnect at once. If the peer dialled, it gets a moment to run the same
    /// check, so that both sides can report the reason.
    fn reject(&mut self, peer: PeerId, reason: DialError) {
        self.warn_once(
            peer,
            "disconnecting a peer that is not on this network",
            &reason,
        );
        self.discovery.forget(&peer);
        self.shared.fail(reason.clone());
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        entry.dial_error = reason;
        let grace = if entry.is_outbound() {
            Duration::ZERO
        } else {
            REJECTION_GRACE
        };
        entry.phase = Phase::Rejected {
            at: Instant::now() + grace,
        };
        self.advance(peer, Instant::now());
    }

    pub(super) fn on_ping(&mut self, id: &libp2p::PeerId, result: Result<Duration, ping::Failure>) {
        let Some(peer) = identity::ours_of(id) else {
            return;
        };
        match result {
            Ok(round_trip) => {
                if let Some(entry) = self.peers.get_mut(&peer) {
                    entry.round_trip = Some(round_trip);
                }
            }
            // The host may have disappeared, or the answer may wait behind bulk data.
            Err(ping::Failure::Timeout | ping::Failure::Other { .. }) => self.suspect(peer),
            Err(ping::Failure::Unsupported) => {}
        }
    }

    /// Closes all connections with a peer, and does not dial it for `pause`.
    pub(super) fn disconnect(&mut self, peer: PeerId, pause: Duration, reason: &str) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        let _connection = spans::enter(None, Some(identity::libp2p_of(peer)));
        tracing::debug!(reason, ?pause, "disconnecting");
        entry.pause = pause;
        entry.is_dismissed = true;
        if let Phase::Live(live) = &mut entry.phase {
            live.stop = None;
        }
        // An error means that no connection was left to close.
        let _ = self.swarm.disconnect_peer_id(identity::libp2p_of(peer));
    }

    pub(super) fn disconnect_all(&mut self) {
        let peers: Vec<PeerId> = self.peers.keys().copied().collect();
        peers
            .into_iter()
            .for_each(|peer| self.disconnect(peer, Duration::ZERO, "this device goes offline"));
    }

    /// Bans a peer that broke the rules: lowers its gossip score, disconnects it and refuses it for
    /// a while.
    pub(super) fn ban(&mut self, peer: PeerId, kind: &'static str, detail: &dyn std::fmt::Display) {
        self.warn_once(peer, kind, detail);
        let id = identity::libp2p_of(peer);
        let behaviour = self.swarm.behaviour_mut();
        behaviour
            .gossip
            .set_application_score(&id, gossip::GRAYLIST);
        behaviour.gate.ban(id, self.config.limits.ban);
        self.disconnect(peer, self.config.limits.ban, kind);
    }
}

/// How we heard of a peer that has just connected, if we had not heard of it before.
fn via(origin: Option<&Origin>, endpoint: &ConnectedPoint) -> Via {
    match origin {
        Some(Origin::User(_)) => Via::Manual,
        Some(Origin::BootstrapPeer(_)) => Via::Bootstrap,
        Some(Origin::Member) => Via::Saved,
        _ if endpoint.is_listener() => Via::Inbound,
        _ => Via::Kademlia { from: None },
    }
}
