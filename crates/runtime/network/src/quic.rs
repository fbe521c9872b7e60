//! libp2p's QUIC, directly on quinn. specs/protocol/transport.md.
//!
//! libp2p's own adapter hides quinn's controller, priorities, ciphers and migration. The other peer
//! sees no difference. To punch a hole, both ends dial from the port on which they listen.

mod config;
mod congestion;
mod connection;
mod listener;

use crate::{
    address::{self, Socket},
    uplink::Uplink,
};
use config::Config;
use connection::Connection;
use futures::{FutureExt, future::BoxFuture};
use libp2p::{
    Multiaddr, PeerId, Transport, TransportError,
    core::transport::{DialOpts, ListenerId, PortUse, TransportEvent},
    identity::Keypair,
};
use listener::Listener;
use quinn::Endpoint;
use std::{
    collections::{BTreeMap, btree_map::Entry},
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

type Handshake = BoxFuture<'static, io::Result<(PeerId, Connection)>>;
type Event = TransportEvent<Handshake, io::Error>;

/// The transport for `/udp/…/quic-v1`. Its caller limits the time of a handshake.
pub(crate) struct Quic {
    config: Arc<Config>,
    listeners: Vec<Listener>,
    /// The endpoints that dial where no listener can, by the wildcard address of their family.
    diallers: BTreeMap<IpAddr, Endpoint>,
    waker: Waker,
}

impl Quic {
    pub(crate) fn new(key: &Keypair, uplink: Arc<Uplink>) -> io::Result<Self> {
        Ok(Self {
            config: Arc::new(Config::new(key, uplink)?),
            listeners: Vec::new(),
            diallers: BTreeMap::new(),
            waker: Waker::noop().clone(),
        })
    }

    fn endpoint_for(&mut self, remote: IpAddr, port_use: PortUse) -> io::Result<Endpoint> {
        let any: IpAddr = match remote {
            IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        if port_use == PortUse::New {
            return self.config.bind(SocketAddr::new(any, 0));
        }
        let mut listeners = self.listeners.iter();
        if let Some(endpoint) = listeners.find_map(|listener| listener.endpoint_for(remote)) {
            return Ok(endpoint.clone());
        }
        Ok(match self.diallers.entry(any) {
            Entry::Occupied(entry) => entry.get().clone(),
            Entry::Vacant(entry) => entry
                .insert(self.config.bind(SocketAddr::new(any, 0))?)
                .clone(),
        })
    }
}

impl Transport for Quic {
    type Output = (PeerId, Connection);
    type Error = io::Error;
    type ListenerUpgrade = Handshake;
    type Dial = Handshake;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        let listener = Listener::bind(id, socket_of(address)?, Arc::clone(&self.config));
        self.listeners
            .push(listener.map_err(TransportError::Other)?);
        self.waker.wake_by_ref();
        Ok(())
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        let found = self
            .listeners
            .iter_mut()
            .find(|listener| listener.id() == id);
        found.map(Listener::close).is_some()
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        opts: DialOpts,
    ) -> Result<Handshake, TransportError<io::Error>> {
        let remote = socket_of(address)?;
        let endpoint = self
            .endpoint_for(remote.ip(), opts.port_use)
            .map_err(TransportError::Other)?;
        Ok(Arc::clone(&self.config).connect(endpoint, remote).boxed())
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Event> {
        self.waker.clone_from(cx.waker());
        for at in 0..self.listeners.len() {
            if let Poll::Ready(event) = self.listeners[at].poll(cx) {
                if matches!(event, TransportEvent::ListenerClosed { .. }) {
                    self.listeners.remove(at);
                }
                return Poll::Ready(event);
            }
        }
        Poll::Pending
    }
}

fn socket_of(address: Multiaddr) -> Result<SocketAddr, TransportError<io::Error>> {
    Socket::of(&address)
        .filter(|socket| socket.transport == address::Transport::Quic)
        .map(|socket| SocketAddr::new(socket.ip, socket.port))
        .ok_or(TransportError::MultiaddrNotSupported(address))
}

fn multiaddr_of(socket: SocketAddr) -> Multiaddr {
    Multiaddr::from(Socket {
        transport: address::Transport::Quic,
        ip: socket.ip(),
        port: socket.port(),
    })
}
