//! The stream on which a tunnel runs just now, and all state that is lost with it.

use super::{
    frame::{self, Frame, Header, Reader},
    outgoing::Outgoing,
    spares::Spares,
};
use futures::FutureExt;
use pocketmesh_io::BoxStream;
use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncWrite, AsyncWriteExt};

pub struct Link {
    stream: BoxStream,
    reader: Reader,
    /// The acknowledgement that is being written.
    ack: Option<Header>,
    /// The bytes of the current frame that the stream has taken.
    offset: usize,
    needs_flush: bool,
    /// A write has failed. The peer's last frames may still wait to be read.
    is_broken: bool,
}

impl Link {
    pub fn new(stream: BoxStream) -> Self {
        Self {
            stream,
            reader: Reader::default(),
            ack: None,
            offset: 0,
            needs_flush: false,
            is_broken: false,
        }
    }

    pub fn is_broken(&self) -> bool {
        self.is_broken
    }

    /// Reads the next frame. `None` stands for a malformed one.
    pub fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        spares: &Spares,
    ) -> Poll<io::Result<Option<Frame>>> {
        self.reader.poll(cx, &mut self.stream, spares)
    }

    /// Writes acknowledgements and segments, until all are flushed or the link is broken.
    pub fn poll_send(
        &mut self,
        cx: &mut Context<'_>,
        outgoing: &mut Outgoing,
        mut take_ack: impl FnMut() -> Option<u64>,
    ) -> Poll<()> {
        while !self.is_broken {
            if self.offset == 0 && self.ack.is_none() {
                self.ack = take_ack().map(frame::ack);
            }
            if let Some(ack) = self.ack {
                self.is_broken = ready!(self.poll_write(cx, &ack)).is_err();
                self.ack = None;
            } else if let Some(frame) = outgoing.unsent() {
                match ready!(self.poll_write(cx, frame)) {
                    Ok(()) => outgoing.on_sent(),
                    Err(_) => self.is_broken = true,
                }
            } else if self.needs_flush {
                self.is_broken = ready!(Pin::new(&mut self.stream).poll_flush(cx)).is_err();
                self.needs_flush = false;
            } else {
                break;
            }
        }
        Poll::Ready(())
    }

    fn poll_write(&mut self, cx: &mut Context<'_>, frame: &[u8]) -> Poll<io::Result<()>> {
        while self.offset < frame.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &frame[self.offset..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                len => self.offset += len,
            }
        }
        self.offset = 0;
        self.needs_flush = true;
        Poll::Ready(Ok(()))
    }

    pub async fn close(mut self) -> io::Result<()> {
        self.stream.shutdown().await
    }

    /// Sends a reset if that is possible at once, so that the peer does not wait for a resumption.
    pub fn abort(mut self) {
        if self.offset == 0 {
            let _ = self.stream.write_all(&frame::RESET).now_or_never();
            let _ = self.close().now_or_never();
        }
    }
}
