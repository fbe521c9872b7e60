//! This peer as a relay: libp2p's circuit relay v2, with limits in bytes instead of its own.
//!
//! When libp2p's relay is switched on or off, it notifies all connections, and those that are
//! relayed themselves panic. So this wrapper hides them from it.

use libp2p::{
    Multiaddr, PeerId,
    core::{Endpoint, transport::PortUse},
    relay::{self, Status},
    swarm::{
        ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
        THandlerOutEvent, ToSwarm,
    },
};
use std::{
    task::{Context, Poll},
    time::Duration,
};

/// Circuits through a relay at once. Each takes 16 KiB, and the buffers of its two streams.
const CIRCUITS_MAX: usize = 512;
/// The part of them that one peer may open.
const CIRCUITS_PER_PEER_MAX: usize = 64;
/// Circuits and reservations end with their connections. libp2p wants a time limit too.
const LIFE: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A relay that can be switched on and off.
pub(crate) struct Behaviour(relay::Behaviour);

impl Behaviour {
    /// A relay for at most `clients` peers. It is switched off.
    pub(crate) fn new(me: PeerId, clients: u32) -> Self {
        // Requests and circuits count towards the limits in bytes, which `traffic` enforces.
        let config = relay::Config {
            max_reservations: clients as usize,
            reservation_duration: LIFE,
            max_circuits: CIRCUITS_MAX,
            max_circuits_per_peer: CIRCUITS_PER_PEER_MAX,
            max_circuit_duration: LIFE,
            max_circuit_bytes: 0,
            reservation_rate_limiters: Vec::new(),
            circuit_src_rate_limiters: Vec::new(),
            ..relay::Config::default()
        };
        let mut relay = Self(relay::Behaviour::new(me, config));
        relay.switch(false);
        relay
    }

    pub(crate) fn switch(&mut self, is_on: bool) {
        let status = if is_on {
            Status::Enable
        } else {
            Status::Disable
        };
        self.0.set_status(Some(status));
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = THandler<relay::Behaviour>;
    type ToSwarm = relay::Event;

    fn handle_established_inbound_connection(
        &mut self,
        connection: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0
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
        self.0
            .handle_established_outbound_connection(connection, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if !matches!(event, FromSwarm::ConnectionEstablished(new) if new.endpoint.is_relayed()) {
            self.0.on_swarm_event(event);
        }
    }

    fn on_connection_handler_event(
        &mut self,
        peer: PeerId,
        connection: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.0.on_connection_handler_event(peer, connection, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<relay::Event, THandlerInEvent<Self>>> {
        self.0.poll(cx)
    }
}
