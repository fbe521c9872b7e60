//! Keeps direct connections with a few homes, so that the mesh outlasts its public peers.
//! specs/protocol/discovery.md §3.
//!
//! A *home* is a peer without a public address. Its relays name other clients of theirs, and it
//! dials some of those. It keeps the connections that become direct. The others close when idle.

use super::{Driver, FRUGAL_NEIGHBOURS, dials::Origin, questions::Heard};
use crate::{
    config::DhtRole,
    discovery::backoff,
    introduction::{Question, ROUTES_MAX, Route},
    peers::{Acquaintance, Peer, Reservation},
};
use futures::StreamExt;
use pocketmesh_types::{Nat, PeerId, Prefix};
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
    time::{Duration, Instant},
};

/// The homes that we choose. As many choose us, on average, and gossip needs six.
const HOMES_WANTED: usize = 4;
/// The part of them behind one prefix.
const HOMES_PER_PREFIX_MAX: usize = 2;
/// With this many homes connected over the internet, relays no longer name us.
const HOMES_MAX: usize = 16;
/// The pause after the first round of introductions. Each further one is four times as long.
const ROUND_FIRST: Duration = Duration::from_secs(15);
const ROUND_LAST: Duration = Duration::from_secs(3600);

/// The rounds in which we ask for homes while we have too few.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    began: Option<Instant>,
    count: u32,
    /// The dials of this round.
    dials: usize,
}

impl Rounds {
    /// Returns whether a new round begins.
    fn advance(&mut self, now: Instant) -> bool {
        let began = *self.began.get_or_insert(now);
        let is_over = began + backoff(ROUND_FIRST, 2 * self.count, ROUND_LAST) <= now;
        if is_over {
            self.began = Some(now);
            self.count += 1;
            self.dials = 0;
        }
        is_over
    }

    /// Goes back to short pauses, because a neighbour is lost.
    pub(super) fn hurry(&mut self) {
        self.count = 0;
    }
}

impl Driver {
    /// Whether others can connect to us directly, but only after an introduction.
    pub(super) fn needs_introduction(&self, nat: Nat) -> bool {
        match nat {
            Nat::Cone | Nat::Firewall => true,
            Nat::Open | Nat::Symmetric => false,
            // On a local network, the hash table names all but its clients.
            Nat::Unknown => self.config.dht == DhtRole::Client,
        }
    }

    /// Whether homes are our only way to other peers.
    pub(super) fn relies_on_homes(&self) -> bool {
        self.count(Peer::is_public) == 0 && self.count(Peer::takes_searches) > 0
    }

    fn homes_missing(&self) -> usize {
        let wanted = match self.shared.reachability.lock().nat {
            Nat::Open => 0,
            Nat::Symmetric if self.config.frugal => 0,
            _ if self.config.frugal => {
                FRUGAL_NEIGHBOURS.saturating_sub(self.count(Peer::is_public))
            }
            _ => HOMES_WANTED.min(self.config.limits.outbound_target),
        };
        wanted.saturating_sub(self.count(Peer::is_kept))
    }

    /// Asks each new relay for homes, and all relays in each round.
    pub(super) fn seek_homes(&mut self, now: Instant) {
        self.keep_homes();
        let is_new_round = self.homes_missing() > 0 && self.reach.rounds_of_homes.advance(now);
        let nat = self.shared.reachability.lock().nat;
        let homes = self.count(|entry| entry.is_direct_home() && entry.prefix().is_some());
        let is_listed = self.serves() && self.needs_introduction(nat) && homes < HOMES_MAX;
        let mut due = Vec::new();
        for (peer, entry) in &mut self.peers {
            let is_our_relay = matches!(entry.reservation, Reservation::Accepted(_));
            let is_due = is_new_round || entry.lists_us != Some(is_listed);
            if entry.roles.introduces && is_our_relay && is_due {
                entry.lists_us = Some(is_listed);
                due.push(*peer);
            }
        }
        for relay in due {
            let routes = self.ask(relay, Question::Homes { is_listed });
            let heard = async move { Some(Heard::Homes(routes.collect().await)) };
            self.questions.tasks.spawn(heard);
        }
    }

    /// Keeps introduced homes whose connection has become direct, while we have too few.
    fn keep_homes(&mut self) {
        let is_ready = |_, entry: &Peer| {
            entry.acquaintance == Acquaintance::Introduced && entry.is_direct_home()
        };
        for peer in self.mixed(is_ready) {
            let prefix = self.peers.get(&peer).and_then(Peer::group);
            let alike = self.count(|entry| entry.is_kept() && entry.group() == prefix);
            if self.homes_missing() > 0
                && alike < HOMES_PER_PREFIX_MAX
                && let Some(entry) = self.peers.get_mut(&peer)
            {
                entry.acquaintance = Acquaintance::Kept;
            }
        }
    }

    pub(super) fn on_homes_named(&mut self, routes: Vec<Route>) {
        for route in routes {
            let [relay, home] = route[..] else { continue };
            if let Some(entry) = self.peers.get_mut(&home) {
                entry.introduce();
                self.keep_homes();
            } else if self.may_dial_home() && !self.is_dialling(home) {
                self.reach.rounds_of_homes.dials += 1;
                self.dial_through(Origin::Home, relay, home);
            }
        }
    }

    fn may_dial_home(&self) -> bool {
        let dials_max = match self.shared.reachability.lock().nat {
            // A router that changes our port looks strict until a second neighbour has seen us.
            Nat::Symmetric => 1,
            _ => 2 * HOMES_WANTED,
        };
        let dials = self.dials.values();
        let dialling = dials.filter(|attempt| matches!(attempt.origin, Origin::Home));
        let punching =
            self.count(|entry| entry.acquaintance == Acquaintance::Introduced && !entry.is_live());
        self.reach.rounds_of_homes.dials < dials_max
            && dialling.count() + punching < self.homes_missing()
    }

    /// Our answer to a client that asks for homes.
    pub(super) fn name_homes(&mut self, client: PeerId, is_listed: bool) -> Vec<Route> {
        let Some(entry) = self.peers.get_mut(&client) else {
            return Vec::new();
        };
        entry.is_listed = is_listed;
        let homes = self.mixed(|peer, entry| peer != client && entry.is_client && entry.is_listed);
        let named = homes.into_iter().take(ROUTES_MAX);
        named.map(|home| vec![home]).collect()
    }

    /// The peers that fit, in a random order in which the prefixes take turns. So many names behind
    /// one router do not displace the others.
    pub(super) fn mixed(&self, fits: impl Fn(PeerId, &Peer) -> bool) -> Vec<PeerId> {
        let order = RandomState::new();
        let mut peers = Vec::from_iter(self.peers.iter().filter(|(peer, it)| fits(**peer, it)));
        peers.sort_by_key(|(peer, _)| order.hash_one(peer));
        let mut turns = BTreeMap::<Option<Prefix>, usize>::new();
        peers.sort_by_cached_key(|(_, entry)| {
            let turn = turns.entry(entry.group()).or_default();
            *turn += 1;
            (*turn, order.hash_one(entry.group()))
        });
        peers.into_iter().map(|(peer, _)| *peer).collect()
    }
}
