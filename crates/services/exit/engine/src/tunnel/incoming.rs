//! From the peer to the socket: keeps each segment until the socket has taken it.

use super::{
    frame::Segment,
    memory::{Memory, Share, WINDOW_BYTES_MIN, weight},
    spares::Spares,
};
use std::{
    collections::VecDeque,
    io::ErrorKind,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::AsyncWrite;

/// Less than any window, so a sender never waits for an acknowledgement that is not due.
const ACK_AFTER_BYTES: usize = WINDOW_BYTES_MIN / 2;

/// How far the peer's end, or its reset, has come.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    Absent,
    Queued,
    Delivered,
}

pub struct Incoming {
    segments: VecDeque<Segment>,
    /// The bytes of the first segment that the socket has taken.
    offset: usize,
    /// The number of segments before `segments`.
    delivered: u64,
    /// The weight that may still be delivered before an acknowledgement is due.
    until_ack: usize,
    end: Stage,
    reset: Stage,
    failure: Option<ErrorKind>,
    share: Share,
}

impl Incoming {
    pub fn new(memory: &Memory) -> Self {
        Self {
            segments: VecDeque::new(),
            offset: 0,
            delivered: 0,
            until_ack: ACK_AFTER_BYTES,
            end: Stage::Absent,
            reset: Stage::Absent,
            failure: None,
            share: Share::new(memory),
        }
    }

    pub fn spares(&self) -> &Spares {
        self.share.spares()
    }

    pub fn has_room(&self) -> bool {
        self.reset == Stage::Absent && self.share.may_receive()
    }

    pub fn received(&self) -> u64 {
        self.delivered + self.segments.len() as u64
    }

    pub fn end(&self) -> Stage {
        self.end
    }

    pub fn reset(&self) -> Stage {
        self.reset
    }

    /// Why the socket takes nothing more.
    pub fn failure(&self) -> Option<ErrorKind> {
        self.failure
    }

    /// Queues a segment. Whatever follows the end counts as a reset.
    pub fn push(&mut self, mut segment: Segment) {
        if self.reset != Stage::Absent {
            return;
        }
        if self.end != Stage::Absent {
            segment = Segment::Reset;
        }
        match &segment {
            Segment::Data(data) => self.share.add(weight(data.len())),
            Segment::End => self.end = Stage::Queued,
            Segment::Reset => self.reset = Stage::Queued,
        }
        self.segments.push_back(segment);
    }

    /// Offers the first segment to the socket, and returns the bytes that it has taken.
    ///
    /// After a failure, it discards the data. The peer's program can then finish its upload, and
    /// read the answer that the socket still holds.
    pub fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        socket: &mut (impl AsyncWrite + Unpin),
    ) -> Poll<usize> {
        let mut written = 0;
        match self.segments.front() {
            None => return Poll::Pending,
            Some(Segment::Data(data)) => {
                if self.failure.is_none() {
                    match ready!(Pin::new(socket).poll_write(cx, &data[self.offset..])) {
                        Ok(0) => self.failure = Some(ErrorKind::WriteZero),
                        Ok(len) => written = len,
                        Err(error) => self.failure = Some(error.kind()),
                    }
                    self.offset += written;
                    if self.offset < data.len() {
                        return Poll::Ready(written);
                    }
                }
                self.share.release(weight(data.len()));
                self.until_ack = self.until_ack.saturating_sub(weight(data.len()));
            }
            Some(Segment::End) => {
                // If the socket is broken, reading it says so.
                let _ = ready!(Pin::new(socket).poll_shutdown(cx));
                self.end = Stage::Delivered;
                self.request_ack();
            }
            Some(Segment::Reset) => {
                self.reset = Stage::Delivered;
                self.request_ack();
            }
        }
        if let Some(Segment::Data(data)) = self.segments.pop_front() {
            self.spares().put(data);
        }
        self.offset = 0;
        self.delivered += 1;
        Poll::Ready(written)
    }

    pub fn request_ack(&mut self) {
        self.until_ack = 0;
    }

    /// The count for an acknowledgement, if one is due.
    pub fn take_ack(&mut self) -> Option<u64> {
        (self.until_ack == 0).then(|| {
            self.until_ack = ACK_AFTER_BYTES;
            self.delivered
        })
    }
}
