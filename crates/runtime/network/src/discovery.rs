//! Decides which peers to dial and when to query the hash table. No socket, and no clock of its
//! own.
//!
//! Candidates come from Kademlia's answers, the local network, earlier runs and the user. Whatever
//! the source says, it can only cause a dial. All tables are bounded, and peers that never answered
//! are evicted first.

use crate::{
    address::{self, ADDRESSES_PER_PEER_MAX},
    identity,
    position::Position,
};
use libp2p::Multiaddr;
use pocketmesh_types::{PeerId, Via, limits::OFFER_DEPTH_MAX};
use std::{
    cmp::Reverse,
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    time::{Duration, Instant},
};

/// Peers whose addresses we keep.
const CANDIDATES_MAX: usize = 1024;
/// Peers remembered as reported, so that `Learned` is emitted once for each.
const LEARNED_MAX: usize = 8192;
/// Peers saved for the next run, the most recently connected first.
const ANCHORS_MAX: usize = 128;
/// A candidate that never answered is forgotten after this many dials.
const FAILURES_MAX: u32 = 6;
/// Concurrent dials of discovered peers.
pub(crate) const DIALLING_MAX: usize = 16;
/// With fewer peers than this, we keep querying often.
pub(crate) const FEW_PEERS: usize = 8;
/// With this many peers, we need no others. Queries then only keep the hash table fresh.
pub(crate) const MANY_PEERS: usize = 32;

const RETRY_FIRST: Duration = Duration::from_secs(1);
const RETRY_LAST: Duration = Duration::from_secs(300);
const QUERY_FIRST: Duration = Duration::from_secs(1);
const QUERY_LAST_FEW: Duration = Duration::from_secs(15);
const QUERY_LAST: Duration = Duration::from_secs(300);
/// Kademlia itself refreshes once an hour. Source: Maymounkov and Mazières 2002, §2.3.
const QUERY_LAST_MANY: Duration = Duration::from_secs(20 * 60);
/// A frugal peer waits this many times longer between queries.
const FRUGAL_SLOWDOWN: u32 = 32;
/// Delay before the first query after a change: changes usually come in groups.
const QUERY_SOON: Duration = Duration::from_millis(150);

/// `first`, doubled `times` times, at most `last`.
pub(crate) fn backoff(first: Duration, times: u32, last: Duration) -> Duration {
    first.saturating_mul(1 << times.min(16)).min(last)
}

/// The addresses of a peer, and the history of dialling it.
#[derive(Debug, Clone)]
struct Candidate {
    addresses: Vec<Multiaddr>,
    /// The number of leading addresses that the peer advertised itself or answered at.
    verified: usize,
    failures: u32,
    next_dial: Instant,
    last_connected: Option<Instant>,
    connected: bool,
    /// The number of leading bits that its position shares with ours. Cached, since it takes a
    /// hash.
    depth: usize,
}

/// The candidates to dial and the schedule of queries.
///
/// The driver reports what it hears (`suggest`, `replace`) and how dials end (`on_dial_failed`,
/// `on_connected`, `on_disconnected`), and regularly asks for the peers that are due.
#[derive(Debug)]
pub(crate) struct Discovery {
    me: PeerId,
    position: Position,
    candidates: HashMap<PeerId, Candidate>,
    learned: HashMap<PeerId, Via>,
    /// `None` until there is a peer to query.
    next_query: Option<Instant>,
    queries: u32,
    tie_breaker: RandomState,
}

/// The number of connected peers at each depth, that is, by the number of leading bits that their
/// position shares with ours.
#[derive(Debug)]
pub(crate) struct ConnectionsByDepth {
    me: Position,
    peers: [usize; OFFER_DEPTH_MAX as usize + 1],
}

impl ConnectionsByDepth {
    pub(crate) fn new(me: PeerId) -> Self {
        Self {
            me: position_of(&me),
            peers: [0; _],
        }
    }

    /// Counts a peer that is connected or being dialled.
    pub(crate) fn add(&mut self, peer: &PeerId) {
        self.peers[depth(&self.me, peer)] += 1;
    }
}

fn depth(me: &Position, peer: &PeerId) -> usize {
    usize::from(me.common_bits(&position_of(peer)))
}

fn position_of(peer: &PeerId) -> Position {
    Position::of_peer(identity::libp2p_of(*peer))
}

impl Discovery {
    pub(crate) fn new(me: PeerId) -> Self {
        Self {
            me,
            position: position_of(&me),
            candidates: HashMap::new(),
            learned: HashMap::new(),
            next_query: None,
            queries: 0,
            tie_breaker: RandomState::new(),
        }
    }

    /// Notes that we heard of `peer`. Returns true the first time.
    pub(crate) fn learn(&mut self, peer: PeerId, via: Via) -> bool {
        if peer == self.me || self.learned.contains_key(&peer) {
            return false;
        }
        if self.learned.len() >= LEARNED_MAX {
            let candidates = &self.candidates;
            self.learned.retain(|peer, _| candidates.contains_key(peer));
        }
        self.learned.insert(peer, via);
        true
    }

    /// How we first heard of `peer`.
    pub(crate) fn via(&self, peer: &PeerId) -> Option<Via> {
        self.learned.get(peer).copied()
    }

    /// Adds addresses that a third party gave for `peer`. They never displace addresses that `peer`
    /// advertised itself.
    pub(crate) fn suggest(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        let Some(candidate) = self.candidate(peer, &addresses, now) else {
            return;
        };
        for address in addresses {
            if !candidate.addresses.contains(&address) {
                candidate.addresses.insert(candidate.verified, address);
            }
        }
        candidate.addresses.truncate(ADDRESSES_PER_PEER_MAX);
    }

    /// Replaces the addresses of `peer` with those that it advertised itself or answered at.
    pub(crate) fn replace(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        if let Some(candidate) = self.candidate(peer, &addresses, now) {
            candidate.addresses = addresses;
            candidate.addresses.truncate(ADDRESSES_PER_PEER_MAX);
            candidate.verified = candidate.addresses.len();
        }
    }

    /// The entry of `peer`, created if needed. `None` if there are no addresses or no room.
    fn candidate(
        &mut self,
        peer: PeerId,
        addresses: &[Multiaddr],
        now: Instant,
    ) -> Option<&mut Candidate> {
        if peer == self.me || addresses.is_empty() || !self.make_room(&peer) {
            return None;
        }
        let position = self.position;
        Some(self.candidates.entry(peer).or_insert_with(|| Candidate {
            addresses: vec![],
            verified: 0,
            failures: 0,
            next_dial: now,
            last_connected: None,
            connected: false,
            depth: depth(&position, &peer),
        }))
    }

    /// Whether `peer` is or can become a candidate. In a full table, the candidate that failed most
    /// often is evicted. If none has failed, the newcomer is turned away: invented peers must not
    /// displace real ones.
    fn make_room(&mut self, peer: &PeerId) -> bool {
        if self.candidates.len() < CANDIDATES_MAX || self.candidates.contains_key(peer) {
            return true;
        }
        let failed = self
            .candidates
            .iter()
            .filter(|(_, c)| !c.connected && c.failures > 0);
        let worst = failed
            .max_by_key(|(_, c)| (c.last_connected.is_none(), c.failures))
            .map(|(peer, _)| *peer);
        worst.is_some_and(|worst| self.candidates.remove(&worst).is_some())
    }

    /// The peers to dial now, at most `room`, with their addresses.
    ///
    /// Peers with the fewest failures come first. Among these we prefer depths at which we have the
    /// fewest connections, so that we have neighbours on every topic that we subscribe to. Each
    /// returned peer is not due again until its dial has had time to finish. Peers for which `busy`
    /// is true are skipped.
    pub(crate) fn due(
        &mut self,
        now: Instant,
        room: usize,
        busy: impl Fn(&PeerId, &[Multiaddr]) -> bool,
        mut connections: ConnectionsByDepth,
    ) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let due = self
            .candidates
            .iter()
            .filter(|(peer, c)| !c.connected && c.next_dial <= now && !busy(peer, &c.addresses))
            // Relaying costs credit, so it is for business and not for gossip.
            .filter(|(_, c)| !c.addresses.iter().all(address::is_circuit));
        // Ties are broken by a keyed hash, different on every peer. With a common order, the whole
        // mesh would dial the same peers first.
        let mut due: Vec<_> = due
            .map(|(peer, c)| (c.failures, self.tie_breaker.hash_one(peer), *peer, c.depth))
            .collect();
        due.sort_unstable();
        let mut chosen = Vec::new();
        while chosen.len() < room && !due.is_empty() {
            let best = (0..due.len())
                .min_by_key(|&at| (due[at].0, connections.peers[due[at].3]))
                .unwrap_or_default();
            let (_, _, peer, depth) = due.remove(best);
            connections.peers[depth] += 1;
            chosen.push(peer);
        }
        let due = chosen.into_iter();
        due.filter_map(|peer| {
            let mut addresses = self.take_if_due(&peer, now)?;
            addresses.retain(|address| !address::is_circuit(address));
            Some((peer, addresses))
        })
        .collect()
    }

    /// The addresses of `peer`, if it may be dialled now. It is not due again until that dial has
    /// had time to finish.
    pub(crate) fn take_if_due(&mut self, peer: &PeerId, now: Instant) -> Option<Vec<Multiaddr>> {
        let candidate = self
            .candidates
            .get_mut(peer)
            .filter(|c| c.next_dial <= now)?;
        candidate.next_dial = now + backoff(RETRY_FIRST, candidate.failures + 5, RETRY_LAST);
        Some(candidate.addresses.clone())
    }

    /// The addresses that we know of `peer`.
    pub(crate) fn addresses_of(&self, peer: &PeerId) -> &[Multiaddr] {
        self.candidates.get(peer).map_or(&[], |c| &c.addresses)
    }

    /// The peers that we would dial through `relay`.
    pub(crate) fn behind(&self, relay: PeerId) -> impl Iterator<Item = PeerId> {
        self.candidates
            .iter()
            .filter(move |(_, c)| {
                c.addresses
                    .iter()
                    .any(|at| address::relay_of(at) == Some(relay))
            })
            .map(|(peer, _)| *peer)
    }

    /// The candidate that has gone unchecked for the longest time, with its addresses.
    pub(crate) fn take_feeler(&mut self, now: Instant) -> Option<(PeerId, Vec<Multiaddr>)> {
        let is_direct = |c: &Candidate| !c.addresses.iter().any(address::is_circuit);
        let idle = self
            .candidates
            .iter()
            .filter(|(_, c)| !c.connected && is_direct(c));
        let peer = *idle.min_by_key(|(_, c)| c.next_dial)?.0;
        Some((peer, self.take_if_due(&peer, now)?))
    }

    /// Forgets all failures, because our own network was to blame for them.
    pub(crate) fn retry(&mut self, now: Instant) {
        for candidate in self.candidates.values_mut().filter(|c| c.failures > 0) {
            candidate.failures = 0;
            candidate.next_dial = now;
        }
    }

    pub(crate) fn on_dial_failed(&mut self, peer: &PeerId, now: Instant) {
        let Some(candidate) = self.candidates.get_mut(peer) else {
            return;
        };
        candidate.failures += 1;
        candidate.next_dial = now + backoff(RETRY_FIRST, candidate.failures, RETRY_LAST);
        if candidate.failures >= FAILURES_MAX && candidate.last_connected.is_none() {
            self.candidates.remove(peer);
        }
    }

    /// `peer` is connected and on our network.
    pub(crate) fn on_connected(&mut self, peer: &PeerId, now: Instant) {
        if let Some(candidate) = self.candidates.get_mut(peer) {
            candidate.failures = 0;
            candidate.connected = true;
            candidate.last_connected = Some(now);
        }
    }

    /// The last connection with `peer` closed. It is not dialled again for `pause`.
    pub(crate) fn on_disconnected(&mut self, peer: &PeerId, now: Instant, pause: Duration) {
        if let Some(candidate) = self.candidates.get_mut(peer) {
            candidate.connected = false;
            candidate.next_dial = now + pause.max(RETRY_FIRST);
        }
    }

    /// Removes `peer`, which is not on our network.
    pub(crate) fn forget(&mut self, peer: &PeerId) {
        self.candidates.remove(peer);
    }

    /// Schedules a query soon, because something changed or there is a new peer to query.
    pub(crate) fn query_soon(&mut self, now: Instant) {
        self.queries = 0;
        let soon = now + QUERY_SOON;
        self.next_query = Some(self.next_query.map_or(soon, |next| next.min(soon)));
    }

    /// Whether a query is due within a second.
    pub(crate) fn queries_soon(&self, now: Instant) -> bool {
        self.next_query
            .is_some_and(|next| next <= now + QUERY_FIRST)
    }

    /// Whether a query is due now. If so, schedules the next one, depending on the number of
    /// connected peers.
    pub(crate) fn take_due_query(&mut self, now: Instant, connected: usize, frugal: bool) -> bool {
        let due = self.next_query.is_some_and(|next| next <= now);
        if due {
            let (doublings, last) = match connected {
                ..FEW_PEERS => (1, QUERY_LAST_FEW),
                FEW_PEERS..MANY_PEERS => (3, QUERY_LAST),
                MANY_PEERS.. => (6, QUERY_LAST_MANY),
            };
            let slowdown = if frugal { FRUGAL_SLOWDOWN } else { 1 };
            self.next_query = Some(now + backoff(QUERY_FIRST, self.queries, last) * slowdown);
            self.queries += doublings;
        }
        due
    }

    /// Peers that we were connected to, the most recent first, with their addresses. A restart
    /// begins with them.
    pub(crate) fn anchors(&self) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let mut anchors: Vec<_> = self
            .candidates
            .iter()
            .filter_map(|(peer, c)| c.last_connected.map(|at| (c.connected, at, peer, c)))
            .collect();
        anchors.sort_by_key(|(connected, at, peer, _)| Reverse((*connected, *at, **peer)));
        anchors.truncate(ANCHORS_MAX);
        anchors
            .into_iter()
            .map(|(_, _, peer, c)| (*peer, c.addresses.clone()))
            .collect()
    }
}

/// A bootstrap address. It is dialled while its peer is not connected.
#[derive(Debug)]
pub(crate) struct BootstrapPeer {
    pub(crate) address: Multiaddr,
    /// The peer at this address, once known.
    pub(crate) peer: Option<PeerId>,
    /// The user has taken it off the list. It stays here, because dials name it by its index.
    pub(crate) is_removed: bool,
    dialling: bool,
    failures: u32,
    next_dial: Instant,
}

impl BootstrapPeer {
    pub(crate) fn new(address: Multiaddr, now: Instant) -> Self {
        Self {
            address,
            peer: None,
            is_removed: false,
            dialling: false,
            failures: 0,
            next_dial: now,
        }
    }

    /// Whether it names a peer that we see at these `ips`: by its key, or by its IP address.
    pub(crate) fn names(&self, peer: PeerId, ips: &[IpAddr]) -> bool {
        let (_, key) = address::split_peer(self.address.clone());
        let known = self.peer.or(key.as_ref().and_then(identity::ours_of));
        let is_there = address::direct_ip(&self.address).is_some_and(|ip| ips.contains(&ip));
        !self.is_removed && (known == Some(peer) || is_there)
    }

    /// Whether to dial now. If true, the caller must report [`Self::answered`] or [`Self::failed`].
    pub(crate) fn due(&mut self, now: Instant) -> bool {
        let due = !self.is_removed && !self.dialling && self.next_dial <= now;
        self.dialling |= due;
        due
    }

    /// Forgets all failures, because our own network was to blame for them.
    pub(crate) fn retry(&mut self, now: Instant) {
        self.failures = 0;
        self.next_dial = now;
    }

    pub(crate) fn answered(&mut self, peer: PeerId, now: Instant) {
        self.dialling = false;
        self.failures = 0;
        self.peer = Some(peer);
        self.next_dial = now + RETRY_FIRST;
    }

    /// The peer has answered, but has no room for us.
    pub(crate) fn postpone(&mut self, until: Instant) {
        self.next_dial = until;
    }

    /// The dial failed. Returns true for the first failure in a row, the only one worth logging.
    pub(crate) fn failed(&mut self, now: Instant, connected: usize) -> bool {
        let last = if connected < FEW_PEERS {
            QUERY_LAST_FEW
        } else {
            RETRY_LAST
        };
        self.dialling = false;
        self.next_dial = now + backoff(RETRY_FIRST, self.failures, last);
        self.failures += 1;
        self.failures == 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ME: PeerId = PeerId([0; 32]);

    fn peer(n: u16) -> PeerId {
        let mut bytes = [1; 32];
        bytes[..2].copy_from_slice(&n.to_be_bytes());
        PeerId(bytes)
    }

    fn at(port: u16) -> Vec<Multiaddr> {
        let address = format!("/ip4/8.8.8.8/tcp/{port}");
        vec![address.parse().expect("an address")]
    }

    fn nobody() -> ConnectionsByDepth {
        ConnectionsByDepth::new(ME)
    }

    #[test]
    fn peers_at_depths_with_the_fewest_connections_are_dialled_first() {
        let mut discovery = Discovery::new(ME);
        let now = Instant::now();
        (1..1_000).for_each(|n| discovery.suggest(peer(n), at(n), now));
        let mut connections = nobody();
        discovery
            .due(now, 32, |_, _| false, nobody())
            .iter()
            .for_each(|(peer, _)| connections.add(peer));
        // Half of all peers share no leading bit with us, a quarter share one, and so on. The first
        // seven depths hold more candidates than are chosen.
        assert!(
            connections.peers[..7]
                .iter()
                .all(|&count| (3..=6).contains(&count)),
            "{connections:?}"
        );
    }

    #[test]
    fn a_peer_is_learned_once_and_we_are_not_a_peer() {
        let mut discovery = Discovery::new(ME);
        assert!(discovery.learn(peer(1), Via::Mdns));
        assert!(!discovery.learn(peer(1), Via::Inbound));
        assert!(!discovery.learn(ME, Via::Mdns));
        assert_eq!(discovery.via(&peer(1)), Some(Via::Mdns));
    }

    #[test]
    fn a_candidate_is_dialled_once_until_it_fails_or_parts() {
        let mut discovery = Discovery::new(ME);
        let now = Instant::now();
        discovery.suggest(peer(1), at(1), now);
        let due = |discovery: &mut Discovery, after: Duration| {
            discovery.due(now + after, 9, |_, _| false, nobody())
        };
        assert_eq!(due(&mut discovery, Duration::ZERO), vec![(peer(1), at(1))]);
        assert_eq!(due(&mut discovery, Duration::ZERO), vec![]);
        discovery.on_dial_failed(&peer(1), now);
        assert_eq!(due(&mut discovery, RETRY_FIRST), vec![]);
        assert_eq!(due(&mut discovery, 2 * RETRY_FIRST).len(), 1);
        discovery.on_connected(&peer(1), now);
        assert_eq!(due(&mut discovery, RETRY_LAST), vec![]);
        discovery.on_disconnected(&peer(1), now, Duration::ZERO);
        assert_eq!(due(&mut discovery, RETRY_FIRST).len(), 1);
    }

    #[test]
    fn a_peer_that_never_answered_is_forgotten_but_a_former_neighbour_is_kept() {
        let mut discovery = Discovery::new(ME);
        let now = Instant::now();
        discovery.suggest(peer(1), at(1), now);
        discovery.suggest(peer(2), at(2), now);
        discovery.on_connected(&peer(2), now);
        discovery.on_disconnected(&peer(2), now, Duration::ZERO);
        for _ in 0..FAILURES_MAX {
            discovery.on_dial_failed(&peer(1), now);
            discovery.on_dial_failed(&peer(2), now);
        }
        assert_eq!(discovery.candidates.len(), 1);
        assert_eq!(discovery.anchors(), vec![(peer(2), at(2))]);
    }

    #[test]
    fn addresses_from_the_peer_itself_replace_the_old_ones_and_others_are_appended() {
        let mut discovery = Discovery::new(ME);
        let now = Instant::now();
        let addresses = |ports: std::ops::Range<u16>| ports.flat_map(at).collect::<Vec<_>>();
        discovery.suggest(peer(1), addresses(100..120), now);
        discovery.replace(peer(1), addresses(1..4), now);
        discovery.on_connected(&peer(1), now);
        assert_eq!(discovery.anchors(), [(peer(1), addresses(1..4))]);
        (200..1_000).for_each(|port| discovery.suggest(peer(1), at(port), now));
        let known = discovery.anchors().remove(0).1;
        assert_eq!(
            (known.len(), &known[..3]),
            (ADDRESSES_PER_PEER_MAX, &addresses(1..4)[..])
        );
        (0..1_000).for_each(|first| discovery.replace(peer(1), addresses(first..first + 20), now));
        assert_eq!(discovery.anchors(), [(peer(1), addresses(999..999 + 8))]);
    }

    #[test]
    fn invented_peers_do_not_evict_peers_that_were_connected() {
        let mut discovery = Discovery::new(ME);
        let now = Instant::now();
        discovery.suggest(peer(0), at(1), now);
        discovery.on_connected(&peer(0), now);
        for n in 1..3000 {
            discovery.suggest(peer(n), at(n), now);
            discovery.on_dial_failed(&peer(n), now);
        }
        assert_eq!(discovery.candidates.len(), CANDIDATES_MAX);
        assert!(discovery.candidates.contains_key(&peer(0)));
    }

    #[test]
    fn queries_slow_down_until_something_changes() {
        let mut discovery = Discovery::new(ME);
        let mut now = Instant::now();
        assert!(
            !discovery.take_due_query(now, 0, false),
            "there is no peer to query"
        );
        discovery.query_soon(now);
        now += QUERY_SOON;
        let mut waits = vec![];
        for _ in 0..6 {
            assert!(discovery.take_due_query(now, 3, false));
            let next = discovery.next_query.expect("set");
            waits.push((next - now).as_secs());
            now = next;
        }
        assert_eq!(waits, [1, 2, 4, 8, 15, 15]);
        discovery.query_soon(now);
        assert!(discovery.take_due_query(now + QUERY_SOON, 3, false));
    }

    #[test]
    fn a_bootstrap_address_names_its_host_and_its_peer_but_not_its_prefix() {
        let address = "/ip4/11.0.1.2/tcp/4001".parse().expect("an address");
        let mut named = BootstrapPeer::new(address, Instant::now());
        let [host, next_door] = [2, 3].map(|last| [IpAddr::from([11, 0, 1, last])]);
        let peer = PeerId([1; 32]);
        assert!(named.names(peer, &host) && !named.names(peer, &next_door));
        named.answered(peer, Instant::now());
        assert!(named.names(peer, &next_door) && !named.names(PeerId([2; 32]), &next_door));
        named.is_removed = true;
        assert!(!named.names(peer, &host));
    }

    #[test]
    fn a_bootstrap_address_is_dialled_again_after_a_while() {
        let now = Instant::now();
        let mut bootstrap_peer = BootstrapPeer::new(at(1).remove(0), now);
        assert!(bootstrap_peer.due(now) && !bootstrap_peer.due(now));
        assert!(bootstrap_peer.failed(now, 0));
        assert!(!bootstrap_peer.due(now) && bootstrap_peer.due(now + RETRY_FIRST));
        assert!(!bootstrap_peer.failed(now, 0), "logged once");
    }
}
