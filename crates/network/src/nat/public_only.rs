//! Restrains a behaviour that dials addresses of a stranger's choice.
//!
//! The AutoNAT server and hole punching both do. Unchecked, anybody could use them to scan the
//! owner's private network, or to flood a host with dials.

use super::autonat;
use crate::address::Socket;
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm,
    },
};
use pocketmesh_types::fairness::{Bucket, Rate};
use std::{
    collections::HashSet,
    task::{Context, Poll, ready},
    time::Instant,
};

/// Addresses dialled for others. Guess: a hundred bidders at once, with four addresses each.
const DIAL_RATE: Rate = Rate {
    burst: 400,
    per_second: 4,
};

/// Lets `B` dial only public addresses, and not too many. It learns of our own addresses only
/// through [`suggest`](Self::suggest).
pub(crate) struct PublicOnly<B> {
    inner: B,
    /// The dials of `inner`, and the connections that came of them.
    dials: HashSet<ConnectionId>,
    budget: Bucket,
    started: Instant,
}

impl<B: NetworkBehaviour> PublicOnly<B> {
    pub(crate) fn new(inner: B) -> Self {
        Self {
            inner,
            dials: HashSet::new(),
            budget: Bucket::full(DIAL_RATE, pocketmesh_types::Instant::default()),
            started: Instant::now(),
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

    fn admits(&mut self, addresses: &[Multiaddr]) -> bool {
        let is_public = |address| Socket::of(address).is_some_and(|socket| socket.is_public());
        let now = pocketmesh_types::Instant::default() + self.started.elapsed();
        addresses.iter().all(is_public) && self.budget.take(addresses.len() as u128, DIAL_RATE, now)
    }
}

impl<B: NetworkBehaviour> NetworkBehaviour for PublicOnly<B> {
    type ConnectionHandler = B::ConnectionHandler;
    type ToSwarm = B::ToSwarm;

    fn handle_pending_outbound_connection(
        &mut self,
        connection: ConnectionId,
        _: Option<PeerId>,
        addresses: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        if self.has_dialled(connection) && !self.admits(addresses) {
            return Err(ConnectionDenied::new(
                "a private address, or too many dials",
            ));
        }
        Ok(Vec::new())
    }

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner
            .handle_established_inbound_connection(connection, peer, local, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner
            .handle_established_outbound_connection(connection, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::NewExternalAddrCandidate(_) => return,
            FromSwarm::DialFailure(failed) => drop(self.dials.remove(&failed.connection_id)),
            FromSwarm::ConnectionClosed(closed) => drop(self.dials.remove(&closed.connection_id)),
            _ => {}
        }
        self.inner.on_swarm_event(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.inner
            .on_connection_handler_event(peer, connection, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<B::ToSwarm, THandlerInEvent<Self>>> {
        let action = ready!(self.inner.poll(cx));
        if let ToSwarm::Dial { opts } = &action {
            self.dials.insert(opts.connection_id());
        }
        Poll::Ready(action)
    }
}
