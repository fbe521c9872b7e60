//! Admission of connections: a libp2p behaviour that refuses banned peers, keys other than ed25519,
//! and too many connections from one public prefix, both at once and per second. It never closes a
//! connection that it has admitted.
//!
//! A prefix may be a classroom, or the NAT of a carrier. So it may exceed its share of a resource
//! while half of that resource is free. specs/protocol/network.md §6.
//!
//! In a closed mesh, the owner of a peer takes the place of the prefix once the handshake has ended.

use crate::{address, config::Limits, door::Door, identity};
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    multiaddr::Protocol,
    swarm::{
        ConnectionClosed, ConnectionDenied, ConnectionId, FromSwarm, ListenFailure,
        NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
        behaviour::ConnectionEstablished, dummy,
    },
};
use pocketmesh_types::{
    Prefix,
    fairness::{Bucket, Buckets, Rate},
};
use std::{
    collections::HashMap,
    task::{Context, Poll},
    time::{Duration, Instant},
};

/// Banned peers remembered. Identities are free, so a longer list would not stop an attacker.
const BANNED_MAX: usize = 4096;

/// How many connections one public prefix may set up. Each handshake costs some milliseconds of CPU
/// time. Guess: a household that starts all its machines at once.
const CONNECTION_RATE: Rate = Rate {
    burst: 32,
    per_second: 1,
};
/// Handshakes beyond that, for all prefixes together. Guess: a few percent of a core.
const SPARE_RATE: Rate = Rate {
    burst: 256,
    per_second: 8,
};
/// Connections beyond a prefix's share that are admitted only to be told so.
const SURPLUS_MAX: usize = 8;
/// Inbound circuits being set up. They leave some slots to direct connections.
const PENDING_CIRCUITS_MAX: usize = 24;
/// Prefixes whose rate is tracked. Those that have been quiet for a while are forgotten.
const TRACKED_PREFIXES_MAX: usize = 4096;

/// Why a connection was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the peer broke the rules and is banned for another {0} s")]
    Banned(u64),
    #[error("the peer's identity is not an ed25519 key")]
    OtherKey,
    #[error("there are already {0} connections with that address prefix")]
    PrefixFull(usize),
    #[error("too many connections were set up from that address prefix lately")]
    TooFrequent,
    #[error("the owner's rules keep this device offline: see `pocketmesh status --why`")]
    Offline,
    #[error("the peer is not the one that its relay has named")]
    OtherSource,
}

/// The admission rules and the counts that they need.
pub(crate) struct Behaviour {
    /// Whether everybody is refused.
    pub(crate) is_closed: bool,
    banned: HashMap<PeerId, Instant>,
    per_prefix: HashMap<Prefix, usize>,
    /// Inbound connections being set up. They count too: otherwise one prefix could take every slot
    /// with handshakes that never finish.
    pending: HashMap<ConnectionId, Prefix>,
    /// Inbound circuits being set up, with the peer that their relay names.
    circuits: HashMap<ConnectionId, PeerId>,
    /// Each with the prefix under which it counts.
    established: HashMap<ConnectionId, Option<Prefix>>,
    door: Door,
    limits: Limits,
    started: Instant,
    rates: Buckets<Prefix>,
    spare_rate: Bucket,
}

impl Behaviour {
    pub(crate) fn new(limits: Limits, door: Door) -> Self {
        Self {
            is_closed: false,
            banned: HashMap::new(),
            per_prefix: HashMap::new(),
            pending: HashMap::new(),
            circuits: HashMap::new(),
            established: HashMap::new(),
            door,
            limits,
            started: Instant::now(),
            rates: Buckets::new(CONNECTION_RATE, TRACKED_PREFIXES_MAX),
            spare_rate: Bucket::full(SPARE_RATE, pocketmesh_types::Instant::default()),
        }
    }

    /// Refuses connections with `peer` for `span`.
    pub(crate) fn ban(&mut self, peer: PeerId, span: Duration) {
        let now = Instant::now();
        if self.banned.len() >= BANNED_MAX {
            self.banned.retain(|_, until| *until > now);
        }
        if self.banned.len() < BANNED_MAX {
            self.banned.insert(peer, now + span);
        }
    }

    fn check_peer(&mut self, peer: &PeerId) -> Result<(), Refusal> {
        if identity::ours_of(peer).is_none() {
            return Err(Refusal::OtherKey);
        }
        let Some(until) = self.banned.get(peer) else {
            return Ok(());
        };
        let left = until.saturating_duration_since(Instant::now());
        if left.is_zero() {
            self.banned.remove(peer);
            return Ok(());
        }
        Err(Refusal::Banned(left.as_secs() + 1))
    }

    fn check_open(&self) -> Result<(), Refusal> {
        if self.is_closed {
            Err(Refusal::Offline)
        } else {
            Ok(())
        }
    }

    /// The prefix under which a connection with `peer` counts.
    fn group(&self, peer: &PeerId, address: &Multiaddr) -> Option<Prefix> {
        let owner = identity::ours_of(peer).and_then(|peer| self.door.owner(&peer));
        owner.or(prefix(address))
    }

    fn count(&self, prefix: Option<Prefix>) -> usize {
        let count = prefix.and_then(|prefix| self.per_prefix.get(&prefix));
        count.copied().unwrap_or(0)
    }

    /// The connections beyond half of all slots.
    fn scarce_slots_taken(&self) -> usize {
        self.established
            .len()
            .saturating_sub(self.limits.connections as usize / 2)
    }

    /// Whether the newest connection takes a scarce slot beyond the share of its prefix.
    pub(crate) fn is_surplus(&self, connection: ConnectionId) -> bool {
        let prefix = self.established.get(&connection).copied().flatten();
        self.scarce_slots_taken() > 0 && self.count(prefix) > self.limits.connections_per_prefix
    }

    fn check_prefix(&self, prefix: Option<Prefix>) -> Result<(), Refusal> {
        self.check_open()?;
        let count = self.count(prefix);
        let is_within_share = count < self.limits.connections_per_prefix + SURPLUS_MAX;
        if is_within_share || self.scarce_slots_taken() < SURPLUS_MAX {
            Ok(())
        } else {
            Err(Refusal::PrefixFull(count))
        }
    }

    fn check_pending(&self, remote: &Multiaddr) -> Result<(), Refusal> {
        let own = prefix(remote);
        let alike = self.pending.values().filter(|other| Some(**other) == own);
        let all = self.pending.len() + self.circuits.len();
        let is_scarce = all >= self.limits.connections_pending as usize / 2;
        if is_scarce && alike.count() >= self.limits.connections_per_prefix {
            Err(Refusal::TooFrequent)
        } else {
            Ok(())
        }
    }

    fn check_rate(&mut self, remote: &Multiaddr, after: Duration) -> Result<(), Refusal> {
        let now = pocketmesh_types::Instant::default() + after;
        let is_admitted = prefix(remote).is_none_or(|prefix| self.rates.take(prefix, 1, now));
        if is_admitted || self.spare_rate.take(1, SPARE_RATE, now) {
            Ok(())
        } else {
            Err(Refusal::TooFrequent)
        }
    }

    fn on_pending(&mut self, connection: ConnectionId, remote: &Multiaddr) {
        if let Some(prefix) = prefix(remote) {
            self.pending.insert(connection, prefix);
            *self.per_prefix.entry(prefix).or_default() += 1;
        }
    }

    /// The handshake succeeded or failed. After a success [`Self::on_established`] follows.
    fn on_handshake_ended(&mut self, connection: ConnectionId) {
        self.circuits.remove(&connection);
        if let Some(prefix) = self.pending.remove(&connection) {
            self.release(prefix);
        }
    }

    fn on_established(&mut self, connection: ConnectionId, prefix: Option<Prefix>) {
        self.established.insert(connection, prefix);
        if let Some(prefix) = prefix {
            *self.per_prefix.entry(prefix).or_default() += 1;
        }
    }

    fn on_closed(&mut self, connection: ConnectionId) {
        if let Some(prefix) = self.established.remove(&connection).flatten() {
            self.release(prefix);
        }
    }

    fn release(&mut self, prefix: Prefix) {
        if let Some(count) = self.per_prefix.get_mut(&prefix) {
            *count -= 1;
            if *count == 0 {
                self.per_prefix.remove(&prefix);
            }
        }
    }
}

/// Circuits have no prefix here: their relay applies these limits to its own connections.
fn prefix(address: &Multiaddr) -> Option<Prefix> {
    address::prefix(address).filter(|_| !address::is_circuit(address))
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = !;

    fn handle_pending_inbound_connection(
        &mut self,
        connection: ConnectionId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        self.check_prefix(prefix(remote))
            .map_err(ConnectionDenied::new)?;
        self.check_pending(remote).map_err(ConnectionDenied::new)?;
        self.check_rate(remote, self.started.elapsed())
            .map_err(ConnectionDenied::new)?;
        // The remote address of a circuit is just the name of its source.
        if let Some(Protocol::P2p(source)) = remote.iter().next() {
            let is_repeated = self
                .circuits
                .values()
                .filter(|other| **other == source)
                .count()
                > 1;
            if is_repeated || self.circuits.len() >= PENDING_CIRCUITS_MAX {
                return Err(ConnectionDenied::new(Refusal::TooFrequent));
            }
            self.circuits.insert(connection, source);
        }
        self.on_pending(connection, remote);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        // Otherwise one client of a relay could come under any number of names.
        if self
            .circuits
            .get(&connection)
            .is_some_and(|source| *source != peer)
        {
            return Err(ConnectionDenied::new(Refusal::OtherSource));
        }
        self.on_handshake_ended(connection);
        self.check_prefix(self.group(&peer, remote))
            .map_err(ConnectionDenied::new)?;
        self.check_peer(&peer).map_err(ConnectionDenied::new)?;
        Ok(dummy::ConnectionHandler)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: Option<PeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        self.check_open().map_err(ConnectionDenied::new)?;
        if let Some(peer) = peer {
            self.check_peer(&peer).map_err(ConnectionDenied::new)?;
        }
        Ok(Vec::new())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.check_prefix(self.group(&peer, address))
            .map_err(ConnectionDenied::new)?;
        self.check_peer(&peer).map_err(ConnectionDenied::new)?;
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ListenFailure(ListenFailure { connection_id, .. }) => {
                self.on_handshake_ended(connection_id)
            }
            FromSwarm::ConnectionEstablished(ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            }) => {
                let prefix = self.group(&peer_id, endpoint.get_remote_address());
                self.on_established(connection_id, prefix);
            }
            FromSwarm::ConnectionClosed(ConnectionClosed { connection_id, .. }) => {
                self.on_closed(connection_id);
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        _: PeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gate() -> Behaviour {
        let door = Door::new(false, &crate::event::channel().0);
        Behaviour::new(Limits::default(), door)
    }

    fn ed25519() -> PeerId {
        libp2p::identity::Keypair::generate_ed25519()
            .public()
            .to_peer_id()
    }

    #[test]
    fn a_banned_peer_is_admitted_again_later() {
        let mut gate = gate();
        let peer = ed25519();
        gate.ban(peer, Duration::from_secs(600));
        assert!(matches!(gate.check_peer(&peer), Err(Refusal::Banned(_))));
        gate.ban(peer, Duration::ZERO);
        assert_eq!(gate.check_peer(&peer), Ok(()));
    }

    fn at(text: &str) -> Multiaddr {
        text.parse().expect("an address")
    }

    /// Connects up to 150 times, until the gate refuses. Counts the connections that may stay, and
    /// those that are told to leave.
    fn crowd(gate: &mut Behaviour, peer: PeerId, remote: &Multiaddr) -> [usize; 2] {
        let prefix = gate.group(&peer, remote);
        let mut counts = [0; 2];
        while counts[0] < 150 && gate.check_prefix(prefix).is_ok() {
            let mut all = (0..).map(ConnectionId::new_unchecked);
            let connection = all.find(|it| !gate.established.contains_key(it));
            let connection = connection.expect("there are enough numbers");
            gate.on_established(connection, prefix);
            counts[usize::from(gate.is_surplus(connection))] += 1;
        }
        counts
    }

    #[test]
    fn a_public_prefix_exceeds_its_share_only_while_half_of_the_slots_are_free() {
        let mut gate = gate();
        let room = at("/ip4/8.8.8.1/tcp/1");
        assert_eq!(crowd(&mut gate, ed25519(), &room), [128, 8]);
        (0..10).for_each(|n| gate.on_closed(ConnectionId::new_unchecked(n)));
        assert_eq!(
            crowd(&mut gate, ed25519(), &at("/ip4/8.8.8.2/tcp/1")),
            [2, 8]
        );
        assert_eq!(
            crowd(&mut gate, ed25519(), &at("/ip4/8.8.9.1/tcp/1")),
            [8, 8]
        );
        assert_eq!(
            crowd(&mut gate, ed25519(), &at("/ip4/10.0.0.1/tcp/1")),
            [150, 0]
        );
    }

    #[test]
    fn the_share_of_a_member_is_that_of_its_owner_wherever_it_is() {
        let mut gate = gate();
        let [first, second, other] = [ed25519(), ed25519(), ed25519()];
        let owners = [(first, "ana"), (second, "ana"), (other, "ben")].map(|(peer, owner)| {
            let peer = identity::ours_of(&peer).expect("an ed25519 key");
            (peer, Prefix::of_owner(owner))
        });
        gate.door.members.send_replace(Some(crate::Members {
            owners: owners.into(),
            pass: Vec::new(),
        }));
        let room = at("/ip4/8.8.8.1/tcp/1");
        assert_eq!(crowd(&mut gate, first, &room), [128, 8]);
        assert_eq!(crowd(&mut gate, second, &at("/ip4/9.9.9.9/tcp/1")), [0, 0]);
        assert_eq!(crowd(&mut gate, other, &room), [8, 8]);
    }

    #[test]
    fn a_prefix_that_connects_too_often_is_throttled_alone() {
        let mut gate = gate();
        let mut rates = |remote: &str, seconds| {
            let after = Duration::from_secs(seconds);
            (0..1_000)
                .filter(|_| gate.check_rate(&at(remote), after).is_ok())
                .count()
        };
        assert_eq!(rates("/ip4/8.8.8.1/tcp/1", 0), 32 + 256);
        assert_eq!(rates("/ip4/8.8.8.2/tcp/1", 5), 5 * (1 + 8));
        assert_eq!(rates("/ip4/8.8.9.1/tcp/1", 5), 32);
        assert_eq!(rates("/ip4/10.0.0.1/tcp/1", 5), 1_000);
    }

    #[test]
    fn unfinished_handshakes_of_one_prefix_leave_room_for_others() {
        let mut gate = gate();
        let local = at("/ip4/9.9.9.9/tcp/1");
        let room = at("/ip4/8.8.8.1/tcp/1");
        let mut knock = |connection, remote: &Multiaddr| {
            let connection = ConnectionId::new_unchecked(connection);
            gate.handle_pending_inbound_connection(connection, &local, remote)
                .is_ok()
        };
        assert_eq!((0..40).filter(|&n| knock(n, &room)).count(), 16);
        let other = at("/ip4/8.8.9.1/tcp/1");
        assert_eq!((40..80).filter(|&n| knock(n, &other)).count(), 8);
        (0..9).for_each(|n| gate.on_handshake_ended(ConnectionId::new_unchecked(n)));
        assert_eq!(gate.check_pending(&room), Ok(()));
    }

    #[test]
    fn the_list_of_banned_peers_is_bounded() {
        let mut gate = gate();
        (0..BANNED_MAX + 10).for_each(|_| gate.ban(PeerId::random(), Duration::from_secs(600)));
        assert_eq!(gate.banned.len(), BANNED_MAX);
    }
}
