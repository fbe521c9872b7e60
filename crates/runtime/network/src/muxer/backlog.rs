//! Bounds the frames that wait inside Yamux, by counting them as they enter and as they leave.
//!
//! Yamux alone queues eleven frames for each stream, and a message waits for one of each.

use super::HEADER_BYTES;
use crate::traffic::{Prioritised, Priority, Pulse};
use futures::{AsyncRead, AsyncWrite};
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    io::{self, IoSlice},
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};

/// The bytes that streams have written, and the socket has not taken yet.
#[derive(Default)]
pub(super) struct Backlog {
    bytes: usize,
    /// The waiting streams are woken when no more than this is left.
    low_water: usize,
    waiting: BTreeMap<u32, Waker>,
}

impl Backlog {
    fn remove(&mut self, bytes: usize) {
        // Yamux adds a few frames of its own.
        self.bytes = self.bytes.saturating_sub(bytes);
        if self.bytes <= self.low_water {
            mem::take(&mut self.waiting)
                .into_values()
                .for_each(Waker::wake);
        }
    }
}

/// A stream of Yamux, whose writes enter the backlog.
pub(crate) struct Stream {
    inner: yamux::Stream,
    backlog: Arc<Mutex<Backlog>>,
    priority: Priority,
}

impl Stream {
    pub(super) fn new(inner: yamux::Stream, backlog: Arc<Mutex<Backlog>>) -> Self {
        Self {
            inner,
            backlog,
            priority: Priority::Urgent,
        }
    }
}

impl Prioritised for Stream {
    fn set_priority(&mut self, priority: Priority) {
        self.priority = priority;
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.backlog.lock().waiting.remove(&self.inner.id().val());
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        // The lock is kept, so that the frame cannot leave before it is counted.
        let mut backlog = this.backlog.lock();
        if let Priority::Bulk { quantum } = this.priority
            && backlog.bytes >= quantum
        {
            backlog.low_water = quantum / 2;
            backlog
                .waiting
                .insert(this.inner.id().val(), cx.waker().clone());
            return Poll::Pending;
        }
        let written = ready!(Pin::new(&mut this.inner).poll_write(cx, bytes))?;
        backlog.bytes += HEADER_BYTES + written;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

/// The encrypted socket below Yamux, whose writes leave the backlog when they are flushed.
pub(super) struct Outlet<S> {
    inner: S,
    backlog: Arc<Mutex<Backlog>>,
    pulse: Pulse,
    /// The bytes that may still wait in the buffer of the encryption.
    unflushed: usize,
    is_blocked: bool,
}

impl<S> Outlet<S> {
    pub(super) fn new(inner: S, backlog: Arc<Mutex<Backlog>>, pulse: Pulse) -> Self {
        Self {
            inner,
            backlog,
            pulse,
            unflushed: 0,
            is_blocked: false,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Outlet<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = ready!(Pin::new(&mut self.inner).poll_read(cx, buffer))?;
        self.pulse.note_heard();
        Poll::Ready(Ok(read))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Outlet<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        // The buffer of the encryption would otherwise fill with many short frames.
        ready!(self.as_mut().poll_flush(cx))?;
        let written = ready!(Pin::new(&mut self.inner).poll_write_vectored(cx, slices))?;
        self.unflushed += written;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = Pin::new(&mut self.inner).poll_flush(cx)?;
        // A full socket gets room only when earlier bytes are acknowledged.
        if mem::replace(&mut self.is_blocked, flushed.is_pending()) && flushed.is_ready() {
            self.pulse.note_heard();
        }
        if flushed.is_ready() && self.unflushed > 0 {
            let bytes = mem::take(&mut self.unflushed);
            self.backlog.lock().remove(bytes);
        }
        flushed.map(Ok)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}
