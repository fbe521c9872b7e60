//! One UDP port on which we accept connections, and the addresses that it has.

use super::{Config, Event, multiaddr_of};
use futures::{
    FutureExt, StreamExt,
    stream::{self, BoxStream},
};
use if_watch::{IfEvent, tokio::IfWatcher};
use libp2p::core::transport::ListenerId;
use quinn::{Endpoint, Incoming, VarInt};
use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    task::{Context, Poll, ready},
};

pub(super) struct Listener {
    id: ListenerId,
    local: SocketAddr,
    endpoint: Endpoint,
    config: Arc<Config>,
    addresses: BoxStream<'static, io::Result<IfEvent>>,
    /// Ends when the endpoint is closed.
    callers: BoxStream<'static, Incoming>,
    is_closed: bool,
}

impl Listener {
    pub(super) fn bind(id: ListenerId, at: SocketAddr, config: Arc<Config>) -> io::Result<Self> {
        let addresses = if at.ip().is_unspecified() {
            IfWatcher::new()?.fuse().boxed()
        } else {
            stream::iter([Ok(IfEvent::Up(at.ip().into()))]).boxed()
        };
        let endpoint = config.listen(at)?;
        let callers = stream::unfold(endpoint.clone(), |endpoint| async move {
            let caller = endpoint.accept().await?;
            Some((caller, endpoint))
        });
        Ok(Self {
            id,
            local: endpoint.local_addr()?,
            endpoint,
            config,
            addresses,
            callers: callers.boxed(),
            is_closed: false,
        })
    }

    pub(super) fn id(&self) -> ListenerId {
        self.id
    }

    /// The endpoint, if its packets can reach `remote`.
    pub(super) fn endpoint_for(&self, remote: IpAddr) -> Option<&Endpoint> {
        let local = self.local.ip();
        let has_route = local.is_unspecified() || local.is_loopback() == remote.is_loopback();
        let fits = !self.is_closed && local.is_ipv4() == remote.is_ipv4() && has_route;
        fits.then_some(&self.endpoint)
    }

    /// Ends its connections too.
    pub(super) fn close(&mut self) {
        self.is_closed = true;
        self.endpoint.close(VarInt::from_u32(0), &[]);
    }

    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Event> {
        while let Poll::Ready(Some(change)) = self.addresses.poll_next_unpin(cx) {
            if let Some(event) = self.on_address(change) {
                return Poll::Ready(event);
            }
        }
        Poll::Ready(match ready!(self.callers.poll_next_unpin(cx)) {
            Some(caller) => Event::Incoming {
                listener_id: self.id,
                local_addr: multiaddr_of(self.local),
                send_back_addr: multiaddr_of(caller.remote_address()),
                // If the gate refuses the caller, this never runs, and costs no signature.
                upgrade: Arc::clone(&self.config).accept(caller).boxed(),
            },
            None => Event::ListenerClosed {
                listener_id: self.id,
                reason: Ok(()),
            },
        })
    }

    fn on_address(&self, change: io::Result<IfEvent>) -> Option<Event> {
        let listener_id = self.id;
        Some(match change {
            Ok(IfEvent::Up(net)) => Event::NewAddress {
                listener_id,
                listen_addr: multiaddr_of(self.socket_at(net.addr())?),
            },
            Ok(IfEvent::Down(net)) => Event::AddressExpired {
                listener_id,
                listen_addr: multiaddr_of(self.socket_at(net.addr())?),
            },
            Err(error) => Event::ListenerError { listener_id, error },
        })
    }

    fn socket_at(&self, ip: IpAddr) -> Option<SocketAddr> {
        (ip.is_ipv4() == self.local.is_ipv4()).then(|| SocketAddr::new(ip, self.local.port()))
    }
}
