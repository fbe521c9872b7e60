//! Reads this device's network, and listens in it where libp2p cannot. specs/protocol/nat.md §5.

use super::Driver;
use crate::{
    address::{Socket, Transport},
    connectivity::Event,
};
use libp2p::core::transport::ListenerId;
use pocketmesh_io::source_ip;
use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr},
    time::{Duration, Instant, SystemTime},
};

/// If this much time passes between two ticks, the device has slept.
const SLEEP_MIN: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Listeners {
    /// Our addresses on the default routes of IPv4 and IPv6.
    pub(super) routes: Vec<IpAddr>,
    /// By the wall clock, since the monotonic one stops while the device sleeps.
    last_tick: SystemTime,
    /// Wildcard addresses that libp2p cannot listen on, because Android forbids netlink.
    wildcards: Vec<Socket>,
    /// The listeners that stand in for them.
    bound: BTreeMap<Socket, ListenerId>,
}

impl Listeners {
    pub(super) fn new(wildcards: Vec<Socket>) -> Self {
        Self {
            routes: Vec::new(),
            last_tick: SystemTime::now(),
            wildcards,
            bound: BTreeMap::new(),
        }
    }

    /// The addresses that the wildcards stand for.
    fn concrete(&self) -> BTreeSet<Socket> {
        let of_wildcard = |&wildcard: &Socket| {
            // QUIC dials from any of its listeners, and loopback leads nowhere.
            let loopback =
                (wildcard.transport == Transport::Tcp).then_some(Ipv4Addr::LOCALHOST.into());
            let ips = self.routes.iter().copied().chain(loopback);
            ips.filter(move |ip| ip.is_ipv4() == wildcard.ip.is_ipv4())
                .map(move |ip| Socket { ip, ..wildcard })
        };
        self.wildcards.iter().flat_map(of_wildcard).collect()
    }
}

impl Driver {
    /// Reads the routes, and notices the end of a sleep.
    pub(super) fn watch_network(&mut self, now: Instant) {
        let last_tick = std::mem::replace(&mut self.listeners.last_tick, SystemTime::now());
        if last_tick.elapsed().is_ok_and(|gap| gap >= SLEEP_MIN) {
            self.connectivity.note(now, Event::Woke);
        }
        self.listeners.routes = source_ip::on_default_routes();
        let wanted = self.listeners.concrete();
        let bound = &mut self.listeners.bound;
        for (_, stale) in bound.extract_if(.., |socket, _| !wanted.contains(socket)) {
            self.swarm.remove_listener(stale);
        }
        for socket in wanted {
            // After a failure, the next tick tries again.
            if !bound.contains_key(&socket)
                && let Ok(listener) = self.swarm.listen_on(socket.into())
            {
                bound.insert(socket, listener);
            }
        }
    }
}
