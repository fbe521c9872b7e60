//! Keeps reservations at relays, through which others reach this peer. specs/protocol/nat.md §3.

use super::Driver;
use crate::{
    address::{self, Socket},
    discovery::backoff,
    identity,
    peers::{Peer, Reservation},
};
use libp2p::{Multiaddr, core::transport::ListenerId, relay::client};
use pocketmesh_types::{Direction, Nat, PeerId};
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant},
};

/// With two relays, this peer stays reachable while one of them fails.
const RELAYS_WANTED: usize = 2;
/// The relays at which we look for a peer without an address. A small mesh has no more. *Guess*.
const RELAYS_TRIED_MAX: usize = 4;
/// The pause after a reservation has ended or failed. The first is short: the request may have
/// taken a dead connection, and a home refuses us until it has identified us.
const PAUSE_FIRST: Duration = Duration::from_secs(2);
const PAUSE_LAST: Duration = Duration::from_secs(60);

impl Driver {
    /// Asks the public relays among our neighbours until we have enough: bootstrap peers first,
    /// then the nearest. Returns the addresses to advertise.
    pub(super) fn keep_reservations(&mut self, now: Instant) -> Vec<Multiaddr> {
        // Peers on our own network can dial us, unless we do not listen at all.
        let accepts_local = self.config.listen.is_empty();
        let believed = self.believed_relays();
        let mut relays: Vec<_> = self
            .peers
            .iter_mut()
            .filter(|(_, entry)| entry.roles.is_relay && !entry.roles.is_home)
            .filter(|(peer, _)| !self.shared.meters.relayed.is_denied(peer))
            .filter_map(|(peer, entry)| {
                let known = self.discovery.addresses_of(peer);
                Some((circuit(*peer, entry, known)?, entry))
            })
            .filter(|(circuit, _)| accepts_local || address::prefix(circuit).is_some())
            .filter(|(_, entry)| !entry.reservation.is_refused(now))
            .collect();
        let is_believed = |circuit: &Multiaddr| {
            address::relay_of(circuit).is_some_and(|relay| believed.contains(&relay))
        };
        relays.sort_by_key(|(circuit, entry)| {
            let is_new = entry.reservation.listener().is_none();
            (
                !is_believed(circuit),
                is_new,
                entry.round_trip.unwrap_or(Duration::MAX),
            )
        });
        let mut accepted = Vec::new();
        for (circuit, entry) in relays.into_iter().take(RELAYS_WANTED) {
            match entry.reservation {
                Reservation::Accepted(_) => accepted.push(circuit),
                Reservation::Requested(_) => {}
                Reservation::None | Reservation::Refused { .. } => {
                    let listener = self.swarm.listen_on(circuit);
                    entry.reservation = listener.map_or(Reservation::None, Reservation::Requested);
                }
            }
        }
        self.reserve_at_homes(now);
        let relays = self.relays_in_use(|_| true);
        self.shared.meters.relayed.set_relays(relays);
        // A worker that came through another relay could check nothing, so that one is a standby.
        if accepted.iter().any(is_believed) {
            accepted.retain(is_believed);
        }
        accepted.sort();
        accepted
    }

    /// The relays whose word on addresses counts. In a closed mesh, addresses do not matter.
    fn believed_relays(&self) -> BTreeSet<PeerId> {
        let neighbours = self.peers.iter();
        neighbours
            .filter(|(_, entry)| entry.roles.is_relay && entry.owner.is_none())
            .map(|(&relay, _)| relay)
            .filter(|&relay| self.is_bootstrap(relay))
            .collect()
    }

    /// The addresses through some public relays at which `sought` may have a reservation. They are
    /// drawn anew each time, so repeated dials try them all.
    pub(super) fn likely_circuits(&self, sought: PeerId) -> Vec<Multiaddr> {
        let neighbours = self
            .peers
            .iter()
            .filter(|(_, entry)| entry.roles.is_relay && !entry.roles.is_home)
            .filter_map(|(&relay, entry)| Some((relay, through(relay, entry)?)));
        // The few neighbours of a frugal device may include no relay of that peer.
        let book = self.shared.book.lock();
        let members = book
            .iter()
            .filter(|(member, _)| !self.peers.contains_key(member))
            .filter_map(|(member, listing)| {
                let socket = most_dialable(&listing.public)?;
                Some((member, address::circuit(socket, member)))
            });
        let mut circuits: Vec<_> = neighbours
            .chain(members)
            .filter(|(relay, _)| ![sought, self.shared.me].contains(relay))
            .filter(|(relay, _)| !self.shared.meters.relayed.is_denied(relay))
            .map(|(_, circuit)| circuit)
            .collect();
        let order = RandomState::new();
        circuits.sort_by_key(|circuit| order.hash_one(circuit));
        circuits.truncate(RELAYS_TRIED_MAX);
        circuits
    }

    /// Lets every home among our neighbours introduce us to its own. Nobody else can dial a home,
    /// so these addresses are not advertised.
    fn reserve_at_homes(&mut self, now: Instant) {
        for (&peer, entry) in &mut self.peers {
            let is_due =
                entry.reservation.listener().is_none() && !entry.reservation.is_refused(now);
            if is_due
                && entry.roles.is_home
                && entry.roles.is_relay
                && entry.is_live()
                && !self.shared.meters.relayed.is_denied(&peer)
                && let Some(circuit) = through(peer, entry)
            {
                let listener = self.swarm.listen_on(circuit);
                entry.reservation = listener.map_or(Reservation::None, Reservation::Requested);
            }
        }
    }

    /// Ends the reservations that the owner's lists forbid, so that their clients look for another
    /// relay. Only the end of its connection ends a reservation. The peers may connect again.
    pub(super) fn end_forbidden_reservations(&mut self) {
        let relayed = &self.shared.meters.relayed;
        let forbidden: Vec<PeerId> = self
            .peers
            .iter()
            .filter(|(peer, entry)| {
                let is_our_relay = entry.reservation.listener().is_some();
                (entry.is_client && relayed.refuses_client(peer))
                    || (is_our_relay && relayed.is_denied(peer))
            })
            .map(|(peer, _)| *peer)
            .collect();
        for peer in forbidden {
            self.disconnect(peer, Duration::ZERO, "its reservation is forbidden");
        }
    }

    /// A home relays only for peers that know introductions. Others would advertise it in place of
    /// a public relay.
    pub(super) fn update_guests(&mut self) {
        let is_home = self.shared.reachability.lock().nat != Nat::Open;
        let guests = self
            .peers
            .iter()
            .filter(|(_, entry)| entry.roles.introduces);
        let guests = is_home.then(|| guests.map(|(peer, _)| identity::libp2p_of(*peer)).collect());
        self.swarm.behaviour_mut().relay.set_guests(guests);
    }

    /// We have given a reservation to a peer.
    pub(super) fn on_client(&mut self, id: &libp2p::PeerId) {
        if let Some(entry) = identity::ours_of(id).and_then(|peer| self.peers.get_mut(&peer)) {
            entry.is_client = true;
        }
    }

    /// A relay has accepted our request.
    pub(super) fn on_reserved(&mut self, listener: ListenerId) {
        if let Some(relay) = self.relay_behind(listener) {
            relay.reservation = Reservation::Accepted(listener);
        }
        let mut peers = self.peers.iter();
        if let Some((&relay, _)) = peers.find(|(_, it)| it.reservation.listener() == Some(listener))
        {
            self.forget_limit(relay, self.shared.me);
        }
    }

    /// A relay has refused our request, or its connection has closed.
    pub(super) fn on_reservation_ended(&mut self, listener: ListenerId) {
        if let Some(relay) = self.relay_behind(listener) {
            let pause = backoff(PAUSE_FIRST, relay.reservations_ended, PAUSE_LAST);
            relay.reservations_ended += 1;
            relay.reservation = Reservation::Refused {
                until: Instant::now() + pause,
            };
        }
    }

    /// Bans a relay whose reservation does not last as long as its connection. Each renewal would
    /// cost us traffic and memory.
    pub(super) fn on_circuit_event(&mut self, event: Result<client::Event, libp2p::PeerId>) {
        tracing::debug!(?event, "using a relay");
        let (Err(relay)
        | Ok(client::Event::ReservationReqAccepted {
            relay_peer_id: relay,
            renewal: true,
            ..
        })) = event
        else {
            return;
        };
        if let Some(relay) = identity::ours_of(&relay) {
            self.ban(
                relay,
                "a relay broke the rules",
                &"its reservation has a wrong expiry",
            );
        }
    }

    fn relay_behind(&mut self, listener: ListenerId) -> Option<&mut Peer> {
        self.peers
            .values_mut()
            .find(|entry| entry.reservation.listener() == Some(listener))
    }

    /// The relays that carry a connection of ours, or that hold a reservation and `count`.
    pub(super) fn relays_in_use(&self, count: fn(&Peer) -> bool) -> BTreeSet<PeerId> {
        let links = self.peers.values().flat_map(|entry| entry.links.values());
        let carrying = links.filter_map(|link| address::relay_of(&link.address));
        let holding = self
            .peers
            .iter()
            .filter(|(_, entry)| entry.reservation.listener().is_some() && count(entry));
        carrying.chain(holding.map(|(peer, _)| *peer)).collect()
    }
}

/// The address through a relay that has answered our dial.
fn circuit(relay: PeerId, entry: &Peer, known: &[Multiaddr]) -> Option<Multiaddr> {
    let dialled = entry
        .links
        .values()
        .filter(|link| link.direction == Direction::Outbound);
    let answered = dialled.filter_map(|link| Socket::of(&link.address)).min()?;
    let best = most_dialable(known).unwrap_or(answered);
    Some(address::circuit(best, relay))
}

/// Everybody can dial IPv4 and TCP, so we prefer those among the public addresses.
fn most_dialable(addresses: &[Multiaddr]) -> Option<Socket> {
    addresses
        .iter()
        .filter_map(Socket::of)
        .filter(Socket::is_public)
        .min_by_key(|socket| (socket.ip.is_ipv6(), *socket))
}

/// The address through a neighbour, which works while we are connected with it.
pub(super) fn through(relay: PeerId, entry: &Peer) -> Option<Multiaddr> {
    let socket = Socket::of(&entry.direct_link()?.address)?;
    Some(address::circuit(socket, relay))
}
