//! Yamux with long frames, in a task of its own. The other peer sees plain Yamux.
//! specs/protocol/transport.md §2.
//!
//! libp2p's own adapter fixes frames at 16 KiB. Each frame costs a system call and two changes of
//! tasks, which at that size take longer than its encryption. It also runs in the task of the
//! connection, where each frame makes libp2p poll the handlers of all protocols.

mod backlog;

use crate::traffic::{Carrier, Pulse};
use backlog::{Backlog, Outlet};
use futures::{
    AsyncRead, AsyncWrite, FutureExt, StreamExt,
    channel::{
        mpsc::{self, Receiver, Sender},
        oneshot,
    },
    future::{self, Ready},
};
use libp2p::core::{
    muxing::{StreamMuxer, StreamMuxerEvent},
    upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo},
};
use parking_lot::Mutex;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::task::JoinSet;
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

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> InboundConnectionUpgrade<S> for Yamux {
    type Output = Muxer;
    type Error = !;
    type Future = Ready<Result<Muxer, !>>;

    fn upgrade_inbound(self, socket: S, _: Self::Info) -> Self::Future {
        future::ok(Muxer::new(socket, Mode::Server))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send + 'static> OutboundConnectionUpgrade<S> for Yamux {
    type Output = Muxer;
    type Error = !;
    type Future = Ready<Result<Muxer, !>>;

    fn upgrade_outbound(self, socket: S, _: Self::Info) -> Self::Future {
        future::ok(Muxer::new(socket, Mode::Client))
    }
}

/// A connection that carries streams. Dropping it closes the socket.
pub(crate) struct Muxer {
    inbound: Receiver<Stream>,
    /// Has one stream ready. The peer learns of it only when it is used.
    outbound: Receiver<Stream>,
    /// Dropped to close the connection.
    open: Option<oneshot::Sender<!>>,
    /// The task that moves the frames.
    driver: JoinSet<Result<(), ConnectionError>>,
    backlog: Arc<Mutex<Backlog>>,
    pulse: Pulse,
}

impl Muxer {
    fn new(socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static, mode: Mode) -> Self {
        let mut config = Config::default();
        config.set_split_send_size(FRAME_BYTES);
        let backlog = Arc::new(Mutex::new(Backlog::default()));
        let pulse = Pulse::default();
        let socket = Outlet::new(socket, Arc::clone(&backlog), pulse.clone());
        let connection = Connection::new(Joined::new(socket), config, mode);
        // Each channel has room for one more than it is asked for.
        let (accepted, inbound) = mpsc::channel(BACKLOG_MAX - 1);
        let (opened, outbound) = mpsc::channel(0);
        let (open, closing) = oneshot::channel();
        let mut driver = JoinSet::new();
        driver.spawn(drive(connection, accepted, opened, closing));
        Self {
            inbound,
            outbound,
            open: Some(open),
            driver,
            backlog,
            pulse,
        }
    }

    fn wrap(&self, stream: Option<Stream>) -> io::Result<backlog::Stream> {
        let stream = stream.ok_or_else(closed)?;
        Ok(backlog::Stream::new(stream, Arc::clone(&self.backlog)))
    }

    fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let ended = ready!(self.driver.poll_join_next(cx)).unwrap_or(Ok(Ok(())));
        Poll::Ready(ended?.map_err(to_io))
    }
}

impl Carrier for Muxer {
    fn pulse(&self) -> &Pulse {
        &self.pulse
    }
}

impl StreamMuxer for Muxer {
    type Substream = backlog::Stream;
    type Error = io::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Self::Substream>> {
        let next = self.inbound.poll_next_unpin(cx);
        next.map(|stream| self.wrap(stream))
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Self::Substream>> {
        let next = self.outbound.poll_next_unpin(cx);
        next.map(|stream| self.wrap(stream))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open = None;
        self.poll_end(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        self.poll_end(cx).map(|ended| ended.and(Err(closed())))
    }
}

/// Moves the frames of a connection until it fails or is closed.
async fn drive<S: AsyncRead + AsyncWrite + Unpin>(
    mut connection: Connection<S>,
    mut accepted: Sender<Stream>,
    mut opened: Sender<Stream>,
    mut closing: oneshot::Receiver<!>,
) -> Result<(), ConnectionError> {
    future::poll_fn(|cx| {
        if closing.poll_unpin(cx).is_ready() {
            return connection.poll_close(cx);
        }
        while let Poll::Ready(Ok(())) = opened.poll_ready(cx) {
            match connection.poll_new_outbound(cx)? {
                Poll::Ready(stream) => _ = opened.start_send(stream),
                Poll::Pending => break,
            }
        }
        let next = ready!(connection.poll_next_inbound(cx));
        let _ = accepted.try_send(next.ok_or(ConnectionError::Closed)??);
        // Yields, so that a peer which opens streams without end cannot keep the thread.
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

fn closed() -> io::Error {
    to_io(ConnectionError::Closed)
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
    use std::{collections::VecDeque, io::Read, iter, mem, task::Waker};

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

    /// Lets the task of the muxer run until it has nothing to do.
    async fn settle() {
        for _ in 0..20 * BACKLOG_MAX {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn a_connection_closes_while_the_peer_acknowledges_no_stream() {
        let mut muxer = Muxer::new(Socket::new(usize::MAX), Mode::Client);
        let _streams: Vec<_> = muxer.outbound.by_ref().take(BACKLOG_MAX).collect().await;
        settle().await;
        let mut cx = Context::from_waker(Waker::noop());
        assert!(Pin::new(&mut muxer).poll_outbound(&mut cx).is_pending());
        assert!(Pin::new(&mut muxer).poll_close(&mut cx).is_pending());
        settle().await;
        let closed = Pin::new(&mut muxer).poll_close(&mut cx);
        assert!(matches!(closed, Poll::Ready(Ok(()))), "{closed:?}");
    }

    #[tokio::test]
    async fn streams_that_nobody_accepts_are_bounded() {
        // Window updates with the flag SYN. The streams of a client have odd numbers.
        let open = |number: u32| [[0, 1, 0, 1], (2 * number + 1).to_be_bytes(), [0; 4]].concat();
        let opened = BACKLOG_MAX as u32 + 10;
        let socket = Socket {
            incoming: (0..opened).flat_map(open).collect(),
            ..Socket::new(usize::MAX)
        };
        let mut muxer = Muxer::new(socket, Mode::Server);
        let mut cx = Context::from_waker(Waker::noop());
        settle().await;
        assert!(Pin::new(&mut muxer).poll(&mut cx).is_pending());
        let accept = || Pin::new(&mut muxer).poll_inbound(&mut cx);
        let accepted =
            iter::repeat_with(accept).take_while(|next| matches!(next, Poll::Ready(Ok(_))));
        assert_eq!(accepted.count(), BACKLOG_MAX);
    }
}
