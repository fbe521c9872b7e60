//! The frames of a tunnel: one byte for the kind, a value of three bytes, and any data.

use super::spares::{HEADER_BYTES, Spares};
use std::{
    io, mem,
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, ReadBuf};

pub const DATA_BYTES_MAX: usize = 128 << 10;
/// An acknowledgement has only these bits of its count. Far fewer frames fit into a window.
pub const COUNT_MASK: u64 = 0xff_ffff;

const KIND_DATA: u8 = 0;
const KIND_ACK: u8 = 1;
const KIND_RESET: u8 = 2;

pub type Header = [u8; HEADER_BYTES];

pub const END: Header = header(KIND_DATA, 0);
pub const RESET: Header = header(KIND_RESET, 0);

pub enum Frame {
    Segment(Segment),
    /// The number of segments that the peer has passed to its socket.
    Ack(u64),
}

/// A frame that is counted, acknowledged, and retransmitted if its stream is lost.
pub enum Segment {
    Data(Vec<u8>),
    /// The direction has ended in order. Without it, a lost peer would look like a whole download.
    End,
    /// The peer's socket has failed.
    Reset,
}

const fn header(kind: u8, value: u64) -> Header {
    let [.., high, middle, low] = value.to_be_bytes();
    [kind, high, middle, low]
}

pub fn data_header(len: usize) -> Header {
    header(KIND_DATA, len as u64)
}

pub fn ack(count: u64) -> Header {
    header(KIND_ACK, count)
}

/// Keeps the part of a frame that has arrived.
#[derive(Default)]
pub struct Reader {
    header: Header,
    /// Empty until the header is whole.
    data: Vec<u8>,
    filled: usize,
}

impl Reader {
    /// Reads the next frame. `None` stands for a malformed one.
    pub fn poll(
        &mut self,
        cx: &mut Context<'_>,
        stream: &mut (impl AsyncRead + Unpin),
        spares: &Spares,
    ) -> Poll<io::Result<Option<Frame>>> {
        if self.data.is_empty() {
            ready!(poll_fill(cx, stream, &mut self.header, &mut self.filled))?;
        }
        let value = u64::from(u32::from_be_bytes(self.header)) & COUNT_MASK;
        let frame = match (self.header[0], value as usize) {
            (KIND_DATA, len @ 1..=DATA_BYTES_MAX) => {
                if self.data.is_empty() {
                    // Its old bytes are all overwritten before the frame is passed on.
                    self.data = spares.take(len);
                    self.data.resize(len, 0);
                }
                ready!(poll_fill(cx, stream, &mut self.data, &mut self.filled))?;
                Some(Frame::Segment(Segment::Data(mem::take(&mut self.data))))
            }
            (KIND_DATA, 0) => Some(Frame::Segment(Segment::End)),
            (KIND_RESET, 0) => Some(Frame::Segment(Segment::Reset)),
            (KIND_ACK, _) => Some(Frame::Ack(value)),
            _ => None,
        };
        Poll::Ready(Ok(frame))
    }
}

/// Reads until `buffer` is full, and then sets `filled` back to 0.
fn poll_fill(
    cx: &mut Context<'_>,
    stream: &mut (impl AsyncRead + Unpin),
    buffer: &mut [u8],
    filled: &mut usize,
) -> Poll<io::Result<()>> {
    while *filled < buffer.len() {
        let mut rest = ReadBuf::new(&mut buffer[*filled..]);
        ready!(Pin::new(&mut *stream).poll_read(cx, &mut rest))?;
        if rest.filled().is_empty() {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        *filled += rest.filled().len();
    }
    *filled = 0;
    Poll::Ready(Ok(()))
}
