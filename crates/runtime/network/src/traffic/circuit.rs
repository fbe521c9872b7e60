//! Counts the bytes of each connection through a relay, so that only accepted ones are paid.
//! specs/protocol/nat.md §4.

use super::Meters;
use crate::{address, identity};
use futures::{AsyncRead, AsyncWrite};
use libp2p::{core::ConnectedPoint, relay::client::Connection};
use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

/// A circuit, below its encryption.
pub(crate) struct Counted {
    inner: Connection,
    meters: Arc<Meters>,
    /// `None` if its addresses do not name both the relay and the other end. It is not paid then.
    number: Option<u64>,
}

impl Counted {
    pub(crate) fn new(inner: Connection, endpoint: &ConnectedPoint, meters: Arc<Meters>) -> Self {
        let relay = address::relay_of(match endpoint {
            ConnectedPoint::Dialer { address, .. } => address,
            ConnectedPoint::Listener { local_addr, .. } => local_addr,
        });
        let (_, peer) = address::split_peer(endpoint.get_remote_address().clone());
        let ends = relay.zip(peer.as_ref().and_then(identity::ours_of));
        let number = ends.map(|(relay, peer)| meters.relayed.open_circuit(relay, peer));
        Self {
            inner,
            meters,
            number,
        }
    }

    fn count(&self, moved: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let (Poll::Ready(Ok(bytes)), Some(number)) = (&moved, self.number) {
            self.meters.relayed.count_circuit(number, *bytes as u64);
        }
        moved
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.meters.relayed.close_circuit(number);
        }
    }
}

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = Pin::new(&mut self.inner).poll_read(cx, buffer);
        self.count(read)
    }
}

impl AsyncWrite for Counted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.inner).poll_write(cx, bytes);
        self.count(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}
