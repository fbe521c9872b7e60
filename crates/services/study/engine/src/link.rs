//! The messages of one round, over as many streams as it takes. specs/protocol/studies.md §3.

use crate::message::Channel;
use pocketmesh_io::{Activity, BoxStream, Watched};
use pocketmesh_types::Bytes;
use pocketmesh_wire::cbor;
use serde::Serialize;
use std::{io, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// How long a round waits for a peer without which it fails. That is enough for a reboot.
pub const ABSENCE_MAX: Duration = Duration::from_secs(300);
const HEADER_BYTES: usize = size_of::<u32>();
const READ_BYTES_MAX: usize = 64 << 10;

/// The bytes of a round, in both directions.
#[derive(Debug, Clone)]
pub struct Traffic {
    pub activity: Activity,
    /// Those of the models and the sums. Keys and shares come on top.
    pub expected: u64,
}

impl Traffic {
    /// For vectors of `len` numbers.
    pub(crate) fn new(len: usize, holders: usize) -> Self {
        Self {
            activity: Activity::default(),
            expected: (holders * len * (size_of::<f32>() + size_of::<i64>())) as u64,
        }
    }
}

#[derive(Debug)]
pub(crate) enum LinkError {
    /// The link needs a new stream.
    Broken,
    TooLong,
}

impl From<io::Error> for LinkError {
    fn from(_: io::Error) -> Self {
        Self::Broken
    }
}

/// One side of a round. It numbers the bytes of each direction from the coordinator's call on, so a
/// new stream goes on with the first byte that the other side lacks.
///
/// The two sides take turns. Each message thus acknowledges the one before it, and only the last
/// one is kept. All calls are safe to cancel.
pub(crate) struct Link {
    stream: Option<Watched<BoxStream>>,
    activity: Activity,
    outgoing: Frame,
    /// The number of the next byte to write.
    sent: u64,
    incoming: Frame,
}

/// A message with its header, or as much of it as has arrived.
#[derive(Default)]
struct Frame {
    start: u64,
    bytes: Vec<u8>,
}

impl Frame {
    fn end(&self) -> u64 {
        self.start + self.bytes.len() as u64
    }

    /// Begins the next frame, and returns the bytes of this one.
    fn advance(&mut self) -> Vec<u8> {
        self.start = self.end();
        std::mem::take(&mut self.bytes)
    }
}

impl Link {
    /// A link without a stream, which has received the messages in `heard`.
    pub fn new(activity: Activity, heard: &[Bytes]) -> Self {
        let lengths = heard.iter().map(|body| (HEADER_BYTES + body.len()) as u64);
        Self {
            stream: None,
            activity,
            outgoing: Frame::default(),
            sent: 0,
            incoming: Frame {
                start: lengths.sum(),
                bytes: Vec::new(),
            },
        }
    }

    /// Goes on over `channel`, whose other side has `received` bytes.
    pub fn attach(&mut self, channel: Channel, received: u64) {
        self.stream = Some(self.activity.watch(channel.into_inner()));
        self.sent = received;
    }

    pub fn is_attached(&self) -> bool {
        self.stream.is_some()
    }

    /// In bytes, over all streams.
    pub fn received(&self) -> u64 {
        self.incoming.end()
    }

    /// Sets the message that the next [`exchange`](Self::exchange) sends.
    pub fn queue(&mut self, message: &impl Serialize) {
        let body = cbor::encode(message);
        self.outgoing.advance();
        self.outgoing
            .bytes
            .extend((body.len() as u32).to_be_bytes());
        self.outgoing.bytes.extend(body);
    }

    /// Sends the rest of our last message, and returns the body of the other side's next one.
    pub async fn exchange(&mut self, bytes_max: usize) -> Result<Vec<u8>, LinkError> {
        let exchange = async {
            self.flush().await?;
            self.receive(bytes_max).await
        };
        let body = exchange.await;
        body.inspect_err(|_| self.stream = None)
    }

    /// Sends the rest of our last message, and closes the stream.
    pub async fn close(&mut self) -> Result<(), LinkError> {
        self.flush().await?;
        Ok(self
            .stream
            .take()
            .ok_or(LinkError::Broken)?
            .shutdown()
            .await?)
    }

    async fn flush(&mut self) -> Result<(), LinkError> {
        let stream = self.stream.as_mut().ok_or(LinkError::Broken)?;
        while self.sent < self.outgoing.end() {
            // An abandoned stream that arrives late may ask for what was acknowledged since.
            let done = self
                .sent
                .checked_sub(self.outgoing.start)
                .ok_or(LinkError::Broken)?;
            match stream.write(&self.outgoing.bytes[done as usize..]).await? {
                0 => return Err(LinkError::Broken),
                written => self.sent += written as u64,
            }
        }
        Ok(stream.flush().await?)
    }

    async fn receive(&mut self, bytes_max: usize) -> Result<Vec<u8>, LinkError> {
        let stream = self.stream.as_mut().ok_or(LinkError::Broken)?;
        loop {
            let bytes = &mut self.incoming.bytes;
            let header = bytes.first_chunk::<HEADER_BYTES>().copied();
            let len = header.map_or(0, u32::from_be_bytes) as usize;
            if len > bytes_max {
                return Err(LinkError::TooLong);
            }
            let wanted = READ_BYTES_MAX.min(HEADER_BYTES + len - bytes.len());
            if wanted == 0 {
                return Ok(self.incoming.advance().split_off(HEADER_BYTES));
            }
            bytes.reserve(wanted);
            if (&mut *stream).take(wanted as u64).read_buf(bytes).await? == 0 {
                return Err(LinkError::Broken);
            }
        }
    }
}
