//! Events from the network to its caller, over bounded channels.
//!
//! The events of one peer (`Connected`, its messages, `Disconnected`) arrive in that order and are
//! never dropped: if the caller is slow, we stop reading from peers. All other events are dropped
//! rather than stall the swarm.

use crate::config::{EVENTS_MAX, INBOUND_BYTES_MAX, INBOUND_MESSAGES_MAX};
use libp2p::{Multiaddr, Stream, gossipsub::MessageId};
use pocketmesh_types::{Exclusion, PeerId, Prefix, Route, Via};
use std::{sync::Arc, time::Duration};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// An event on the network.
#[derive(Debug)]
pub enum Event {
    /// The peer is identified, is on our network, and can be sent messages.
    Connected {
        peer: PeerId,
        /// The remote end of the connection.
        address: Multiaddr,
        /// The prefix of that address; `None` unless it is globally routable. In a closed mesh, the
        /// peer's owner.
        prefix: Option<Prefix>,
        /// What shows its address. Jobs group their workers by this, and limits count by `prefix`.
        route: Route,
        /// Those of [`Config::streams`](crate::Config::streams) that the peer accepts too.
        protocols: Vec<&'static str>,
        /// The time that the peer took to accept our stream for messages.
        round_trip: Duration,
    },
    /// The last event of this session with the peer. Unanswered messages may have been lost.
    Disconnected { peer: PeerId },
    /// A direct message. Messages of one peer arrive in the order in which it sent them.
    Message {
        /// The sender, authenticated by the transport.
        from: PeerId,
        /// The payload, at most `limits::MESSAGE_BYTES_MAX` bytes.
        bytes: Vec<u8>,
    },
    /// A gossiped message. It is not forwarded until [`Handle::report`](crate::Handle::report)
    /// accepts it.
    Gossip {
        /// Identifies the message in the report, which must follow within six seconds.
        token: GossipToken,
        /// The neighbour that delivered it, not its author.
        source: PeerId,
        /// The depth of the topic on which it arrived.
        depth: u8,
        bytes: Vec<u8>,
    },
    /// The other end of a new connection shows its pass to a closed mesh.
    Knock {
        peer: PeerId,
        pass: Vec<u8>,
        /// A peer that is let in has to be among the members before this is answered.
        reply: oneshot::Sender<Result<(), Exclusion>>,
    },
    /// We heard of a peer for the first time.
    Learned { peer: PeerId, via: Via },
    /// A peer opened a bulk stream.
    Stream {
        peer: PeerId,
        /// One of the names in [`Config::streams`](crate::Config::streams).
        protocol: &'static str,
        stream: Stream,
    },
    /// A peer violated the transport protocol. We have banned it and lowered its score.
    Misbehaved { peer: PeerId, reason: Misbehaviour },
    /// [`Handle::reachability`](crate::Handle::reachability) has changed.
    Reachability,
    /// [`Handle::address_book`](crate::Handle::address_book) has changed.
    Listings,
    /// It is time to read [`Handle::relayed`](crate::Handle::relayed).
    Relayed,
    /// A neighbour says that another device is connected to it with our identity.
    Double,
}

/// A violation of the transport protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Misbehaviour {
    /// The peer announced a frame larger than the largest message.
    #[error("announced a frame of {bytes} bytes")]
    OversizedFrame { bytes: usize },
}

/// Identifies a gossiped message that awaits its verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GossipToken {
    pub(crate) id: MessageId,
    pub(crate) source: libp2p::PeerId,
}

/// An event of one peer, with its permit from the shared byte budget. The permit is released when
/// the caller takes the event.
type Direct = (Event, Option<OwnedSemaphorePermit>);

/// The receiving end, held by the caller.
#[derive(Debug)]
pub struct Events {
    direct: mpsc::Receiver<Direct>,
    notices: mpsc::Receiver<Event>,
}

impl Events {
    /// The next event, or `None` after shutdown. Cancel-safe.
    pub async fn recv(&mut self) -> Option<Event> {
        tokio::select! {
            Some((event, _permit)) = self.direct.recv() => Some(event),
            Some(event) = self.notices.recv() => Some(event),
            else => None,
        }
    }
}

/// The sending end, held by the driver and the sessions.
#[derive(Debug, Clone)]
pub(crate) struct Sender {
    direct: mpsc::Sender<Direct>,
    notices: mpsc::Sender<Event>,
    permits: Arc<Semaphore>,
}

/// The caller has dropped its [`Events`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReceiverDropped;

impl Sender {
    /// Sends a message of a peer. Waits while the caller is behind.
    pub(crate) async fn message(
        &self,
        from: PeerId,
        bytes: Vec<u8>,
    ) -> Result<(), ReceiverDropped> {
        let size = u32::try_from(bytes.len()).map_err(|_| ReceiverDropped)?;
        let permit = match self.permits.clone().try_acquire_many_owned(size) {
            Ok(permit) => permit,
            Err(_) => self
                .permits
                .clone()
                .acquire_many_owned(size)
                .await
                .map_err(|_| ReceiverDropped)?,
        };
        self.direct
            .send((Event::Message { from, bytes }, Some(permit)))
            .await
            .map_err(|_| ReceiverDropped)
    }

    /// Sends `Connected` or `Disconnected`. Waits while the caller is behind.
    pub(crate) async fn direct(&self, event: Event) -> Result<(), ReceiverDropped> {
        self.direct
            .send((event, None))
            .await
            .map_err(|_| ReceiverDropped)
    }

    /// Sends any other event. Returns it if the caller is behind.
    pub(crate) fn notify(&self, event: Event) -> Result<(), Box<Event>> {
        self.notices
            .try_send(event)
            .map_err(|error| Box::new(error.into_inner()))
    }

    /// A way for other events that does not keep the channel open.
    pub(crate) fn weak_notices(&self) -> mpsc::WeakSender<Event> {
        self.notices.downgrade()
    }

    /// Waits until the caller drops its [`Events`].
    pub(crate) async fn closed(&self) {
        self.direct.closed().await;
    }
}

/// A new pair of both ends.
pub(crate) fn channel() -> (Sender, Events) {
    let (direct, direct_events) = mpsc::channel(INBOUND_MESSAGES_MAX);
    let (notices, notice_events) = mpsc::channel(EVENTS_MAX);
    let permits = Arc::new(Semaphore::new(INBOUND_BYTES_MAX));
    (
        Sender {
            direct,
            notices,
            permits,
        },
        Events {
            direct: direct_events,
            notices: notice_events,
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use pocketmesh_types::limits::MESSAGE_BYTES_MAX;

    const PEER: PeerId = PeerId([1; 32]);

    #[tokio::test]
    async fn a_slow_caller_blocks_messages_once_the_byte_budget_is_used() {
        let (sender, mut events) = channel();
        let largest = || sender.message(PEER, vec![0; MESSAGE_BYTES_MAX]);
        for _ in 0..INBOUND_BYTES_MAX / MESSAGE_BYTES_MAX {
            largest().await.expect("received");
        }
        assert!(largest().now_or_never().is_none());
        events.recv().await.expect("an event");
        assert!(largest().now_or_never().is_some());
    }

    #[tokio::test]
    async fn other_events_are_dropped_when_the_channel_is_full() {
        let (sender, _events) = channel();
        let event = || Event::Learned {
            peer: PEER,
            via: Via::Mdns,
        };
        (0..EVENTS_MAX).for_each(|_| sender.notify(event()).expect("room"));
        assert!(sender.notify(event()).is_err());
    }
}
