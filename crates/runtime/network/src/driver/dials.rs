//! Dials addresses given by the user, bootstrap addresses and discovered peers.

use super::{Driver, Finished, relays, spans};
use crate::{
    address::{self, Socket, Transport},
    connectivity::Event,
    dial::{self, DialError, Target},
    discovery::{BootstrapPeer, ConnectionsByDepth, DIALLING_MAX, FEW_PEERS},
    identity,
    line::Window,
    peers::{DialReply, Peer, Phase},
};
use libp2p::{
    Multiaddr,
    swarm::{
        ConnectionId, DialError as SwarmError,
        dial_opts::{DialOpts, PeerCondition},
    },
};
use pocketmesh_types::{Exclusion, Nat, PeerId, Prefix, Via};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// Concurrent dials of user-given and bootstrap addresses.
const ATTEMPTS_MAX: usize = 256;
/// Recent dials of one peer: at its known addresses, and at those of an offer or a record.
const ATTEMPTS_PER_PEER_MAX: usize = 2;
/// After this time, a dial no longer stands in the way of another one through a relay. The relay
/// may have refused it long ago, while a private address of the peer keeps it waiting.
const CIRCUIT_RETRY: Window = Window::new(Duration::from_secs(2), 12);
/// How long a device that saves data waits for a reachable member, before it tries other ways.
const HEAD_START: Duration = Duration::from_secs(2);

/// How often a feeler checks a candidate, as in Bitcoin. Source: Heilman et al., 2015.
pub(super) const FEELER_INTERVAL: Duration = Duration::from_secs(120);

/// Why a dial is made.
#[derive(Debug)]
pub(crate) enum Origin {
    /// The user asked for it and waits for the outcome.
    User(DialReply),
    /// The bootstrap address with this index.
    BootstrapPeer(usize),
    Candidate(PeerId),
    /// To place a bid, to publish an offer on its topic, or to see whether the peer is alive.
    Transient(PeerId),
    /// A relay has named a home, which may become a neighbour.
    Home,
    /// The address is in a member's listing, or in a reply.
    Member,
}

/// A dial in progress.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) origin: Origin,
    expected: Option<libp2p::PeerId>,
    /// The address being dialled, followed by those to try next.
    addresses: VecDeque<Multiaddr>,
    /// The addresses of a discovered peer, which are all dialled at once.
    at_once: Vec<Multiaddr>,
    /// The address as given, for log lines and errors.
    given: Multiaddr,
    began: Instant,
}

impl Attempt {
    pub(super) fn peer(&self) -> Option<PeerId> {
        identity::ours_of(self.expected.as_ref()?)
    }

    /// On the internet, a member lists TCP only at addresses that anybody can dial.
    fn calls_reachable_member(&self) -> bool {
        let sockets = self.at_once.iter().filter_map(Socket::of);
        let mut sockets = sockets.filter(Socket::is_public);
        matches!(self.origin, Origin::Member) && sockets.any(|it| it.transport == Transport::Tcp)
    }
}

/// A caller that waits for a connection.
pub(super) struct Awaited {
    pub(super) peer: PeerId,
    pub(super) since: Instant,
    pub(super) reply: oneshot::Sender<()>,
}

impl Driver {
    /// Dials an address that a person gave, on the command line or in the configuration.
    pub(super) fn dial(&mut self, origin: Origin, given: Multiaddr) {
        let target = match Target::parse(&given) {
            Ok(target) => target,
            Err(error) => return self.give_up(origin, error),
        };
        if target.peer == Some(*self.swarm.local_peer_id()) {
            return self.give_up(origin, DialError::Own(given));
        }
        let known = target.peer.as_ref().and_then(identity::ours_of);
        if let (Origin::User(_), Some(peer)) = (&origin, known)
            && self.peers.get(&peer).is_some_and(|peer| peer.is_live())
        {
            return self.succeed(origin, peer);
        }
        if self.dials.len() + self.tasks.len() >= ATTEMPTS_MAX + self.peers.len() {
            return self.give_up(
                origin,
                DialError::Denied("too many dials are under way".into()),
            );
        }
        let attempt = Attempt {
            origin,
            expected: target.peer,
            addresses: VecDeque::new(),
            at_once: Vec::new(),
            given,
            began: Instant::now(),
        };
        self.tasks
            .spawn(async move { Finished::Resolved(attempt, target.resolve().await) });
    }

    pub(super) fn on_resolved(
        &mut self,
        mut attempt: Attempt,
        outcome: Result<Vec<Multiaddr>, DialError>,
    ) {
        match outcome {
            Ok(mut addresses) => {
                // When a peer dials itself, both ends hang up and either error may come first. We
                // filter our own addresses out to report the right one.
                let filter = self.swarm.behaviour().kademlia.dial_filter();
                addresses.retain(|address| !filter.is_own(address));
                if matches!(attempt.origin, Origin::Member) {
                    // A member has chosen the name, which may lead into this machine.
                    let is_allowed = |it: Socket| it.is_public() || it.is_routed_privately();
                    addresses.retain(|address| Socket::of(address).is_some_and(is_allowed));
                }
                attempt.addresses = addresses.into();
                let own = DialError::Own(attempt.given.clone());
                self.try_next(attempt, own);
            }
            Err(error) => {
                tracing::debug!(address = %attempt.given, %error, "failed to resolve an address");
                self.give_up(attempt.origin, error);
            }
        }
    }

    /// Dials the next address. If none is left, the attempt fails with `error`.
    fn try_next(&mut self, attempt: Attempt, error: DialError) {
        let Some(address) = attempt.addresses.front().cloned() else {
            return self.give_up(attempt.origin, error);
        };
        let opts = match attempt.expected {
            Some(peer) => DialOpts::peer_id(peer)
                .condition(PeerCondition::Always)
                .addresses(vec![address])
                .build(),
            None => DialOpts::unknown_peer_id().address(address).build(),
        };
        self.begin(attempt, opts);
    }

    fn begin(&mut self, attempt: Attempt, opts: DialOpts) {
        let connection = opts.connection_id();
        let peer = attempt.expected;
        let _connection = spans::enter(Some(connection), peer);
        let addresses = attempt
            .addresses
            .front()
            .into_iter()
            .chain(&attempt.at_once);
        tracing::debug!(addresses = ?Vec::from_iter(addresses.clone()), "dialling");
        let dialled = Event::Dialled(addresses.filter_map(Socket::of).collect());
        self.connectivity.note(Instant::now(), dialled);
        self.dials.insert(connection, attempt);
        if let Err(error) = self.swarm.dial(opts) {
            self.on_dial_failed(connection, peer, &error);
        }
    }

    pub(super) fn on_dial_failed(
        &mut self,
        connection: ConnectionId,
        found: Option<libp2p::PeerId>,
        error: &SwarmError,
    ) {
        let _connection = spans::enter(Some(connection), found);
        // Kademlia also dials by itself; those dials have no attempt.
        let Some(mut attempt) = self.dials.remove(&connection) else {
            return;
        };
        let reached = found.as_ref().and_then(identity::ours_of);
        if let (SwarmError::Denied { .. }, Some(peer)) = (error, reached)
            && self.peers.get(&peer).is_some_and(|peer| peer.is_live())
        {
            // The swarm refused a surplus connection with a peer that is connected already.
            return self.succeed(attempt.origin, peer);
        }
        tracing::debug!(address = %attempt.given, %error, "a dial failed");
        if let SwarmError::Transport(failures) = error {
            let relays = failures.iter().filter_map(|(at, _)| address::relay_of(at));
            relays.for_each(|relay| self.suspect(relay));
        }
        if let (Origin::Member, SwarmError::WrongPeerId { address, obtained }) =
            (&attempt.origin, error)
            && !self.swarm.is_connected(obtained)
        {
            // It has passed the door, so it is a member's new device at the address of the old one.
            self.dial(Origin::Member, without_peer(address));
        }
        attempt.addresses.pop_front();
        let error = match self.exclusion_in(&attempt.origin, error) {
            Some(exclusion) => DialError::Excluded(exclusion),
            None => dial::explain(&attempt.given, attempt.expected, error),
        };
        self.try_next(attempt, error);
    }

    /// Why a closed mesh has refused a dial, if it has.
    fn exclusion_in(&self, origin: &Origin, error: &SwarmError) -> Option<Exclusion> {
        let SwarmError::Transport(failures) = error else {
            return None;
        };
        let mut answers = self.shared.door.answers.lock();
        let refusal = failures
            .iter()
            .find_map(|(at, _)| answers.take_refusal(at))?;
        // A peer that has announced itself next door may belong to any mesh.
        if !matches!(origin, Origin::Candidate(peer) | Origin::Transient(peer) if self.discovery.via(peer) == Some(Via::Mdns))
        {
            answers.exclusion = Some(refusal);
        }
        Some(refusal)
    }

    fn succeed(&mut self, origin: Origin, peer: PeerId) {
        match origin {
            // The caller may have stopped waiting for the reply.
            Origin::User(reply) => drop(reply.send(Ok(peer))),
            Origin::BootstrapPeer(index) => {
                self.bootstrap_peers[index].answered(peer, Instant::now())
            }
            Origin::Candidate(_) | Origin::Transient(_) | Origin::Home | Origin::Member => {}
        }
    }

    fn give_up(&mut self, origin: Origin, error: DialError) {
        let now = Instant::now();
        match origin {
            Origin::User(reply) => drop(reply.send(Err(error))),
            Origin::BootstrapPeer(index) => self.on_bootstrap_failed(index, &error, now),
            Origin::Home | Origin::Member => {}
            Origin::Candidate(peer) | Origin::Transient(peer) => {
                self.discovery.on_dial_failed(&peer, now)
            }
        }
    }

    fn on_bootstrap_failed(&mut self, index: usize, error: &DialError, now: Instant) {
        // Only a public peer makes up for this one, and a frugal peer needs few of them.
        let connected = match self.count(Peer::is_public) {
            1.. if self.config.frugal => FEW_PEERS,
            public => public,
        };
        let bootstrap_peer = &mut self.bootstrap_peers[index];
        if matches!(error, DialError::Own(_)) {
            bootstrap_peer.peer = Some(self.shared.me);
        }
        let is_own = bootstrap_peer.peer == Some(self.shared.me);
        // Our own id at an address on which we do not listen may be a copy of our key.
        let filter = self.swarm.behaviour().kademlia.dial_filter();
        if !is_own || !filter.is_own(&without_peer(&bootstrap_peer.address)) {
            self.shared.fail(error.clone());
        }
        if bootstrap_peer.failed(now, connected) && !is_own {
            tracing::warn!(
                address = %bootstrap_peer.address,
                %error,
                "no answer at a bootstrap address; trying again later"
            );
        }
    }

    /// Whether a frugal device saves data, and has a public neighbour or is about to get one.
    /// Measured: a second connection costs 9 kB, and a dial over QUIC that nobody answers 12 kB.
    pub(super) fn spares_dials(&self, now: Instant) -> bool {
        if !self.config.frugal || !self.rules.borrow().saves_data {
            return false;
        }
        let mut recent = self.dials.values().filter(|it| now < it.began + HEAD_START);
        recent.any(Attempt::calls_reachable_member)
            || self.count(|it| it.is_public() || matches!(it.phase, Phase::Unidentified { .. })) > 0
    }

    /// Dials an address at once, and keeps it as a bootstrap address.
    pub(super) fn add_bootstrap(&mut self, address: Multiaddr) {
        let now = Instant::now();
        let known = self
            .bootstrap_peers
            .iter()
            .position(|it| it.address == address);
        let index = known.unwrap_or_else(|| {
            self.bootstrap_peers
                .push(BootstrapPeer::new(address.clone(), now));
            self.bootstrap_peers.len() - 1
        });
        let bootstrap_peer = &mut self.bootstrap_peers[index];
        bootstrap_peer.is_removed = false;
        bootstrap_peer.retry(now);
        if bootstrap_peer.due(now) {
            self.dial(Origin::BootstrapPeer(index), address);
        }
    }

    pub(super) fn remove_bootstrap(&mut self, address: &Multiaddr) {
        for bootstrap_peer in &mut self.bootstrap_peers {
            bootstrap_peer.is_removed |= bootstrap_peer.address == *address;
        }
    }

    /// Dials each bootstrap address whose peer is not connected.
    pub(super) fn dial_bootstrap_peers(&mut self, now: Instant) {
        let has_enough = self.count(Peer::is_public) >= self.config.limits.outbound_target;
        if (self.config.frugal && has_enough) || self.spares_dials(now) {
            return;
        }
        for index in 0..self.bootstrap_peers.len() {
            let bootstrap_peer = &mut self.bootstrap_peers[index];
            let is_connected =
                |peer: &PeerId| *peer == self.shared.me || self.peers.contains_key(peer);
            if bootstrap_peer.peer.as_ref().is_some_and(is_connected) || !bootstrap_peer.due(now) {
                continue;
            }
            let address = bootstrap_peer.address.clone();
            self.dial(Origin::BootstrapPeer(index), address);
        }
    }

    /// Dials discovered peers until we have enough outbound connections.
    pub(super) fn dial_candidates(&mut self, now: Instant) {
        let outbound = self.chosen_count();
        let dialling = self
            .dials
            .values()
            .filter(|attempt| matches!(attempt.origin, Origin::Candidate(_)))
            .count();
        let wanted = self
            .config
            .limits
            .outbound_target
            .saturating_sub(outbound + dialling);
        let room = wanted.min(DIALLING_MAX.saturating_sub(dialling));
        if room == 0 || self.swarm.behaviour().gate.is_closed {
            return;
        }
        let peers = &self.peers;
        let mut connections = ConnectionsByDepth::new(self.shared.me);
        let dialled = self
            .dials
            .values()
            .filter_map(|attempt| match attempt.origin {
                Origin::Candidate(peer) => Some(peer),
                _ => None,
            });
        let chosen = peers
            .iter()
            .filter(|(_, entry)| entry.transient.is_none())
            .map(|(peer, _)| *peer);
        chosen
            .chain(dialled)
            .for_each(|peer| connections.add(&peer));
        let full = self.full_prefixes();
        let door = &self.shared.door;
        let is_busy = |peer: &PeerId, addresses: &[Multiaddr]| {
            let direct = addresses.iter().filter_map(address::direct_ip);
            let mut prefixes = direct
                .filter_map(address::prefix_of)
                .chain(door.owner(peer));
            peers.contains_key(peer) || prefixes.any(|prefix| full.contains(&prefix))
        };
        for (peer, mut addresses) in self.discovery.due(now, room, is_busy, connections) {
            if self.config.frugal {
                address::prefer_tcp(&mut addresses);
            }
            self.dial_peer(Origin::Candidate(peer), peer, addresses);
        }
    }

    /// The number of peers that we have chosen as neighbours.
    pub(super) fn chosen_count(&self) -> usize {
        self.count(Peer::is_chosen)
    }

    /// The prefixes from which we choose no further neighbours. These places are always scarce: an
    /// attacker who has them all decides what we hear.
    pub(super) fn full_prefixes(&self) -> BTreeSet<Prefix> {
        let mut counts = BTreeMap::<Prefix, usize>::new();
        let chosen = self.peers.values().filter(|entry| entry.is_chosen());
        for prefix in chosen.filter_map(Peer::group) {
            *counts.entry(prefix).or_default() += 1;
        }
        counts.retain(|_, count| *count >= self.config.limits.connections_per_prefix);
        counts.into_keys().collect()
    }

    /// Dials the partners that are not connected.
    pub(super) fn dial_partners(&mut self, now: Instant) {
        for peer in self.partners.clone() {
            if !self.peers.contains_key(&peer)
                && let Some(addresses) = self.discovery.take_if_due(&peer, now)
            {
                self.reach(peer, addresses);
            }
        }
    }

    /// Checks one candidate from time to time, even if we have enough neighbours. So invented peers
    /// leave the candidates, and live ones enter the table and the anchors.
    pub(super) fn dial_feeler(&mut self, now: Instant) {
        if now < self.next_feeler || self.chosen_count() == 0 {
            return;
        }
        // A frugal peer does this only to find a relay.
        let found = self.shared.reachability.lock().clone();
        let lacks_relay = found.relays.is_empty() && !matches!(found.nat, Nat::Open | Nat::Unknown);
        if self.config.frugal && !lacks_relay {
            return;
        }
        self.next_feeler = now + FEELER_INTERVAL;
        if let Some((peer, addresses)) = self.discovery.take_feeler(now) {
            self.reach(peer, addresses);
        }
    }

    /// Connects to a peer for a bid or an offer, at the addresses that a third party gave and at
    /// those we know.
    pub(super) fn reach(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) {
        if peer == self.shared.me || self.peers.contains_key(&peer) {
            return;
        }
        if self.relies_on_homes() {
            self.approach(peer);
        }
        let known = self.discovery.addresses_of(&peer).to_vec();
        let filter = self.swarm.behaviour().kademlia.dial_filter();
        let mut addresses = filter.filter(addresses.into_iter().chain(known));
        // A dial that is under way may have only addresses that the peer has left.
        let retry_after = self.shared.line.time(CIRCUIT_RETRY);
        let is_recent = |attempt: &Attempt| attempt.began.elapsed() < retry_after;
        addresses.retain(|address| {
            let mut same = self
                .dials_of(peer)
                .filter(|it| it.at_once.contains(address));
            same.all(|it| address::is_circuit(address) && !is_recent(it))
        });
        let is_repeated = addresses.is_empty() && self.is_dialling(peer);
        let recent = self.dials_of(peer).filter(|it| is_recent(it)).count();
        let has_room = self.dials.len() < ATTEMPTS_MAX && recent < ATTEMPTS_PER_PEER_MAX;
        if has_room && !is_repeated {
            self.dial_peer(Origin::Transient(peer), peer, addresses);
        }
    }

    fn dials_of(&self, peer: PeerId) -> impl Iterator<Item = &Attempt> {
        let id = Some(identity::libp2p_of(peer));
        self.dials.values().filter(move |it| it.expected == id)
    }

    pub(super) fn is_dialling(&self, peer: PeerId) -> bool {
        self.dials_of(peer).next().is_some()
    }

    /// Answers the callers that wait for a peer which is connected, or which we have given up.
    pub(super) fn report_reached(&mut self) {
        for Awaited { peer, since, reply } in std::mem::take(&mut self.awaited) {
            let entry = self.peers.get(&peer);
            // The dials of a lost peer overlap, so later ones would keep the caller for minutes.
            let is_dialling = self
                .dials_of(peer)
                .any(|it| it.began <= since + self.shared.line.time(CIRCUIT_RETRY));
            let is_under_way =
                entry.is_some() || is_dialling || self.approaches.contains_key(&peer);
            if entry.is_some_and(Peer::is_live) {
                // The caller may have stopped waiting for the reply.
                let _ = reply.send(());
            } else if is_under_way && !reply.is_closed() {
                self.awaited.push(Awaited { peer, since, reply });
            }
        }
    }

    /// Dials a client of a neighbour.
    pub(super) fn dial_through(&mut self, origin: Origin, relay: PeerId, peer: PeerId) {
        if let Some(entry) = self.peers.get(&relay)
            && let Some(circuit) = relays::through(relay, entry)
        {
            self.learn(peer, Via::Kademlia { from: Some(relay) });
            self.dial_peer(origin, peer, vec![circuit]);
        }
    }

    /// Dials a relayed peer on our own network, if it says that it is there. Many routers let no
    /// hole be punched between two of their own devices.
    pub(super) fn dial_locally(&mut self, peer: PeerId) {
        let mut addresses = self.discovery.addresses_of(&peer).to_vec();
        addresses.retain(|address| Socket::of(address).is_some_and(|socket| !socket.is_public()));
        if !addresses.is_empty() {
            self.dial_peer(Origin::Transient(peer), peer, addresses);
        }
    }

    /// Dials a peer at all given addresses and at those that Kademlia knows.
    pub(super) fn dial_peer(&mut self, origin: Origin, peer: PeerId, addresses: Vec<Multiaddr>) {
        let given = addresses.first().cloned().unwrap_or_else(Multiaddr::empty);
        let expected = identity::libp2p_of(peer);
        // Kademlia may be dialling too. That is enough for a candidate, for which nobody waits.
        let condition = match origin {
            Origin::Candidate(_) => PeerCondition::DisconnectedAndNotDialing,
            _ => PeerCondition::Always,
        };
        let opts = DialOpts::peer_id(expected)
            .condition(condition)
            .addresses(addresses.clone())
            .extend_addresses_through_behaviour()
            .build();
        self.begin(
            Attempt {
                origin,
                expected: Some(expected),
                addresses: VecDeque::new(),
                at_once: addresses,
                given,
                began: Instant::now(),
            },
            opts,
        );
    }
}

/// The address without a trailing `/p2p/…`.
pub(super) fn without_peer(address: &Multiaddr) -> Multiaddr {
    address::split_peer(address.clone()).0
}
