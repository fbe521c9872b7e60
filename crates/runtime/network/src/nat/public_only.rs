//! Restrains a behaviour that dials addresses of a stranger's choice.
//!
//! The AutoNAT server and hole punching both do. Unchecked, anybody could use them to scan the
//! owner's private network, or to flood a host with dials.

use super::autonat;
use crate::{address::Socket, forward::forward};
use libp2p::{
    Multiaddr, PeerId,
    core::Endpoint,
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandlerInEvent, ToSwarm,
    },
};
use pocketmesh_types::fairness::{Bucket, Rate};
use std::{
    collections::{HashMap, HashSet},
    task::{Context, Poll, ready},
    time::Instant,
};

/// Addresses dialled for others. Guess: a hundred bidders at once, with four addresses each.
const DIAL_RATE: Rate = Rate {
    burst: 400,
    per_second: 4,
};

/// Dials under way. A silent host holds each for seconds, which must not block our own dials.
pub(crate) const DIALS_MAX: usize = 32;
/// The part of them that one peer may cause.
const DIALS_PER_PEER_MAX: usize = 6;

/// Lets `B` dial only public addresses, and not too many. It learns of our own addresses only
/// through [`suggest`](Self::suggest).
pub(crate) struct PublicOnly<B> {
    inner: B,
    /// The dials of `inner`, and the connections that came of them.
    dials: HashSet<ConnectionId>,
    /// The dials that are under way, and for whom.
    pending: HashMap<ConnectionId, Option<PeerId>>,
    budget: Bucket,
    started: Instant,
    /// Whether it refuses a dial that has no IPv6 address.
    pub(crate) needs_ipv6: bool,
}

impl<B: NetworkBehaviour> PublicOnly<B> {
    pub(crate) fn new(inner: B) -> Self {
        Self {
            inner,
            dials: HashSet::new(),
            pending: HashMap::new(),
            budget: Bucket::full(DIAL_RATE, pocketmesh_types::Instant::default()),
            started: Instant::now(),
            needs_ipv6: false,
        }
    }

    /// Whether this behaviour has opened a connection.
    pub(crate) fn has_dialled(&self, connection: ConnectionId) -> bool {
        self.dials.contains(&connection)
    }

    /// Names an address at which others may be able to reach us.
    pub(crate) fn suggest(&mut self, socket: Socket) {
        autonat::suggest(&mut self.inner, socket);
    }

    fn admits(&mut self, peer: Option<PeerId>, addresses: &[Multiaddr]) -> bool {
        let is_public = |address| Socket::of(address).is_some_and(|socket| socket.is_public());
        let is_ipv6 = |address| Socket::of(address).is_some_and(|socket| socket.ip.is_ipv6());
        let now = pocketmesh_types::Instant::default() + self.started.elapsed();
        self.pending.len() <= DIALS_MAX
            && self
                .pending
                .values()
                .filter(|other| **other == peer)
                .count()
                <= DIALS_PER_PEER_MAX
            && addresses.iter().all(is_public)
            && (!self.needs_ipv6 || addresses.iter().any(is_ipv6))
            && self.budget.take(addresses.len() as u128, DIAL_RATE, now)
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for PublicOnly<B> {
    type ConnectionHandler = B::ConnectionHandler;
    type ToSwarm = B::ToSwarm;

    forward!(inner: established, handler_event);

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        if self.has_dialled(connection) && !self.admits(peer, addresses) {
            return Err(ConnectionDenied::new(
                "a private address, or too many dials",
            ));
        }
        Ok(Vec::new())
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::NewExternalAddrCandidate(_) => return,
            FromSwarm::DialFailure(failed) => {
                self.dials.remove(&failed.connection_id);
                self.pending.remove(&failed.connection_id);
            }
            FromSwarm::ConnectionEstablished(new) => drop(self.pending.remove(&new.connection_id)),
            FromSwarm::ConnectionClosed(closed) => drop(self.dials.remove(&closed.connection_id)),
            _ => {}
        }
        self.inner.on_swarm_event(event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<B::ToSwarm, THandlerInEvent<Self>>> {
        let action = ready!(self.inner.poll(cx));
        if let ToSwarm::Dial { opts } = &action {
            self.dials.insert(opts.connection_id());
            self.pending
                .insert(opts.connection_id(), opts.get_peer_id());
        }
        Poll::Ready(action)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_private_address_spoils_a_dial_and_the_rate_is_bounded() {
        let mut guard = PublicOnly::new(libp2p::swarm::dummy::Behaviour);
        let public: Multiaddr = "/ip4/9.9.9.9/tcp/1".parse().unwrap();
        for host in [
            "ip4/192.168.0.1",
            "ip4/127.0.0.1",
            "ip6/::ffff:10.0.0.1",
            "dns/router",
        ] {
            let private = format!("/{host}/tcp/80").parse().unwrap();
            assert!(!guard.admits(None, &[public.clone(), private]), "{host}");
        }
        assert!(guard.admits(None, &vec![public.clone(); 400]));
        assert!(!guard.admits(None, &vec![public; 400]));
    }
}
