//! Puts a connection outside the mesh under the owner's limits, and into the count of the day.

use super::{Meters, Pacer, Queue};
use crate::uplink::Distance;
use futures::FutureExt;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    time::{Instant, Sleep, sleep_until},
};

/// A socket whose bytes queue with those of relayed circuits, so the mesh keeps half of the rate.
pub struct Paced {
    inner: TcpStream,
    meters: Arc<Meters>,
    reading: Pause,
    writing: Pause,
}

struct Pause {
    queue: Queue,
    timer: Option<Pin<Box<Sleep>>>,
}

impl Pause {
    fn poll_turn(&mut self, cx: &mut Context<'_>, pacer: &Pacer, wanted: usize) -> Poll<usize> {
        if let Some(pause) = &mut self.timer {
            ready!(pause.poll_unpin(cx));
        }
        Poll::Ready(pacer.turn(wanted as u64, self.queue) as usize)
    }

    fn charge(&mut self, pacer: &Pacer, bytes: usize) {
        self.timer = pacer
            .charge(bytes as u64, self.queue, Instant::now())
            .map(|at| Box::pin(sleep_until(at)));
    }
}

impl Paced {
    pub(crate) fn new(inner: TcpStream, meters: Arc<Meters>) -> Self {
        let queue = match inner.peer_addr().map(|peer| Distance::to(peer.ip())) {
            Ok(Distance::Home) => Queue::Exempt,
            _ => Queue::Relayed,
        };
        Self {
            inner,
            meters,
            reading: Pause { queue, timer: None },
            writing: Pause { queue, timer: None },
        }
    }
}

impl AsRef<TcpStream> for Paced {
    fn as_ref(&self) -> &TcpStream {
        &self.inner
    }
}

impl AsyncRead for Paced {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let room = buffer.remaining();
        let most = ready!(this.reading.poll_turn(cx, &this.meters.download, room));
        let mut inner = tokio::io::AsyncReadExt::take(&mut this.inner, most as u64);
        ready!(Pin::new(&mut inner).poll_read(cx, buffer))?;
        this.reading
            .charge(&this.meters.download, room - buffer.remaining());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Paced {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let all = slices.iter().map(|slice| slice.len()).sum();
        let most = ready!(this.writing.poll_turn(cx, &this.meters.upload, all));
        let inner = Pin::new(&mut this.inner);
        let written = ready!(match slices.iter().find(|slice| !slice.is_empty()) {
            Some(first) if most < all => inner.poll_write(cx, &first[..most.min(first.len())]),
            _ => inner.poll_write_vectored(cx, slices),
        })?;
        this.writing.charge(&this.meters.upload, written);
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}
