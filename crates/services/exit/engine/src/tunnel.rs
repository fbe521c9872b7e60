//! Carries the bytes of one connection between a socket and a peer, on one stream after another.
//! Both ends run the same code. specs/protocol/exit.md §3.

mod frame;
mod incoming;
mod link;
mod memory;
mod outgoing;
mod spares;
#[cfg(test)]
mod tests;

pub use memory::Memory;
pub use outgoing::BadCount;

use frame::{Frame, Segment};
use incoming::{Incoming, Stage};
use link::Link;
use outgoing::Outgoing;
use pocketmesh_io::{BoxStream, STALL_TIMEOUT, Stream};
use std::{
    future::poll_fn,
    io::ErrorKind,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{task::coop, time::timeout};

/// How long both ends keep a tunnel that has lost its stream.
pub const RESUME_WITHIN: Duration = Duration::from_secs(300);
/// A tunnel that has no room to read its stream writes to it this often, to learn of its loss.
const PROBE_EVERY: Duration = Duration::from_secs(5);

/// What [`Tunnel::next`] reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    /// Each byte is reported once, however often it is retransmitted.
    Progress {
        /// The bytes that the socket has given. `Some(0)` is its orderly end.
        read: Option<u64>,
        /// The bytes that it has taken after that.
        written: u64,
    },
    /// The stream is lost. Call [`Tunnel::resume`] or [`Tunnel::abandon`] in time.
    Interrupted,
    /// Nothing more will move. Call [`Tunnel::close`].
    Ended,
}

/// The state of the socket, as far as the peer has been told.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Open,
    Ended,
    Failed,
}

/// One end of a connection through an exit.
///
/// Its owner calls [`next`](Self::next) in a loop, also while there is no stream. All four
/// transfers, from and to the socket and the stream, advance in that call and never wait for each
/// other. A tunnel opens no stream itself, and delivers all that has arrived before it ends.
pub struct Tunnel {
    link: Option<Link>,
    source: Source,
    is_paused: bool,
    outgoing: Outgoing,
    incoming: Incoming,
}

impl Tunnel {
    pub fn new(stream: BoxStream, memory: &Memory) -> Self {
        Self {
            link: Some(Link::new(stream)),
            source: Source::Open,
            is_paused: false,
            outgoing: Outgoing::new(memory),
            incoming: Incoming::new(memory),
        }
    }

    /// Moves some bytes. It is safe to cancel.
    pub async fn next(&mut self, socket: &mut impl Stream) -> Event {
        coop::consume_budget().await;
        let is_cut = self.incoming.reset() == Stage::Queued && self.incoming.end() == Stage::Absent;
        let is_full = self.is_full();
        let next = poll_fn(|cx| self.poll_next(cx, socket));
        if is_cut {
            // A program that only writes would never come to the reset.
            timeout(STALL_TIMEOUT, next).await.unwrap_or(Event::Ended)
        } else if is_full {
            timeout(PROBE_EVERY, next).await.unwrap_or_else(|_| {
                self.incoming.request_ack();
                Event::Progress {
                    read: None,
                    written: 0,
                }
            })
        } else {
            next.await
        }
    }

    /// A paused tunnel does not read its socket. Its other transfers go on, and it can resume.
    pub fn set_paused(&mut self, is_paused: bool) {
        self.is_paused = is_paused;
    }

    /// The number of segments that have arrived. The peer resumes after them.
    pub fn received(&self) -> u64 {
        self.incoming.received()
    }

    /// Continues on another stream, after the segments that the peer has `received`. A failure
    /// changes nothing.
    pub fn resume(&mut self, stream: BoxStream, received: u64) -> Result<(), BadCount> {
        self.outgoing.rewind(received)?;
        // The last acknowledgement may have been lost.
        self.incoming.request_ack();
        self.link = Some(Link::new(stream));
        Ok(())
    }

    /// Gives the peer up. The tunnel ends once the socket has all that has arrived.
    pub fn abandon(&mut self) {
        self.link = None;
        self.incoming.push(Segment::Reset);
    }

    /// Whether the peer's direction has reached the socket up to its orderly end.
    pub fn is_complete(&self) -> bool {
        self.incoming.end() == Stage::Delivered
    }

    /// Sends the last acknowledgement, and ends the stream.
    pub async fn close(mut self) {
        let closing = async {
            poll_fn(|cx| self.poll_send(cx)).await;
            self.link.take()?.close().await.ok()
        };
        // The peer may have all that it needs, and be gone.
        let _ = timeout(STALL_TIMEOUT, closing).await;
    }

    fn is_full(&self) -> bool {
        self.incoming.reset() == Stage::Absent && !self.incoming.has_room()
    }

    fn has_ended(&self) -> bool {
        self.incoming.reset() == Stage::Delivered
            || (self.source == Source::Failed && self.outgoing.is_empty())
            || (self.is_complete() && self.outgoing.is_end_acknowledged())
    }

    fn poll_next(&mut self, cx: &mut Context<'_>, socket: &mut impl Stream) -> Poll<Event> {
        let _ = self.poll_send(cx);
        if self.has_ended() {
            return Poll::Ready(Event::Ended);
        }
        let received = self.poll_receive(cx);
        if let Poll::Ready(Err(error)) = &received {
            tracing::debug!(%error, "a tunnel has lost its stream");
            self.link = None;
            return Poll::Ready(Event::Interrupted);
        }
        let read = self.poll_read(cx, socket);
        let written = self.incoming.poll_write(cx, socket);
        if received.is_pending() && read.is_pending() && written.is_pending() {
            return Poll::Pending;
        }
        Poll::Ready(Event::Progress {
            read: or_default(read),
            written: or_default(written) as u64,
        })
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(link) = &mut self.link else {
            return Poll::Ready(());
        };
        link.poll_send(cx, &mut self.outgoing, || self.incoming.take_ack())
    }

    /// Takes one frame from the stream.
    fn poll_receive(&mut self, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        let is_full = self.is_full();
        let Some(link) = &mut self.link else {
            return Poll::Pending;
        };
        if link.is_broken() && is_full {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        if !self.incoming.has_room() {
            return Poll::Pending;
        }
        match ready!(link.poll_receive(cx, self.incoming.spares()))? {
            Some(Frame::Segment(segment)) => self.incoming.push(segment),
            Some(Frame::Ack(count)) if self.outgoing.on_ack(count).is_ok() => {}
            _ => {
                tracing::debug!("the peer has broken the protocol of a tunnel");
                self.abandon();
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Queues one segment for the peer. Returns the bytes that it has read, unless it is a reset.
    fn poll_read(&mut self, cx: &mut Context<'_>, socket: &mut impl Stream) -> Poll<Option<u64>> {
        let failure = self.incoming.failure();
        match self.source {
            Source::Open if !self.is_paused && self.outgoing.has_room() => {
                match ready!(self.outgoing.poll_read(cx, socket)) {
                    Ok(len @ 1..) => return Poll::Ready(Some(len as u64)),
                    // A socket reports a reset only once, and then looks as if it had ended. A
                    // broken pipe means that a true end came before the reset.
                    Ok(_) if matches!(failure, None | Some(ErrorKind::BrokenPipe)) => {
                        self.outgoing.push(frame::END.into());
                        self.source = Source::Ended;
                        return Poll::Ready(failure.is_none().then_some(0));
                    }
                    _ => {}
                }
            }
            Source::Ended if failure.is_some() => {}
            _ => return Poll::Pending,
        }
        self.source = Source::Failed;
        self.outgoing.push(frame::RESET.into());
        Poll::Ready(None)
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        if let Some(link) = self.link.take() {
            link.abort();
        }
    }
}

fn or_default<T: Default>(poll: Poll<T>) -> T {
    match poll {
        Poll::Ready(value) => value,
        Poll::Pending => T::default(),
    }
}
