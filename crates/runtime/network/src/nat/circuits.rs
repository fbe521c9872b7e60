//! This peer as the client of relays: libp2p's, with its one known panic contained.
//!
//! A relay says when a reservation expires, and libp2p adds that to its clock without a check. The
//! overflow would end the connection's task unnoticed, and its slot would never be free again.

use crate::forward::forward;
use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    relay::client,
    swarm::{
        ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId,
        NetworkBehaviour, SubstreamProtocol, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
        handler::ConnectionEvent,
    },
};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    task::{Context, Poll, ready},
};

/// libp2p's relay client. Its events are `Err` with a relay that has made it panic.
pub(crate) struct Behaviour {
    inner: client::Behaviour,
    hostile: Vec<PeerId>,
}

impl Behaviour {
    pub(crate) fn new(inner: client::Behaviour) -> Self {
        Self {
            inner,
            hostile: Vec::new(),
        }
    }
}

/// A peer's address with its name. libp2p makes the address of an inbound circuit from that of its
/// relay, and we learn only from there whom to pay.
fn named(address: &Multiaddr, peer: PeerId) -> Multiaddr {
    address.clone().with_p2p(peer).unwrap_or_else(|other| other)
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Contained<THandler<client::Behaviour>>;
    type ToSwarm = Result<client::Event, PeerId>;

    forward!(inner: swarm_event);

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner
            .handle_established_inbound_connection(connection, peer, local, &named(remote, peer))
            .map(Contained::new)
    }

    fn handle_established_outbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        let remote = named(remote, peer);
        self.inner
            .handle_established_outbound_connection(connection, peer, &remote, role, port)
            .map(Contained::new)
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        match event {
            Some(event) => self
                .inner
                .on_connection_handler_event(peer, connection, event),
            None => self.hostile.push(peer),
        }
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        if let Some(relay) = self.hostile.pop() {
            return Poll::Ready(ToSwarm::GenerateEvent(Err(relay)));
        }
        loop {
            match ready!(self.inner.poll(cx)) {
                // The driver chooses the relays that others hear of.
                ToSwarm::ExternalAddrConfirmed(_) => {}
                action => return Poll::Ready(action.map_out(Ok)),
            }
        }
    }
}

/// A handler that reports a panic as `None`, and is not polled again.
pub(crate) struct Contained<H> {
    inner: H,
    has_panicked: bool,
}

impl<H> Contained<H> {
    fn new(inner: H) -> Self {
        Self {
            inner,
            has_panicked: false,
        }
    }
}

impl<H: ConnectionHandler> ConnectionHandler for Contained<H> {
    type FromBehaviour = H::FromBehaviour;
    type ToBehaviour = Option<H::ToBehaviour>;
    type InboundProtocol = H::InboundProtocol;
    type OutboundProtocol = H::OutboundProtocol;
    type InboundOpenInfo = H::InboundOpenInfo;
    type OutboundOpenInfo = H::OutboundOpenInfo;

    fn listen_protocol(&self) -> SubstreamProtocol<H::InboundProtocol, H::InboundOpenInfo> {
        self.inner.listen_protocol()
    }

    fn connection_keep_alive(&self) -> bool {
        self.inner.connection_keep_alive()
    }

    fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<H::OutboundProtocol, H::OutboundOpenInfo, Self::ToBehaviour>>
    {
        if self.has_panicked {
            return Poll::Pending;
        }
        let Ok(polled) = catch_unwind(AssertUnwindSafe(|| self.inner.poll(cx))) else {
            self.has_panicked = true;
            return Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(None));
        };
        polled.map(|event| event.map_custom(Some))
    }

    fn on_behaviour_event(&mut self, event: H::FromBehaviour) {
        self.inner.on_behaviour_event(event);
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<
            '_,
            H::InboundProtocol,
            H::OutboundProtocol,
            H::InboundOpenInfo,
            H::OutboundOpenInfo,
        >,
    ) {
        self.inner.on_connection_event(event);
    }
}
