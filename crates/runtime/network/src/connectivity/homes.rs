//! Keeps direct connections with a few homes, so that the mesh outlasts its public peers.
//! specs/protocol/discovery.md §3.
//!
//! A *home* is a peer without a public address. Its relays name other clients of theirs, and it
//! dials some of those. It keeps the connections that become direct. The others close when idle.

use super::{Action, FRUGAL_NEIGHBOURS, Neighbour, Situation};
use crate::{
    config::{Config, DhtRole},
    discovery::backoff,
    introduction::Route,
    peers::Acquaintance,
};
use pocketmesh_types::{Nat, Prefix};
use std::{
    collections::BTreeSet,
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
pub(super) struct Homes {
    began: Option<Instant>,
    rounds: u32,
    /// The dials of this round.
    dials: usize,
    /// What relays have named since the last review.
    named: Vec<Route>,
    /// Keeps a peer from choosing a name that comes first.
    order: RandomState,
}

impl Homes {
    /// Goes back to short pauses, because a neighbour is lost.
    pub(super) fn hurry(&mut self) {
        self.rounds = 0;
    }

    pub(super) fn on_named(&mut self, routes: Vec<Route>) {
        self.named.extend(routes);
    }

    /// Asks each new relay for homes, and all relays in each round.
    pub(super) fn review(
        &mut self,
        now: Instant,
        situation: &Situation<'_>,
        nat: Nat,
        actions: &mut Vec<Action>,
    ) {
        let missing = self.keep(situation, wanted(situation, nat), actions);
        self.dial_named(situation, nat, missing, actions);
        let is_new_round = missing > 0 && self.advance(now);
        let homes = situation.count(|it| it.is_direct_home && it.is_remote);
        let is_listed =
            situation.serves() && needs_introduction(situation.config, nat) && homes < HOMES_MAX;
        for neighbour in situation.neighbours.iter().filter(|it| it.introduces_us) {
            if is_new_round || neighbour.lists_us != Some(is_listed) {
                let relay = neighbour.peer;
                tracing::debug!(%relay, missing, is_listed, "asking for homes");
                actions.push(Action::AskForHomes { relay, is_listed });
            }
        }
    }

    /// Returns whether a new round begins.
    fn advance(&mut self, now: Instant) -> bool {
        let began = *self.began.get_or_insert(now);
        let is_over = began + backoff(ROUND_FIRST, 2 * self.rounds, ROUND_LAST) <= now;
        if is_over {
            self.began = Some(now);
            self.rounds += 1;
            self.dials = 0;
        }
        is_over
    }

    /// Keeps introduced homes whose connection has become direct. Returns how many are still missing.
    fn keep(&self, situation: &Situation<'_>, wanted: usize, actions: &mut Vec<Action>) -> usize {
        let homes = |acquaintance| {
            let all = situation.neighbours.iter();
            all.filter(move |it| it.is_direct_home && it.acquaintance == acquaintance)
        };
        let mut kept: Vec<Option<Prefix>> = homes(Acquaintance::Kept).map(|it| it.group).collect();
        let mut ready: Vec<&Neighbour> = homes(Acquaintance::Introduced).collect();
        ready.sort_by_key(|it| self.order.hash_one(it.peer));
        for home in ready {
            let alike = kept.iter().filter(|group| **group == home.group).count();
            if kept.len() < wanted && alike < HOMES_PER_PREFIX_MAX {
                tracing::debug!(home = %home.peer, "keeping a home");
                kept.push(home.group);
                actions.push(Action::KeepHome(home.peer));
            }
        }
        wanted.saturating_sub(kept.len())
    }

    fn dial_named(
        &mut self,
        situation: &Situation<'_>,
        nat: Nat,
        missing: usize,
        actions: &mut Vec<Action>,
    ) {
        let dials_max = match nat {
            // A router that changes our port looks strict until a second neighbour has seen us.
            Nat::Symmetric => 1,
            _ => 2 * HOMES_WANTED,
        };
        let punching =
            situation.count(|it| it.acquaintance == Acquaintance::Introduced && !it.is_live);
        let room = missing.saturating_sub(situation.dials.of_homes + punching);
        let mut dialled = BTreeSet::new();
        for route in std::mem::take(&mut self.named) {
            let [relay, home] = route[..] else { continue };
            let is_new =
                situation.neighbour(home).is_none() && !situation.dials.peers.contains(&home);
            if is_new && self.dials < dials_max && dialled.len() < room && dialled.insert(home) {
                tracing::debug!(%home, %relay, missing, "dialling a home");
                self.dials += 1;
                actions.push(Action::DialHome { relay, home });
            }
        }
    }
}

/// Whether others can connect to us directly, but only after an introduction.
pub(super) fn needs_introduction(config: &Config, nat: Nat) -> bool {
    match nat {
        Nat::Cone | Nat::Firewall => true,
        Nat::Open | Nat::Symmetric => false,
        // On a local network, the hash table names all but its clients.
        Nat::Unknown => config.dht == DhtRole::Client,
    }
}

fn wanted(situation: &Situation<'_>, nat: Nat) -> usize {
    let config = situation.config;
    match nat {
        Nat::Open => 0,
        Nat::Symmetric if config.frugal => 0,
        _ if config.frugal => FRUGAL_NEIGHBOURS.saturating_sub(situation.count(|it| it.is_public)),
        _ => HOMES_WANTED.min(config.limits.outbound_target),
    }
}
