//! Connects to a peer through homes, when no public relay is left. specs/protocol/discovery.md §3.
//!
//! A circuit has only one relay. So we follow a route step by step: each home on it introduces us
//! to the next one, which in turn can relay for us once the connection with it is direct.

use super::{Driver, dials::Origin, questions::Heard};
use crate::{
    introduction::{HOPS_MAX, Route, Wanted},
    line::Window,
    peers::Peer,
};
use futures::StreamExt;
use pocketmesh_types::PeerId;
use std::time::{Duration, Instant};

/// Peers that are approached at once.
const APPROACHES_MAX: usize = 32;
/// Time for one step: a circuit, and two attempts to punch a hole.
const STEP: Window = Window::new(Duration::from_secs(15), 16);

/// How far we are on the way to a peer.
#[derive(Debug)]
pub(super) enum Approach {
    /// A search of this many hops is under way.
    Searching(u8),
    /// The rest of the route. Its first peer must be connected directly before `until`.
    Following { route: Route, until: Instant },
}

impl Driver {
    pub(super) fn approach(&mut self, peer: PeerId) {
        if self.approaches.len() < APPROACHES_MAX && !self.approaches.contains_key(&peer) {
            self.search_route(peer, 0);
        }
    }

    /// Searches grow by one hop at a time. That finds a shortest route, and troubles few homes.
    fn search_route(&mut self, peer: PeerId, hops: u8) {
        self.approaches.insert(peer, Approach::Searching(hops));
        let mut routes = self.search_homes(Wanted::Peer(peer), hops);
        self.questions.tasks.spawn(async move {
            while let Some(route) = routes.next().await {
                if route.last() == Some(&peer) {
                    return Some(Heard::Route(peer, Some(route)));
                }
            }
            Some(Heard::Route(peer, None))
        });
    }

    pub(super) fn on_route(&mut self, peer: PeerId, route: Option<Route>) {
        let Some(Approach::Searching(hops)) = self.approaches.remove(&peer) else {
            return;
        };
        match route {
            _ if self.peers.contains_key(&peer) => {}
            Some(route) => self.take_step(peer, &route),
            None if hops < HOPS_MAX => self.search_route(peer, hops + 1),
            None => tracing::debug!(%peer, "no home knows a route"),
        }
    }

    /// Dials the second peer of a route through the first.
    fn take_step(&mut self, peer: PeerId, route: &[PeerId]) {
        let [relay, next, ..] = *route else { return };
        if !self.peers.contains_key(&next) {
            self.dial_through(Origin::Transient(next), relay, next);
        }
        let following = Approach::Following {
            route: route[1..].to_vec(),
            until: Instant::now() + self.shared.line.time(STEP),
        };
        self.approaches.insert(peer, following);
    }

    /// Takes the steps that have become possible, and gives up the routes that have failed.
    pub(super) fn follow_routes(&mut self, now: Instant) {
        for (peer, approach) in std::mem::take(&mut self.approaches) {
            if let Approach::Following { route, until } = &approach {
                let next = self.peers.get(&route[0]);
                let has_failed = *until <= now || (next.is_none() && !self.is_dialling(route[0]));
                if has_failed || self.peers.contains_key(&peer) {
                    continue;
                }
                if next.is_some_and(Peer::is_direct_home) {
                    self.take_step(peer, route);
                    continue;
                }
            }
            self.approaches.insert(peer, approach);
        }
    }
}
