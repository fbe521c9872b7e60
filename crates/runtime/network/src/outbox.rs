//! Queues of outgoing messages. Handles fill them, sessions empty them.
//!
//! A queue is bounded in messages and bytes. After an overflow it stays closed and its session
//! ends. So accepted messages reach the peer in order and without gaps, or the session ends; no
//! message is silently dropped.

use crate::config::Limits;
use pocketmesh_types::{PeerId, limits::MESSAGE_BYTES_MAX};
use std::{
    collections::HashMap,
    sync::{
        Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};
use tokio::sync::{Notify, mpsc};

/// Why a message was not accepted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    #[error("the peer is not connected")]
    NotConnected,
    #[error("a message of {0} bytes is larger than {MESSAGE_BYTES_MAX}")]
    TooLarge(usize),
    /// Too many messages are queued for this peer. It is being disconnected.
    #[error("the peer accepts messages too slowly and is being disconnected")]
    TooSlow,
}

/// State shared by both ends of a queue.
#[derive(Debug)]
pub(crate) struct Gauge {
    queued_bytes: AtomicUsize,
    bytes_max: usize,
    closed: AtomicBool,
    overflow: Notify,
}

impl Gauge {
    /// A message of `bytes` bytes left the queue.
    pub(crate) fn taken(&self, bytes: usize) {
        self.queued_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Waits until the queue overflows.
    pub(crate) async fn overflowed(&self) {
        self.overflow.notified().await;
    }

    /// Closes the queue for further messages and wakes the session.
    fn close(&self) -> SendError {
        self.closed.store(true, Ordering::Relaxed);
        self.overflow.notify_one();
        SendError::TooSlow
    }
}

/// The sending end.
#[derive(Debug, Clone)]
pub(crate) struct Outbox {
    queue: mpsc::Sender<Vec<u8>>,
    gauge: Arc<Gauge>,
}

impl Outbox {
    fn push(&self, bytes: Vec<u8>) -> Result<(), SendError> {
        if self.gauge.closed.load(Ordering::Relaxed) {
            return Err(SendError::TooSlow);
        }
        let size = bytes.len();
        let before = self.gauge.queued_bytes.fetch_add(size, Ordering::Relaxed);
        if before + size > self.gauge.bytes_max {
            return Err(self.gauge.close());
        }
        self.queue.try_send(bytes).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => self.gauge.close(),
            mpsc::error::TrySendError::Closed(_) => SendError::NotConnected,
        })
    }
}

/// The receiving end.
#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) messages: mpsc::Receiver<Vec<u8>>,
    pub(crate) gauge: Arc<Gauge>,
}

/// A new queue for one session.
pub(crate) fn outbox(limits: &Limits) -> (Outbox, Queue) {
    let (queue, messages) = mpsc::channel(limits.send_queue_messages.max(1));
    let gauge = Arc::new(Gauge {
        queued_bytes: AtomicUsize::new(0),
        bytes_max: limits.send_queue_bytes,
        closed: AtomicBool::new(false),
        overflow: Notify::new(),
    });
    (
        Outbox {
            queue,
            gauge: gauge.clone(),
        },
        Queue { messages, gauge },
    )
}

/// The queues of all connected peers.
#[derive(Debug, Default)]
pub(crate) struct Outboxes(RwLock<HashMap<PeerId, Outbox>>);

impl Outboxes {
    /// Queues a message.
    pub(crate) fn send(&self, peer: PeerId, bytes: Vec<u8>) -> Result<(), SendError> {
        if bytes.len() > MESSAGE_BYTES_MAX {
            return Err(SendError::TooLarge(bytes.len()));
        }
        self.read()
            .get(&peer)
            .ok_or(SendError::NotConnected)?
            .push(bytes)
    }

    /// Directs messages for `peer` to `outbox`.
    pub(crate) fn insert(&self, peer: PeerId, outbox: Outbox) {
        self.write().insert(peer, outbox);
    }

    /// Accepts no more messages for `peer`. Its session still sends those already queued.
    pub(crate) fn remove(&self, peer: &PeerId) {
        self.write().remove(peer);
    }

    /// Accepts no more messages for any peer.
    pub(crate) fn clear(&self) {
        self.write().clear();
    }

    pub(crate) fn contains(&self, peer: &PeerId) -> bool {
        self.read().contains_key(peer)
    }

    /// Bytes queued for `peer`.
    pub(crate) fn queued_bytes(&self, peer: &PeerId) -> usize {
        self.read().get(peer).map_or(0, |outbox| {
            outbox.gauge.queued_bytes.load(Ordering::Relaxed)
        })
    }

    fn read(&self) -> RwLockReadGuard<'_, HashMap<PeerId, Outbox>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, HashMap<PeerId, Outbox>> {
        self.0.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    const PEER: PeerId = PeerId([1; 32]);

    fn limits(messages: usize, bytes: usize) -> Limits {
        Limits {
            send_queue_messages: messages,
            send_queue_bytes: bytes,
            ..Limits::default()
        }
    }

    #[test]
    fn a_queue_overflows_by_number_and_stays_closed() {
        let (outbox, mut queue) = outbox(&limits(2, 1000));
        assert_eq!(outbox.push(vec![1]), Ok(()));
        assert_eq!(outbox.push(vec![2]), Ok(()));
        assert!(queue.gauge.overflowed().now_or_never().is_none());
        assert_eq!(outbox.push(vec![3]), Err(SendError::TooSlow));
        assert!(queue.messages.try_recv().is_ok());
        assert_eq!(
            outbox.push(vec![4]),
            Err(SendError::TooSlow),
            "message 3 is missing, so 4 must not follow 2"
        );
        assert!(queue.gauge.overflowed().now_or_never().is_some());
    }

    #[test]
    fn a_queue_overflows_by_bytes() {
        let (outbox, queue) = outbox(&limits(100, 10));
        assert_eq!(outbox.push(vec![0; 6]), Ok(()));
        queue.gauge.taken(6);
        assert_eq!(outbox.push(vec![0; 10]), Ok(()));
        assert_eq!(outbox.push(vec![0; 1]), Err(SendError::TooSlow));
    }

    #[test]
    fn oversized_messages_and_unknown_peers_are_rejected() {
        let outboxes = Outboxes::default();
        assert_eq!(outboxes.send(PEER, vec![]), Err(SendError::NotConnected));
        let bytes = MESSAGE_BYTES_MAX + 1;
        assert_eq!(
            outboxes.send(PEER, vec![0; bytes]),
            Err(SendError::TooLarge(bytes))
        );
    }
}
