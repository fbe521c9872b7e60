//! Concludes from the evidence whether this peer can be reached. specs/protocol/nat.md §1.

use super::mapping::Forwarding;
use crate::address::{Socket, is_public, prefix_of};
use pocketmesh_types::{Nat, Prefix};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

/// Addresses that are worth a test: two transports, two families, and two forwarded ports.
const CANDIDATES_MAX: usize = 6;

/// Where a neighbour on the internet sees us.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Observation {
    /// Each prefix has one vote, because names are free.
    pub(crate) observer: Prefix,
    pub(crate) seen_at: Socket,
    /// Whether the neighbour dialled us there, without hole punching.
    pub(crate) got_in: bool,
}

/// What is known about our addresses.
#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) listening: Vec<Socket>,
    /// Addresses that the owner says are public.
    pub(crate) announced: Vec<Socket>,
    pub(crate) observations: Vec<Observation>,
    /// What the router says it forwards to us.
    pub(crate) router: Option<Forwarding>,
    /// Its address as we last knew it, or as the owner has typed it.
    pub(crate) last_ip: Option<IpAddr>,
    /// Whether the last dial to each address arrived.
    pub(crate) tested: BTreeMap<Socket, bool>,
}

impl Evidence {
    /// The public addresses that may lead to us.
    pub(crate) fn candidates(&self) -> BTreeSet<Socket> {
        let outer = [true, false].into_iter().filter_map(|v4| self.outer_ip(v4));
        let translated = outer.flat_map(|ip| {
            // A port stays forwarded when the router gets another address.
            let own = self
                .listening
                .iter()
                .chain(&self.announced)
                .copied()
                .chain(self.forwarded());
            own.filter(move |own| own.ip.is_ipv4() == ip.is_ipv4())
                .map(move |own| Socket { ip, ..own })
        });
        let own = self.listening.iter().copied().filter(Socket::is_public);
        let announced = self.announced.iter().copied().filter(Socket::is_public);
        let mut candidates = BTreeSet::new();
        for socket in announced.chain(translated).chain(own) {
            if candidates.len() < CANDIDATES_MAX {
                candidates.insert(socket);
            }
        }
        candidates
    }

    /// The outer side of the ports that the router forwards.
    fn forwarded(&self) -> impl Iterator<Item = Socket> {
        self.router.iter().flat_map(|it| it.sockets.iter().copied())
    }

    /// Our address of one family on the internet.
    pub(crate) fn outer_ip(&self, is_v4: bool) -> Option<IpAddr> {
        let told = self
            .router
            .iter()
            .filter_map(|it| it.ip)
            .chain(self.last_ip);
        let mut told = told.filter(|&ip| ip.is_ipv4() == is_v4 && is_public(ip));
        self.seen_ip(is_v4).or(told.next())
    }

    /// The one at which most neighbours see us.
    fn seen_ip(&self, is_v4: bool) -> Option<IpAddr> {
        let votes = self.votes(|socket| socket.ip).into_iter();
        let of_family = votes.filter(|(ip, _)| ip.is_ipv4() == is_v4);
        Some(of_family.max_by_key(|(_, voters)| voters.len())?.0)
    }

    fn votes<K: Ord>(&self, key: impl Fn(Socket) -> K) -> BTreeMap<K, BTreeSet<Prefix>> {
        let mut votes = BTreeMap::<K, BTreeSet<Prefix>>::new();
        for seen in &self.observations {
            votes
                .entry(key(seen.seen_at))
                .or_default()
                .insert(seen.observer);
        }
        votes
    }

    /// The addresses at which others can reach us.
    pub(crate) fn public(&self) -> BTreeSet<Socket> {
        // The first peer of a mesh has nobody to ask for a test.
        let is_likely = |socket: &Socket| {
            (self.listening.contains(socket) && !self.is_translated(socket.ip.is_ipv4()))
                || self.forwarded().any(|forwarded| forwarded == *socket)
                || self.has_let_in(socket)
        };
        let mut public = self.candidates();
        public.retain(|socket| {
            self.tested
                .get(socket)
                .copied()
                .unwrap_or(is_likely(socket))
                || self.is_dialled_unasked(socket)
        });
        let has_failed = |it| self.tested.get(it) == Some(&false) && !self.has_let_in(it);
        public.extend(self.announced.iter().filter(|it| !has_failed(it)));
        public
    }

    /// Those at which a dial from outside has arrived. Without a neighbour, nobody would tell us
    /// that the router has another address by now.
    pub(crate) fn tested_public(&self) -> impl Iterator<Item = Socket> {
        let has_arrived = |it: &Socket| self.tested.get(it) == Some(&true) || self.has_let_in(it);
        // A neighbour in our own home reaches our IPv6 without passing the router.
        let is_outside = |it: &Observation| {
            it.seen_at.ip.is_ipv4() || prefix_of(it.seen_at.ip) != Some(it.observer)
        };
        let has_witness = self.observations.iter().any(is_outside);
        let public = self.public().into_iter();
        public.filter(move |it| has_witness && has_arrived(it))
    }

    pub(crate) fn is_tested(&self) -> bool {
        self.tested_public().next().is_some()
    }

    /// Many peers have no IPv6, so a public address of that family is not enough.
    pub(crate) fn needs_relay(&self) -> bool {
        !self.public().iter().any(|socket| socket.ip.is_ipv4())
    }

    /// Whether the router has no public address, so that its ports lead only to the next.
    pub(crate) fn is_behind_two_routers(&self) -> bool {
        let outer = self.router.as_ref().and_then(|it| it.ip);
        outer.is_some_and(|ip| !is_public(ip))
    }

    fn has_let_in(&self, socket: &Socket) -> bool {
        let mut seen = self.observations.iter();
        seen.any(|seen| seen.got_in && seen.seen_at == *socket)
    }

    /// Whether most neighbours see us at a router's address. Then a public address of our own, such
    /// as that of a tunnel, is no reason to leave the relays before it is tested.
    fn is_translated(&self, is_v4: bool) -> bool {
        let is_own = |ip| self.listening.iter().any(|own| own.ip == ip);
        self.seen_ip(is_v4).is_some_and(|ip| !is_own(ip))
    }

    /// Whether a neighbour has dialled this address of our own, from a prefix for which no dial of
    /// ours has opened a firewall. That outweighs a test, which also fails if its tester is busy.
    fn is_dialled_unasked(&self, socket: &Socket) -> bool {
        let is_unasked = |caller: &Observation| {
            let mut all = self.observations.iter();
            all.all(|seen| seen.got_in || seen.observer != caller.observer)
        };
        let mut callers = self.observations.iter().filter(|it| it.seen_at == *socket);
        self.listening.contains(socket) && callers.any(is_unasked)
    }

    /// Addresses that the router uses for us with every destination, so that holes can be punched.
    fn stable(&self) -> impl Iterator<Item = Socket> {
        let candidates = self.candidates();
        let votes = self.votes(|socket| socket).into_iter();
        votes
            .filter(move |(socket, voters)| voters.len() > 1 || candidates.contains(socket))
            .map(|(socket, _)| socket)
    }

    /// The addresses to name for hole punching. A single observer cannot confirm that an address is
    /// stable, so we try those that it sees.
    pub(crate) fn punchable(&self) -> BTreeSet<Socket> {
        let mut sockets = self.candidates();
        sockets.extend(self.stable());
        let observers = BTreeSet::from_iter(self.observations.iter().map(|seen| seen.observer));
        if observers.len() == 1 {
            let seen = self.observations.iter().map(|seen| seen.seen_at);
            sockets.extend(seen.take(CANDIDATES_MAX));
        }
        sockets
    }

    /// What stands between this peer and the internet.
    pub(crate) fn nat(&self) -> Nat {
        let is_own =
            |seen: &Observation| self.listening.iter().any(|own| own.ip == seen.seen_at.ip);
        if !self.public().is_empty() {
            Nat::Open
        } else if self.observations.is_empty() {
            Nat::Unknown
        } else if self.observations.iter().all(is_own) {
            Nat::Firewall
        } else if self.stable().next().is_some() {
            Nat::Cone
        } else {
            Nat::Symmetric
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Transport;

    fn tcp(text: &str) -> Socket {
        let socket: std::net::SocketAddr = text.parse().unwrap();
        Socket {
            transport: Transport::Tcp,
            ip: socket.ip(),
            port: socket.port(),
        }
    }

    fn evidence(own: &str, seen: &[(u8, &str)]) -> Evidence {
        let observation = |&(network, at): &(u8, &str)| Observation {
            observer: Prefix::V4([network; 3]),
            seen_at: tcp(at),
            got_in: false,
        };
        Evidence {
            listening: vec![tcp(own)],
            observations: seen.iter().map(observation).collect(),
            ..Evidence::default()
        }
    }

    #[test]
    fn the_ports_that_neighbours_see_tell_the_kind_of_nat() {
        let nat = |seen| evidence("10.0.0.2:7", seen).nat();
        assert_eq!(nat(&[]), Nat::Unknown);
        assert_eq!(nat(&[(1, "9.9.9.9:7")]), Nat::Cone);
        assert_eq!(nat(&[(1, "9.9.9.9:50"), (2, "9.9.9.9:50")]), Nat::Cone);
        assert_eq!(nat(&[(1, "9.9.9.9:50"), (2, "9.9.9.9:51")]), Nat::Symmetric);
    }

    #[test]
    fn a_changed_port_is_tried_until_a_second_neighbour_sees_another() {
        let is_tried = |seen| {
            evidence("10.0.0.2:7", seen)
                .punchable()
                .contains(&tcp("9.9.9.9:50"))
        };
        assert!(is_tried(&[(1, "9.9.9.9:50")]));
        assert!(!is_tried(&[(1, "9.9.9.9:50"), (2, "9.9.9.9:51")]));
    }

    #[test]
    fn a_test_overrules_what_was_likely() {
        let mut server = evidence("[2a00::1]:7", &[(1, "[2a00::1]:7")]);
        assert_eq!(server.nat(), Nat::Open);
        server.tested.insert(tcp("[2a00::1]:7"), false);
        assert_eq!(server.nat(), Nat::Firewall);

        let mut home = evidence("10.0.0.2:7", &[(1, "9.9.9.9:50")]);
        home.tested.insert(tcp("9.9.9.9:7"), true);
        assert_eq!(home.public(), [tcp("9.9.9.9:7")].into());
    }

    #[test]
    fn behind_a_router_a_public_address_of_our_own_counts_only_after_its_test() {
        let mut home = evidence("10.0.0.2:7", &[(1, "9.9.9.9:7")]);
        home.listening.push(tcp("11.9.9.9:7"));
        assert_eq!(home.nat(), Nat::Cone);
        home.tested.insert(tcp("11.9.9.9:7"), true);
        assert_eq!(home.public(), [tcp("11.9.9.9:7")].into());
    }

    #[test]
    fn a_caller_that_we_have_not_dialled_overrules_a_failed_test() {
        for (caller, nat) in [(1, Nat::Firewall), (2, Nat::Open)] {
            let mut server = evidence("9.9.9.9:7", &[(1, "9.9.9.9:7"), (caller, "9.9.9.9:7")]);
            server.tested.insert(tcp("9.9.9.9:7"), false);
            server.observations[1].got_in = true;
            assert_eq!(server.nat(), nat);
        }
    }

    #[test]
    fn an_announced_address_counts_until_its_test_fails_and_its_port_follows_the_router() {
        let mut home = evidence("10.0.0.2:7", &[(1, "9.9.9.10:7")]);
        home.announced.push(tcp("9.9.9.9:443"));
        assert_eq!((home.nat(), home.is_tested()), (Nat::Open, false));
        home.tested = [(tcp("9.9.9.9:443"), false), (tcp("9.9.9.10:443"), true)].into();
        assert_eq!(home.public(), [tcp("9.9.9.10:443")].into());
        assert!(home.is_tested());
    }

    #[test]
    fn liars_in_one_prefix_have_one_vote() {
        let mut seen = vec![(6, "66.6.6.6:7"); 8];
        seen.extend([(1, "9.9.9.9:7"), (2, "9.9.9.9:7")]);
        let candidates = evidence("10.0.0.2:7", &seen).candidates();
        assert_eq!(candidates, [tcp("9.9.9.9:7")].into());
    }
}
