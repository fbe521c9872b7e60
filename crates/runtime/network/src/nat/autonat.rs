//! Tests our addresses with AutoNAT v2: a neighbour dials one of them, and proves that it got in.
//!
//! libp2p's client tests every address that any neighbour names, keeps all of them, and never tests
//! one again. So each round of tests gets a new client, which learns only the addresses that we
//! choose, and is not polled after the round.

use super::HasLeft;
use crate::{address::Socket, forward::forward};
use libp2p::{
    PeerId,
    autonat::v2::client::{self, Behaviour as Inner},
    core::ConnectedPoint,
    swarm::{
        ConnectionId, FromSwarm, NetworkBehaviour, NewExternalAddrCandidate, THandler,
        THandlerInEvent, THandlerOutEvent, ToSwarm, behaviour::ConnectionEstablished,
        derive_prelude::Either,
    },
};
use std::{
    collections::{BTreeSet, HashMap},
    task::{Context, Poll},
    time::{Duration, Instant},
};

/// The length of a round. The client asks after 5 s, and a server answers within 10 s.
pub(crate) const ROUND: Duration = Duration::from_secs(20);

type OutboundEvent = <THandlerOutEvent<Inner> as HasLeft>::Left;

/// The client of the current round, and the connections that the next one has to be told of.
#[derive(Default)]
pub(crate) struct Behaviour {
    inner: Inner,
    round_ends: Option<Instant>,
    connections: HashMap<ConnectionId, Connection>,
}

struct Connection {
    peer: PeerId,
    endpoint: ConnectedPoint,
    is_server: bool,
}

impl Behaviour {
    /// Whether a neighbour could test our addresses.
    pub(crate) fn has_server(&self) -> bool {
        self.connections.values().any(|known| known.is_server)
    }

    /// Whether `peer` may dial us now for a test.
    pub(crate) fn awaits_dial(&self, peer: &PeerId) -> bool {
        let mut connections = self.connections.values();
        self.round_ends.is_some() && connections.any(|it| it.peer == *peer && it.is_server)
    }

    /// Starts a round. Each result becomes an event.
    pub(crate) fn test(&mut self, candidates: &BTreeSet<Socket>, now: Instant) {
        self.inner = Inner::default();
        self.round_ends = Some(now + ROUND);
        for (&id, known) in &self.connections {
            let established = ConnectionEstablished {
                peer_id: known.peer,
                connection_id: id,
                endpoint: &known.endpoint,
                failed_addresses: &[],
                other_established: 0,
            };
            self.inner
                .on_swarm_event(FromSwarm::ConnectionEstablished(established));
            if known.is_server {
                let event = Either::Left(OutboundEvent::PeerHasServerSupport);
                self.inner
                    .on_connection_handler_event(known.peer, id, event);
            }
        }
        for &socket in candidates {
            suggest(&mut self.inner, socket);
        }
    }
}

/// Tells a behaviour that `socket` may be a public address of ours.
pub(super) fn suggest(behaviour: &mut impl NetworkBehaviour, socket: Socket) {
    let addr = &socket.into();
    behaviour.on_swarm_event(FromSwarm::NewExternalAddrCandidate(
        NewExternalAddrCandidate { addr },
    ));
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = THandler<Inner>;
    type ToSwarm = client::Event;

    forward!(inner: established);

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(new) => {
                let connection = Connection {
                    peer: new.peer_id,
                    endpoint: new.endpoint.clone(),
                    is_server: false,
                };
                self.connections.insert(new.connection_id, connection);
            }
            FromSwarm::ConnectionClosed(closed) => {
                drop(self.connections.remove(&closed.connection_id))
            }
            _ => return,
        }
        self.inner.on_swarm_event(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        if let Either::Left(OutboundEvent::PeerHasServerSupport) = event
            && let Some(known) = self.connections.get_mut(&connection)
        {
            // A dial from our own network proves nothing.
            let remote = Socket::of(known.endpoint.get_remote_address());
            known.is_server = remote.is_some_and(|socket| socket.is_public());
            if !known.is_server {
                return;
            }
        }
        self.inner
            .on_connection_handler_event(peer, connection, event);
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ToSwarm<client::Event, THandlerInEvent<Self>>> {
        self.round_ends.take_if(|end| *end <= Instant::now());
        match self.round_ends {
            Some(_) => self.inner.poll(cx),
            None => Poll::Pending,
        }
    }
}
