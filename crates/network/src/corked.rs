//! Lets several full frames of Yamux share one Noise message and one system call.
//!
//! Yamux cuts a stream into frames of 16 KiB and flushes after each, even if the next one is ready.
//! libp2p has no setting for either.

use futures::{AsyncRead, AsyncWrite, future::Ready};
use libp2p::{
    core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo},
    yamux,
};
use std::{
    io, mem,
    pin::Pin,
    task::{Context, Poll, ready},
};

/// The body of a full frame. More of the same stream usually follows it.
const FULL_FRAME_BYTES: usize = 16 << 10;

/// Yamux over a [`Corked`] connection. The other peer sees plain Yamux.
#[derive(Clone, Default)]
pub(crate) struct CorkedYamux(yamux::Config);

impl UpgradeInfo for CorkedYamux {
    type Info = &'static str;
    type InfoIter = <yamux::Config as UpgradeInfo>::InfoIter;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.protocol_info()
    }
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<S>
    for CorkedYamux
{
    type Output = yamux::Muxer<Corked<S>>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Output>>;

    fn upgrade_inbound(self, connection: S, info: Self::Info) -> Self::Future {
        self.0.upgrade_inbound(Corked::new(connection), info)
    }
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<S>
    for CorkedYamux
{
    type Output = yamux::Muxer<Corked<S>>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Output>>;

    fn upgrade_outbound(self, connection: S, info: Self::Info) -> Self::Future {
        self.0.upgrade_outbound(Corked::new(connection), info)
    }
}

/// A connection whose flush after a full frame yields once. Yamux then writes its next frame, or
/// flushes again if it has none. So no byte waits for a timer, and short messages never wait.
pub(crate) struct Corked<S> {
    inner: S,
    /// Bytes written since a flush was last polled.
    written: usize,
}

impl<S> Corked<S> {
    fn new(inner: S) -> Self {
        Self { inner, written: 0 }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Corked<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Corked<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.inner).poll_write(cx, bytes))?;
        self.written = self.written.saturating_add(written);
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if mem::take(&mut self.written) >= FULL_FRAME_BYTES {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{AsyncWriteExt, FutureExt, io::BufWriter};

    #[tokio::test]
    async fn only_the_first_flush_after_a_full_frame_yields() {
        for (len, yields) in [(100, false), (FULL_FRAME_BYTES, true)] {
            let mut corked = Corked::new(BufWriter::with_capacity(1 << 16, Vec::new()));
            corked.write_all(&vec![0; len]).await.expect("written");
            assert_eq!(corked.flush().now_or_never().is_none(), yields);
            assert!(corked.flush().now_or_never().is_some());
            assert_eq!(corked.inner.get_ref().len(), len);
        }
    }
}
