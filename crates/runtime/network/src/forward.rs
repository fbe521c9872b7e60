//! The methods that a wrapper of a `NetworkBehaviour` leaves to the behaviour inside it.

/// Writes methods of `NetworkBehaviour` that call those of a field: `forward!(inner: swarm_event)`.
///
/// `established` stands for both directions. `established(wrap)` passes each new handler to `wrap`.
macro_rules! forward {
    ($inner:tt: $($method:ident $(($wrap:path))?),+) => {
        $(forward!(@$method $inner $($wrap)?);)+
    };
    (@pending_inbound $inner:tt) => {
        fn handle_pending_inbound_connection(
            &mut self,
            connection: libp2p::swarm::ConnectionId,
            local: &libp2p::Multiaddr,
            remote: &libp2p::Multiaddr,
        ) -> Result<(), libp2p::swarm::ConnectionDenied> {
            self.$inner.handle_pending_inbound_connection(connection, local, remote)
        }
    };
    (@established $inner:tt $($wrap:path)?) => {
        fn handle_established_inbound_connection(
            &mut self,
            connection: libp2p::swarm::ConnectionId,
            peer: libp2p::PeerId,
            local: &libp2p::Multiaddr,
            remote: &libp2p::Multiaddr,
        ) -> Result<Self::ConnectionHandler, libp2p::swarm::ConnectionDenied> {
            self.$inner.handle_established_inbound_connection(connection, peer, local, remote)
                $(.map($wrap))?
        }

        fn handle_established_outbound_connection(
            &mut self,
            connection: libp2p::swarm::ConnectionId,
            peer: libp2p::PeerId,
            remote: &libp2p::Multiaddr,
            role: libp2p::core::Endpoint,
            port: libp2p::core::transport::PortUse,
        ) -> Result<Self::ConnectionHandler, libp2p::swarm::ConnectionDenied> {
            self.$inner.handle_established_outbound_connection(connection, peer, remote, role, port)
                $(.map($wrap))?
        }
    };
    (@swarm_event $inner:tt) => {
        fn on_swarm_event(&mut self, event: libp2p::swarm::FromSwarm<'_>) {
            self.$inner.on_swarm_event(event);
        }
    };
    (@handler_event $inner:tt) => {
        fn on_connection_handler_event(
            &mut self,
            peer: libp2p::PeerId,
            connection: libp2p::swarm::ConnectionId,
            event: libp2p::swarm::THandlerOutEvent<Self>,
        ) {
            self.$inner.on_connection_handler_event(peer, connection, event);
        }
    };
}

pub(crate) use forward;
