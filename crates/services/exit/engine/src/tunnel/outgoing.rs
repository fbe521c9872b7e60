//! From the socket to the peer: keeps each segment until the peer has acknowledged it.

use super::{
    frame::{self, COUNT_MASK},
    memory::{Memory, Share, WINDOW_BYTES_MAX, WINDOW_BYTES_MIN, weight},
    spares::{FRAME_BYTES_MAX, HEADER_BYTES},
};
use std::{
    collections::VecDeque,
    io, mem,
    pin::pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncReadExt};

/// The peer passes on only whole frames, so they begin small, and grow with the window.
const FRAMES_PER_WINDOW: usize = 16;

#[derive(Debug, thiserror::Error)]
#[error("the peer counts segments that were never sent, or lacks some that it has acknowledged")]
pub struct BadCount;

pub struct Outgoing {
    /// The unacknowledged segments, with their headers.
    frames: VecDeque<Vec<u8>>,
    /// The number of `frames` that the stream has taken.
    sent: usize,
    /// The number of segments before `frames`.
    acknowledged: u64,
    is_end_acknowledged: bool,
    /// It grows by what the peer acknowledges, so a download that nobody reads takes little.
    window: usize,
    /// The socket fills this buffer, which then becomes a frame without a copy.
    next: Vec<u8>,
    share: Share,
}

impl Outgoing {
    pub fn new(memory: &Memory) -> Self {
        Self {
            frames: VecDeque::new(),
            sent: 0,
            acknowledged: 0,
            is_end_acknowledged: false,
            window: WINDOW_BYTES_MIN,
            next: Vec::new(),
            share: Share::new(memory),
        }
    }

    /// Bytes wait in the socket while the stream is busy, so a slow line has no queue here.
    pub fn has_room(&self) -> bool {
        self.unsent().is_none() && self.share.may_send(self.window)
    }

    /// Queues what the socket has, and returns its length. At the socket's end, it queues nothing.
    pub fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        socket: &mut (impl AsyncRead + Unpin),
    ) -> Poll<io::Result<usize>> {
        if self.next.is_empty() {
            let bytes = FRAME_BYTES_MAX.min(self.window / FRAMES_PER_WINDOW);
            self.next = self.share.spares().take(bytes);
            self.next.resize(HEADER_BYTES, 0);
        }
        let len = ready!(pin!(socket.read_buf(&mut self.next)).poll(cx))?;
        if len > 0 {
            let mut frame = mem::take(&mut self.next);
            frame[..HEADER_BYTES].copy_from_slice(&frame::data_header(len));
            frame.shrink_to_fit();
            self.push(frame);
        }
        Poll::Ready(Ok(len))
    }

    pub fn push(&mut self, frame: Vec<u8>) {
        self.share.add(weight(frame.len() - HEADER_BYTES));
        self.frames.push_back(frame);
    }

    /// The next frame for the stream.
    pub fn unsent(&self) -> Option<&[u8]> {
        self.frames.get(self.sent).map(Vec::as_slice)
    }

    pub fn on_sent(&mut self) {
        self.sent += 1;
    }

    pub fn on_ack(&mut self, count: u64) -> Result<(), BadCount> {
        let more = (count.wrapping_sub(self.acknowledged) & COUNT_MASK) as usize;
        if more > self.sent {
            return Err(BadCount);
        }
        self.release(more);
        Ok(())
    }

    fn release(&mut self, count: usize) {
        for frame in self.frames.drain(..count) {
            let bytes = weight(frame.len() - HEADER_BYTES);
            self.share.release(bytes);
            self.window = WINDOW_BYTES_MAX.min(self.window + bytes);
            self.is_end_acknowledged |= frame == frame::END;
            self.share.spares().put(frame);
        }
        self.sent -= count;
        self.acknowledged += count as u64;
    }

    /// Continues after the segments that the peer has `received`.
    pub fn rewind(&mut self, received: u64) -> Result<(), BadCount> {
        self.sent = received
            .checked_sub(self.acknowledged)
            .filter(|&sent| sent <= self.frames.len() as u64)
            .ok_or(BadCount)? as usize;
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub fn is_end_acknowledged(&self) -> bool {
        self.is_end_acknowledged
    }
}
