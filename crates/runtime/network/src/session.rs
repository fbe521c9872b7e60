//! One session with a peer: from the moment we can send to it until we no longer can. Each session
//! runs in its own task, so a slow peer or a busy caller holds up nobody else.
//!
//! Only the session reports a peer's `Connected`, messages and `Disconnected`, which keeps them in
//! order. It uses one stream per direction. If either breaks, messages may have been lost, so the
//! session ends and a new one starts. specs/protocol/network.md §3.

use crate::{
    event::{self, Event, Misbehaviour},
    frame,
    outbox::Queue,
    read_budget::{ReadBudget, Unproductive},
};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, FutureExt};
use libp2p::{Multiaddr, Stream};
use pocketmesh_types::{PeerId, Prefix, Route};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{pin, select, sync::oneshot, time::timeout};

/// Small messages are combined into writes of this size: four frames of the multiplexer.
const WRITE_BYTES: usize = 64 << 10;
/// Size of one read: one frame of the multiplexer.
const READ_BYTES: usize = 16 << 10;
/// Messages taken from the queue at once.
const BATCH_MESSAGES: usize = 128;
/// If our outgoing stream breaks, we keep reading for this long: the peer's last messages may still
/// arrive.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the peer's stream may still come after the peer has dropped ours. It is shorter than
/// the pause before the peer's next session.
const LATE_STREAM_TIMEOUT: Duration = Duration::from_millis(50);

/// A peer's stream for messages, and what was read of it before its session began.
#[derive(Debug)]
pub(crate) struct Inbound<S = Stream> {
    head: Vec<u8>,
    stream: S,
}

impl<S: AsyncRead + Unpin> Inbound<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            head: Vec::new(),
            stream,
        }
    }

    /// Whether the end of the stream has arrived, behind at most a few messages. Never waits.
    pub(crate) fn has_ended(&mut self) -> bool {
        let mut buffer = vec![0; READ_BYTES];
        while self.head.len() < WRITE_BYTES {
            match self.stream.read(&mut buffer).now_or_never() {
                Some(Ok(0) | Err(_)) => return true,
                Some(Ok(bytes)) => self.head.extend(&buffer[..bytes]),
                None => break,
            }
        }
        false
    }
}

/// Everything that a session needs.
pub(crate) struct Session {
    pub(crate) peer: PeerId,
    pub(crate) address: Multiaddr,
    pub(crate) prefix: Option<Prefix>,
    pub(crate) route: Route,
    pub(crate) protocols: Vec<&'static str>,
    pub(crate) round_trip: Duration,
    pub(crate) outbound: Stream,
    /// Yields the peer's stream, from which we read, once the peer opens it.
    pub(crate) inbound: oneshot::Receiver<Inbound>,
    pub(crate) queue: Queue,
    pub(crate) events: event::Sender,
    /// Ends the session when the sender is dropped.
    pub(crate) stop: oneshot::Receiver<()>,
    pub(crate) write_stall: Duration,
    /// Counts messages in both directions.
    pub(crate) messages: Arc<AtomicU64>,
    pub(crate) read_budget: Arc<ReadBudget>,
}

/// Why a session ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum End {
    /// The driver stopped it, or the queue was closed and everything in it was sent.
    Stopped,
    /// A stream broke, or the peer closed it.
    Broken,
    /// The peer accepts messages too slowly.
    TooSlow,
    /// The peer violated the protocol.
    Misbehaved(Misbehaviour),
    /// The peer sent far more than its work justified, for too long.
    Unproductive,
    /// The caller has dropped its events.
    ReceiverDropped,
}

impl Session {
    /// Runs the session to its end.
    pub(crate) async fn run(self) -> (PeerId, End) {
        let peer = self.peer;
        let events = self.events.clone();
        let connected = Event::Connected {
            peer,
            address: self.address.clone(),
            prefix: self.prefix,
            route: self.route,
            protocols: self.protocols.clone(),
            round_trip: self.round_trip,
        };
        if events.direct(connected).await.is_err() {
            return (peer, End::ReceiverDropped);
        }
        let end = self.exchange().await;
        match events.direct(Event::Disconnected { peer }).await {
            Ok(()) => (peer, end),
            Err(event::ReceiverDropped) => (peer, End::ReceiverDropped),
        }
    }

    async fn exchange(self) -> End {
        let gauge = self.queue.gauge.clone();
        let inbox = Inbox {
            peer: self.peer,
            events: &self.events,
            read_budget: &self.read_budget,
            count: &self.messages,
        };
        let (back, outbound) = self.outbound.split();
        let reading = read_all(self.inbound, back, inbox);
        let writing = write_all(outbound, self.queue, self.write_stall, &self.messages);
        pin!(reading, writing);
        select! {
            end = &mut reading => end,
            _ = self.stop => End::Stopped,
            () = gauge.overflowed() => End::TooSlow,
            end = &mut writing => match end {
                // The connection is probably gone, but messages that it delivered before can still
                // be read.
                End::Broken => timeout(DRAIN_TIMEOUT, reading).await.unwrap_or(End::Broken),
                end => end,
            },
        }
    }
}

/// Delivers a peer's messages to the caller.
struct Inbox<'a> {
    peer: PeerId,
    events: &'a event::Sender,
    read_budget: &'a ReadBudget,
    count: &'a AtomicU64,
}

impl Inbox<'_> {
    /// Delivers a message, once the peer's budget permits and the caller has room.
    async fn deliver(&self, message: Vec<u8>) -> Result<(), End> {
        self.count.fetch_add(1, Ordering::Relaxed);
        self.read_budget
            .acquire(message.len())
            .await
            .map_err(|Unproductive| End::Unproductive)?;
        self.events
            .message(self.peer, message)
            .await
            .map_err(|event::ReceiverDropped| End::ReceiverDropped)
    }
}

/// Reads messages until the stream ends.
async fn read_all(
    inbound: oneshot::Receiver<Inbound>,
    back: impl AsyncRead + Unpin,
    inbox: Inbox<'_>,
) -> End {
    match await_stream(inbound, back).await {
        Some(Inbound { head, stream }) => read_stream(head.as_slice().chain(stream), inbox).await,
        None => End::Broken,
    }
}

/// Waits for the peer's stream, unless the connection closes or the peer drops our stream first.
/// `back` is the unused direction of ours, whose end shows that.
///
/// A later stream belongs to the peer's next session. If this doomed session took it, that one
/// would be doomed too, and would take the stream of our next one, and so on.
async fn await_stream<S>(
    mut inbound: oneshot::Receiver<S>,
    mut back: impl AsyncRead + Unpin,
) -> Option<S> {
    let mut byte = [0];
    select! {
        stream = &mut inbound => stream.ok(),
        Ok(0) | Err(_) = back.read(&mut byte) => timeout(LATE_STREAM_TIMEOUT, inbound).await.ok()?.ok(),
    }
}

async fn read_stream(mut stream: impl AsyncRead + Unpin, inbox: Inbox<'_>) -> End {
    let mut decoder = frame::Decoder::default();
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let mut input = match stream.read(&mut buffer).await {
            Ok(0) | Err(_) => return End::Broken,
            Ok(bytes) => &buffer[..bytes],
        };
        while !input.is_empty() {
            match decoder.feed(&mut input) {
                Ok(None) => {}
                Ok(Some(message)) => {
                    if let Err(end) = inbox.deliver(message).await {
                        return end;
                    }
                }
                Err(frame::Oversized { bytes }) => {
                    return End::Misbehaved(Misbehaviour::OversizedFrame { bytes });
                }
            }
        }
    }
}

/// Sends messages until the queue is closed and empty.
async fn write_all(
    mut stream: impl AsyncWrite + Unpin,
    mut queue: Queue,
    stall: Duration,
    count: &AtomicU64,
) -> End {
    let mut batch = Vec::with_capacity(BATCH_MESSAGES);
    let mut buffer = Vec::new();
    while queue.messages.recv_many(&mut batch, BATCH_MESSAGES).await > 0 {
        let idle = queue.messages.is_empty();
        count.fetch_add(batch.len() as u64, Ordering::Relaxed);
        if let Err(end) =
            write_batch(&mut stream, &mut batch, &mut buffer, &queue, idle, stall).await
        {
            return end;
        }
    }
    // Everything is flushed. Closing is a courtesy to the peer, so its outcome does not matter.
    let _ = timeout(DRAIN_TIMEOUT, stream.close()).await;
    End::Stopped
}

/// Writes a batch, combining small messages. Flushes if `flush` is set, that is, if no message is
/// waiting.
async fn write_batch(
    stream: &mut (impl AsyncWrite + Unpin),
    batch: &mut Vec<Vec<u8>>,
    buffer: &mut Vec<u8>,
    queue: &Queue,
    flush: bool,
    stall: Duration,
) -> Result<(), End> {
    for message in batch.drain(..) {
        buffer.extend_from_slice(&frame::head(message.len()));
        if message.len() < WRITE_BYTES / 2 {
            buffer.extend_from_slice(&message);
        } else {
            write(stream, buffer, stall).await?;
            buffer.clear();
            write(stream, &message, stall).await?;
        }
        if buffer.len() >= WRITE_BYTES {
            write(stream, buffer, stall).await?;
            buffer.clear();
        }
        queue.gauge.taken(message.len());
    }
    write(stream, buffer, stall).await?;
    buffer.clear();
    if flush {
        unless_stalled(stall, stream.flush()).await
    } else {
        Ok(())
    }
}

/// Takes as long as the line needs, while the peer accepts anything.
async fn write(
    stream: &mut (impl AsyncWrite + Unpin),
    mut bytes: &[u8],
    stall: Duration,
) -> Result<(), End> {
    while !bytes.is_empty() {
        match unless_stalled(stall, stream.write(bytes)).await? {
            0 => return Err(End::Broken),
            written => bytes = &bytes[written..],
        }
    }
    Ok(())
}

async fn unless_stalled<T>(
    stall: Duration,
    step: impl Future<Output = io::Result<T>>,
) -> Result<T, End> {
    let outcome = timeout(stall, step).await.map_err(|_| End::TooSlow)?;
    outcome.map_err(|_| End::Broken)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::{StreamExt, TryStreamExt, stream};

    #[tokio::test]
    async fn a_session_whose_stream_was_dropped_leaves_the_peers_next_stream_alone() {
        let (driver, inbound) = oneshot::channel();
        assert_eq!(await_stream(inbound, futures::io::empty()).await, None);
        assert_eq!(driver.send("next"), Err("next"));
    }

    #[tokio::test]
    async fn a_stream_that_came_before_ours_was_dropped_is_still_read() {
        let (driver, inbound) = oneshot::channel();
        driver.send("last words").expect("awaited");
        assert_eq!(
            await_stream(inbound, futures::io::empty()).await,
            Some("last words")
        );
    }

    #[test]
    fn the_end_of_a_stream_is_seen_behind_messages_and_a_live_stream_loses_none() {
        assert!(Inbound::new(&b"hello"[..]).has_ended());
        let live = stream::iter([io::Result::Ok(b"hello")]).chain(stream::pending());
        let mut inbound = Inbound::new(live.into_async_read());
        assert!(!inbound.has_ended());
        assert_eq!(inbound.head, b"hello");
    }
}
