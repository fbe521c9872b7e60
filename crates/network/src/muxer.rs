//! Yamux with long frames. The other peer sees plain Yamux. specs/network.md §1.
//!
//! libp2p's own adapter fixes frames at 16 KiB. Each frame costs a system call and two changes of
//! tasks, which at that size take longer than its encryption.

use futures::{
    AsyncRead, AsyncWrite,
    future::{self, Ready},
    task::AtomicWaker,
};
use libp2p::core::{
    muxing::{StreamMuxer, StreamMuxerEvent},
    upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo},
};
use std::{
    collections::VecDeque,
    convert::Infallible,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};
use yamux::{Config, Connection, ConnectionError, Mode, Stream};

/// The longest body of a frame that we send.
pub(crate) const FRAME_BYTES: usize = 64 << 10;
/// The length of a frame's header.
const HEADER_BYTES: usize = 12;
/// Inbound streams that may wait to be accepted; further ones are reset. An honest peer has no more
/// unacknowledged ones. Source: the Yamux specification, "ACK backlog".
const BACKLOG_MAX: usize = 256;

/// The upgrade of a connection to a [`Muxer`].
#[derive(Clone, Copy)]
pub(crate) struct Yamux;

impl UpgradeInfo for Yamux {
    type Info = &'static str;
    type InfoIter = [&'static str; 1];

    fn protocol_info(&self) -> Self::InfoIter {
        ["/yamux/1.0.0"]
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> InboundConnectionUpgrade<S> for Yamux {
    type Output = Muxer<S>;
    type Error = Infallible;
    type Future = Ready<Result<Muxer<S>, Infallible>>;

    fn upgrade_inbound(self, socket: S, _: Self::Info) -> Self::Future {
        future::ok(Muxer::new(socket, Mode::Server))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> OutboundConnectionUpgrade<S> for Yamux {
    type Output = Muxer<S>;
    type Error = Infallible;
    type Future = Ready<Result<Muxer<S>, Infallible>>;

    fn upgrade_outbound(self, socket: S, _: Self::Info) -> Self::Future {
        future::ok(Muxer::new(socket, Mode::Client))
    }
}

/// A connection that carries streams.
pub(crate) struct Muxer<S> {
    connection: Connection<Joined<S>>,
    /// Yamux moves bytes only while it is asked for inbound streams, whether or not one is wanted.
    backlog: VecDeque<Stream>,
    acceptor: AtomicWaker,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Muxer<S> {
    fn new(socket: S, mode: Mode) -> Self {
        let mut config = Config::default();
        config.set_split_send_size(FRAME_BYTES);
        Self {
            connection: Connection::new(Joined::new(socket), config, mode),
            backlog: VecDeque::new(),
            acceptor: AtomicWaker::new(),
        }
    }

    fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        let next = ready!(self.connection.poll_next_inbound(cx));
        Poll::Ready(next.unwrap_or(Err(ConnectionError::Closed)).map_err(to_io))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> StreamMuxer for Muxer<S> {
    type Substream = Stream;
    type Error = io::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        if let Some(stream) = self.backlog.pop_front() {
            return Poll::Ready(Ok(stream));
        }
        let next = self.poll_next(cx);
        if next.is_pending() {
            self.acceptor.register(cx.waker());
        }
        next
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<Stream>> {
        self.connection.poll_new_outbound(cx).map_err(to_io)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection.poll_close(cx).map_err(to_io)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        let stream = ready!(self.poll_next(cx))?;
        if self.backlog.len() < BACKLOG_MAX {
            self.backlog.push_back(stream);
            self.acceptor.wake();
        }
        // Yields, so that a peer which opens streams without end cannot keep the thread.
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}

fn to_io(error: ConnectionError) -> io::Error {
    match error {
        ConnectionError::Io(error) => error,
        error => io::Error::other(error),
    }
}

/// Holds the header of a frame back until its body or a flush follows. Yamux writes them one after
/// the other, which would take two records of TLS and two packets. A buffer would copy the body.
struct Joined<S> {
    inner: S,
    header: Vec<u8>,
}

impl<S> Joined<S> {
    fn new(inner: S) -> Self {
        let header = Vec::with_capacity(HEADER_BYTES);
        Self { inner, header }
    }
}

impl<S: AsyncWrite + Unpin> Joined<S> {
    /// Writes the header, and returns how much of `body` went with it.
    fn poll_header(&mut self, cx: &mut Context<'_>, body: &[u8]) -> Poll<io::Result<usize>> {
        while !self.header.is_empty() {
            let both = [IoSlice::new(&self.header), IoSlice::new(body)];
            let written = ready!(Pin::new(&mut self.inner).poll_write_vectored(cx, &both))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            let of_header = written.min(self.header.len());
            self.header.drain(..of_header);
            if written > of_header {
                return Poll::Ready(Ok(written - of_header));
            }
        }
        Poll::Ready(Ok(0))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Joined<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Joined<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.header.len() + bytes.len() <= HEADER_BYTES {
            self.header.extend_from_slice(bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        match ready!(self.poll_header(cx, bytes))? {
            0 => Pin::new(&mut self.inner).poll_write(cx, bytes),
            written => Poll::Ready(Ok(written)),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_header(cx, &[]))?;
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_header(cx, &[]))?;
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncWriteExt, executor::block_on};
    use std::{io::Read, iter, mem, task::Waker};

    /// Takes at most `most` bytes at a time, and is not ready at every other call.
    struct Socket {
        most: usize,
        is_ready: bool,
        writes: Vec<Vec<u8>>,
        incoming: VecDeque<u8>,
    }

    impl Socket {
        fn new(most: usize) -> Self {
            Self {
                most,
                is_ready: false,
                writes: Vec::new(),
                incoming: VecDeque::new(),
            }
        }
    }

    impl AsyncRead for Socket {
        fn poll_read(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buffer: &mut [u8],
        ) -> Poll<io::Result<usize>> {
            if self.incoming.is_empty() {
                return Poll::Pending;
            }
            Poll::Ready(self.incoming.read(buffer))
        }
    }

    impl AsyncWrite for Socket {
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
            if !mem::take(&mut self.is_ready) {
                self.is_ready = true;
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            let bytes = slices.iter().flat_map(|slice| slice.iter().copied());
            let taken: Vec<u8> = bytes.take(self.most).collect();
            let len = taken.len();
            self.writes.push(taken);
            Poll::Ready(Ok(len))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// What the socket gets of frames with bodies of these lengths, and what it should get.
    fn send(bodies: &[u8], most: usize) -> (Vec<Vec<u8>>, Vec<Vec<u8>>) {
        let mut joined = Joined::new(Socket::new(most));
        let frame = |len| (0..HEADER_BYTES as u8 + len).collect::<Vec<u8>>();
        let frames: Vec<_> = bodies.iter().map(frame).collect();
        for frame in &frames {
            let (header, body) = frame.split_at(HEADER_BYTES);
            block_on(joined.write_all(header)).unwrap();
            block_on(joined.write_all(body)).unwrap();
            block_on(joined.flush()).unwrap();
        }
        (joined.inner.writes, frames)
    }

    #[test]
    fn a_frame_takes_one_write() {
        let (writes, frames) = send(&[100, 0, 1, 12], usize::MAX);
        assert_eq!(writes, frames);
    }

    #[test]
    fn short_writes_keep_the_order_of_bytes() {
        for most in 1..30 {
            let (writes, frames) = send(&[100, 0, 1, 12, 0, 13], most);
            assert_eq!(writes.concat(), frames.concat(), "{most} bytes at a time");
        }
    }

    #[test]
    fn streams_that_nobody_accepts_are_bounded() {
        // Window updates with the flag SYN. The streams of a client have odd numbers.
        let open = |number: u32| [[0, 1, 0, 1], (2 * number + 1).to_be_bytes(), [0; 4]].concat();
        let opened = BACKLOG_MAX as u32 + 10;
        let socket = Socket {
            incoming: (0..opened).flat_map(open).collect(),
            ..Socket::new(usize::MAX)
        };
        let mut muxer = Muxer::new(socket, Mode::Server);
        let mut cx = Context::from_waker(Waker::noop());
        for _ in 0..10 * opened {
            assert!(Pin::new(&mut muxer).poll(&mut cx).is_pending());
        }
        let accept = || Pin::new(&mut muxer).poll_inbound(&mut cx);
        let accepted =
            iter::repeat_with(accept).take_while(|next| matches!(next, Poll::Ready(Ok(_))));
        assert_eq!(accepted.count(), BACKLOG_MAX);
    }
}
