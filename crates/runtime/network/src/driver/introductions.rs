//! Asks relays for homes, and names homes as a relay. specs/protocol/discovery.md §3.

use super::{Driver, questions::Heard};
use crate::{
    connectivity::Event,
    introduction::{Question, ROUTES_MAX, Route},
    peers::Peer,
};
use futures::StreamExt;
use pocketmesh_types::{PeerId, Prefix};
use std::{
    collections::BTreeMap,
    hash::{BuildHasher, RandomState},
};

impl Driver {
    /// Whether homes are our only way to other peers.
    pub(super) fn relies_on_homes(&self) -> bool {
        self.count(Peer::is_public) == 0 && self.count(Peer::takes_searches) > 0
    }

    pub(super) fn ask_for_homes(&mut self, relay: PeerId, is_listed: bool) {
        if let Some(entry) = self.peers.get_mut(&relay) {
            entry.lists_us = Some(is_listed);
        }
        let routes = self.ask(relay, Question::Homes { is_listed });
        let heard = async move { Some(Heard::Homes(routes.collect().await)) };
        self.questions.tasks.spawn(heard);
    }

    pub(super) fn on_homes_named(&mut self, routes: Vec<Route>) {
        for route in &routes {
            if let [_, home] = route[..]
                && let Some(entry) = self.peers.get_mut(&home)
            {
                entry.introduce();
            }
        }
        self.steer_after(Event::HomesNamed(routes));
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
