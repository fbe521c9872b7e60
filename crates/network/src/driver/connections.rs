//! Connections open and close, and peers identify themselves.

use super::{
    Driver,
    dials::{self, Origin},
};
use crate::{
    address::ADDRESSES_PER_PEER_MAX,
    dial::DialError,
    gossip, identity, names,
    peers::{self, Link, Peer, Phase, Transient},
    self_report::SelfReport,
};
use libp2p::{
    Multiaddr,
    core::ConnectedPoint,
    identify, ping,
    swarm::{ConnectionId, StreamProtocol},
};
use pocketmesh_types::{Direction, PeerId, Via};
use std::time::{Duration, Instant};

/// A peer from another network that dialled us gets this long to notice the mismatch itself.
const REJECTION_GRACE: Duration = Duration::from_secs(1);

impl Driver {
    pub(super) fn on_established(
        &mut self,
        id: libp2p::PeerId,
        connection: ConnectionId,
        endpoint: &ConnectedPoint,
    ) {
        // The gate admits ed25519 keys only.
        let Some(peer) = identity::ours_of(&id) else {
            return;
        };
        let attempt = self.dials.remove(&connection);
        let origin = attempt.map(|attempt| attempt.origin);
        self.learn(peer, via(origin.as_ref(), endpoint));
        let direction = if endpoint.is_dialer() {
            Direction::Outbound
        } else {
            Direction::Inbound
        };
        let address = dials::without_peer(endpoint.get_remote_address());
        let now = Instant::now();
        let entry = self
            .peers
            .entry(peer)
            .or_insert_with(|| Peer::new(now, now + self.limits.identify_within));
        let is_new = entry.links.is_empty();
        entry.links.insert(
            connection,
            Link {
                address,
                direction,
                instance: None,
            },
        );
        match origin {
            Some(Origin::Transient(_)) if is_new => {
                entry.transient = Some(Transient {
                    messages: 0,
                    since: Instant::now(),
                });
            }
            Some(Origin::Transient(_)) | None => {}
            // This connection is wanted permanently, not for one bid or offer.
            Some(_) => entry.transient = None,
        }
        match origin {
            Some(Origin::User(reply)) if entry.is_live() => drop(reply.send(Ok(peer))),
            Some(Origin::User(reply)) => entry.dialled.push(reply),
            Some(Origin::BootstrapPeer(index)) => self.bootstrap_peers[index].answered(peer, now),
            Some(Origin::Candidate(_) | Origin::Transient(_)) | None => {}
        }
        if direction == Direction::Inbound {
            self.evict_useless(now);
        }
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
        let Some(mut entry) = self.peers.remove(&peer) else {
            return;
        };
        entry.answer(&Err(entry.dial_error.clone()));
        let now = Instant::now();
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
        let Some(peer) = identity::ours_of(id).filter(|peer| self.peers.contains_key(peer)) else {
            return;
        };
        if let Some(reason) = self.incompatibility(&info) {
            return self.reject(peer, reason);
        }
        let now = Instant::now();
        let is_server = info.protocols.contains(&self.names.kademlia());
        let addresses = self
            .swarm
            .behaviour()
            .kademlia
            .dial_filter()
            .filter(info.listen_addrs);
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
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
        self.look_for_double(peer, connection, &info.protocols);
        self.apply_self_report(peer, now);
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        if matches!(entry.phase, Phase::Unidentified { .. }) {
            // Its first identify: the peer is on our network.
            entry.phase = Phase::Waiting { until: now };
            self.discovery.on_connected(&peer, now);
            self.advance(peer, now);
        }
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
        let answered = dialled.map(|link| link.address.clone());
        let mut known: Vec<Multiaddr> = Vec::new();
        for address in answered.chain(addresses) {
            if known.len() < ADDRESSES_PER_PEER_MAX && !known.contains(&address) {
                known.push(address);
            }
        }
        if is_server {
            self.swarm
                .behaviour_mut()
                .kademlia
                .set_addresses(identity::libp2p_of(peer), &known);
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

    pub(super) fn on_ping(
        &mut self,
        id: &libp2p::PeerId,
        connection: ConnectionId,
        result: Result<Duration, ping::Failure>,
    ) {
        match result {
            Ok(round_trip) => {
                if let Some(entry) =
                    identity::ours_of(id).and_then(|peer| self.peers.get_mut(&peer))
                {
                    entry.round_trip = Some(round_trip);
                }
            }
            // The host or its network has disappeared without closing the connection.
            Err(ping::Failure::Timeout) => drop(self.swarm.close_connection(connection)),
            Err(_) => {}
        }
    }

    /// Closes all connections with a peer, and does not dial it for `pause`.
    pub(super) fn disconnect(&mut self, peer: PeerId, pause: Duration) {
        let Some(entry) = self.peers.get_mut(&peer) else {
            return;
        };
        entry.pause = pause;
        if let Phase::Live(live) = &mut entry.phase {
            live.stop = None;
        }
        // An error means that no connection was left to close.
        let _ = self.swarm.disconnect_peer_id(identity::libp2p_of(peer));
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
        behaviour.ban(id, self.limits.ban);
        self.disconnect(peer, self.limits.ban);
    }
}

/// How we heard of a peer that has just connected, if we had not heard of it before.
fn via(origin: Option<&Origin>, endpoint: &ConnectedPoint) -> Via {
    match origin {
        Some(Origin::User(_)) => Via::Manual,
        Some(Origin::BootstrapPeer(_)) => Via::Bootstrap,
        _ if endpoint.is_listener() => Via::Inbound,
        _ => Via::Kademlia { from: None },
    }
}
