//! A QUIC connection and its streams, with the windows that keep them out of each other's way.
//! specs/protocol/transport.md §2.

use super::congestion::Path;
use crate::{
    tls,
    traffic::{Carrier, Prioritised, Priority, Pulse},
    uplink::Distance,
};
use futures::{
    AsyncRead, AsyncWrite, StreamExt,
    stream::{self, BoxStream},
};
use libp2p::{
    PeerId,
    core::muxing::{StreamMuxer, StreamMuxerEvent},
};
use parking_lot::Mutex;
use quinn::{
    Connecting, ConnectionError, RecvStream, SendStream, TransportErrorCode, VarInt,
    rustls::pki_types::CertificateDer,
};
use std::{
    io,
    net::IpAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, ready},
};

/// Unread bytes on all streams that have no room of their own. This bounds the memory that a
/// stranger can occupy.
pub(super) const RECEIVE_WINDOW: u32 = 12 << 20;
/// A bulk stream of the peer gets room once a service has read this much: more than a request.
const WELCOME_BYTES: usize = 32 << 10;
/// Bulk may fill this many congestion windows. Bytes behind a lost packet stay in the buffer for
/// two round trips, and the line must not fall idle meanwhile.
const SEND_WINDOWS: u64 = 3;
const SEND_BYTES_MAX: u64 = 24 << 20;

/// Unread bytes on one stream: 100 Mbit/s at 290 ms, or at home a gigabit at 7 ms.
pub(super) fn stream_window(distance: Distance) -> u32 {
    match distance {
        Distance::Internet => 4 << 20,
        Distance::Home | Distance::Loopback => 1 << 20,
    }
}

type Halves = Result<(SendStream, RecvStream), ConnectionError>;

/// Dropping it ends its streams.
pub(crate) struct Connection {
    shared: Arc<Shared>,
    inbound: BoxStream<'static, Halves>,
    outbound: BoxStream<'static, Halves>,
    /// Where the peer was at the handshake.
    first_ip: IpAddr,
}

struct Shared {
    inner: quinn::Connection,
    path: Arc<Path>,
    send_window: AtomicU64,
    rooms: Mutex<Rooms>,
}

/// The stream windows that have been added to the connection's.
#[derive(Default)]
struct Rooms {
    granted: u64,
    taken: u64,
}

impl Shared {
    /// Gives a stream its own room, so that it blocks no other if it stalls.
    fn take_room(&self) {
        let mut rooms = self.rooms.lock();
        rooms.taken += 1;
        // The window never shrinks: credit cannot be taken back, so each regrowth would add to it.
        if rooms.taken > rooms.granted {
            rooms.granted = rooms.taken;
            // quinn withholds up to an eighth of a window before it announces it.
            let bytes = rooms.granted * u64::from(stream_window(self.path.distance)) * 8 / 7;
            let window = VarInt::from_u64(u64::from(RECEIVE_WINDOW) + bytes);
            self.inner.set_receive_window(window.unwrap_or(VarInt::MAX));
        }
    }
}

impl Connection {
    pub(super) async fn establish(
        handshake: Connecting,
        path: Arc<Path>,
    ) -> io::Result<(PeerId, Self)> {
        let inner = handshake.await.map_err(handshake_error)?;
        let chain = inner
            .peer_identity()
            .and_then(|chain| chain.downcast().ok());
        let chain: Box<Vec<CertificateDer<'static>>> = chain.unwrap_or_default();
        let peer = tls::peer_of(&chain)?;
        let inbound =
            stream::repeat(inner.clone()).then(|inner| async move { inner.accept_bi().await });
        let outbound =
            stream::repeat(inner.clone()).then(|inner| async move { inner.open_bi().await });
        let connection = Self {
            first_ip: inner.remote_address().ip(),
            shared: Arc::new(Shared {
                inner,
                path,
                send_window: AtomicU64::new(0),
                rooms: Mutex::default(),
            }),
            inbound: inbound.boxed(),
            outbound: outbound.boxed(),
        };
        Ok((peer, connection))
    }

    fn wrap(&self, halves: Option<Halves>) -> io::Result<Stream> {
        let (send, receive) = halves.expect("the source of streams repeats forever")?;
        Ok(Stream {
            send,
            receive,
            shared: Arc::clone(&self.shared),
            room: Room::None,
            is_urgent: false,
            is_closed: false,
        })
    }

    fn end(&self) {
        self.shared.inner.close(VarInt::from_u32(0), &[]);
    }
}

/// A refusal gets the same kind as over TCP, where the peer hangs up.
fn handshake_error(error: ConnectionError) -> io::Error {
    match &error {
        ConnectionError::ConnectionClosed(close)
            if close.error_code == TransportErrorCode::CONNECTION_REFUSED =>
        {
            io::Error::new(io::ErrorKind::ConnectionReset, error)
        }
        _ => error.into(),
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let inner = &self.shared.inner;
        tracing::debug!(
            remote = %inner.remote_address(),
            reason = ?inner.close_reason(),
            path = ?inner.stats().path,
            "a QUIC connection has ended"
        );
        self.end();
    }
}

impl Carrier for Connection {
    fn pulse(&self) -> &Pulse {
        &self.shared.path.pulse
    }
}

impl StreamMuxer for Connection {
    type Substream = Stream;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        let halves = ready!(self.inbound.poll_next_unpin(cx));
        Poll::Ready(self.wrap(halves))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        let halves = ready!(self.outbound.poll_next_unpin(cx));
        Poll::Ready(self.wrap(halves))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.end();
        Poll::Ready(Ok(()))
    }

    fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        // The swarm is not told: its behaviours keep the address that the gate has admitted.
        if self.shared.inner.remote_address().ip() != self.first_ip {
            self.shared.path.pulse.note_moved();
        }
        Poll::Pending
    }
}

pub(crate) struct Stream {
    send: SendStream,
    receive: RecvStream,
    shared: Arc<Shared>,
    room: Room,
    is_urgent: bool,
    is_closed: bool,
}

/// Whether a stream has a part of the receive window to itself.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Room {
    None,
    AfterReading(usize),
    Taken,
}

impl Stream {
    fn earn_room(&mut self, read: usize) {
        match self.room {
            Room::AfterReading(left) if left > read => self.room = Room::AfterReading(left - read),
            Room::AfterReading(_) => {
                self.shared.take_room();
                self.room = Room::Taken;
            }
            Room::None | Room::Taken => {}
        }
    }
}

impl Prioritised for Stream {
    fn mark_as_bulk(&mut self) {
        self.room = Room::AfterReading(WELCOME_BYTES);
        if self.send.id().initiator() == self.shared.inner.side() {
            self.earn_room(WELCOME_BYTES);
        }
    }

    fn set_priority(&mut self, priority: Priority) {
        let is_urgent = priority == Priority::Urgent;
        if std::mem::replace(&mut self.is_urgent, is_urgent) != is_urgent {
            // If the stream has ended, the write says so.
            let _ = self.send.set_priority(is_urgent.into());
        }
        // quinn has one bound for all streams, so each writer sets the one that holds for it.
        let window = match priority {
            Priority::Urgent | Priority::Overdue => 2 * SEND_BYTES_MAX,
            Priority::Bulk { quantum } => {
                (SEND_WINDOWS * self.shared.path.window() + quantum as u64).min(SEND_BYTES_MAX)
            }
        };
        if self.shared.send_window.swap(window, Ordering::Relaxed) != window {
            self.shared.inner.set_send_window(window);
        }
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.room == Room::Taken {
            self.shared.rooms.lock().taken -= 1;
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = ready!(AsyncRead::poll_read(
            Pin::new(&mut self.receive),
            cx,
            buffer
        ))?;
        if read > 0 {
            self.shared.path.pulse.note_heard();
            self.earn_room(read);
        }
        Poll::Ready(Ok(read))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.is_urgent && self.room == Room::None {
            self.shared.path.make_headroom(bytes.len());
        }
        AsyncWrite::poll_write(Pin::new(&mut self.send), cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A relay closes a stream again at each poll, which quinn takes for an error.
        if !self.is_closed {
            self.send.finish()?;
            self.is_closed = true;
        }
        Poll::Ready(Ok(()))
    }
}
