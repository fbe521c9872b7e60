//! The transport for `/tcp/…`, below encryption and multiplexing. specs/protocol/transport.md.

mod kernel;
mod socket;

pub(crate) use socket::Socket;

use crate::address;
use futures::{FutureExt, future::BoxFuture};
use libp2p::{
    Multiaddr, Transport, TransportError,
    core::transport::{DialOpts, ListenerId, PortUse, TransportEvent},
    tcp,
};
use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::timeout;

/// Time for the other host to answer at all. AutoNAT needs to know of a failure within 10 s.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(7);

/// TCP that dials only public addresses from the port on which it listens.
///
/// Hole punching needs that port. But if two peers dial each other from it at the same moment, each
/// believes that it is the dialler. On a local network that would be common, because both hear of
/// each other at once.
#[derive(Default)]
pub(crate) struct Tcp(tcp::tokio::Transport);

impl Transport for Tcp {
    type Output = tcp::tokio::TcpStream;
    type Error = io::Error;
    type ListenerUpgrade = <tcp::tokio::Transport as Transport>::ListenerUpgrade;
    type Dial = BoxFuture<'static, io::Result<Self::Output>>;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.0.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.0.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        mut opts: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        if address::prefix(&address).is_none() {
            opts.port_use = PortUse::New;
        }
        let dial = self.0.dial(address, opts)?;
        Ok(async move { timeout(CONNECT_TIMEOUT, dial).await? }.boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.0).poll(cx)
    }
}
