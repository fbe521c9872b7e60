//! Idle streams that wait for the next request, since opening one costs a round trip.

use parking_lot::Mutex;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// A bounded number of idle streams `S` for each peer `K`.
///
/// It opens no stream and sets no timer. The peer may have closed an idle stream, so a caller
/// repeats a failed request on a new one.
pub struct Pool<K, S> {
    idle: Mutex<BTreeMap<K, Vec<Idle<S>>>>,
    per_peer_max: usize,
    idle_timeout: Option<Duration>,
}

struct Idle<S> {
    stream: S,
    since: Instant,
}

impl<K: Ord, S> Pool<K, S> {
    /// Without an `idle_timeout`, a stream stays until it is taken or its peer is forgotten.
    pub fn new(per_peer_max: usize, idle_timeout: Option<Duration>) -> Self {
        Self {
            idle: Mutex::default(),
            per_peer_max,
            idle_timeout,
        }
    }

    /// Takes the most recently used stream to `peer`. Drops the expired streams of all peers.
    pub fn take(&self, peer: &K) -> Option<S> {
        let mut peers = self.idle.lock();
        if let Some(timeout) = self.idle_timeout {
            peers.retain(|_, streams| {
                streams.retain(|idle| idle.since.elapsed() < timeout);
                !streams.is_empty()
            });
        }
        Some(peers.get_mut(peer)?.pop()?.stream)
    }

    /// Keeps a stream that has no pending request. Returns it if the peer has enough already.
    pub fn put(&self, peer: K, stream: S) -> Option<S> {
        let mut peers = self.idle.lock();
        let streams = peers.entry(peer).or_default();
        if streams.len() >= self.per_peer_max {
            return Some(stream);
        }
        streams.push(Idle {
            stream,
            since: Instant::now(),
        });
        None
    }

    /// Drops all streams to `peer`.
    pub fn forget(&self, peer: &K) {
        self.idle.lock().remove(peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_peer_has_its_own_bounded_stack() {
        let pool = Pool::new(2, None);
        assert_eq!(
            [1, 2, 3].map(|stream| pool.put('a', stream)),
            [None, None, Some(3)]
        );
        assert_eq!(pool.put('b', 4), None);
        assert_eq!(pool.take(&'a'), Some(2));
        pool.forget(&'a');
        assert_eq!(pool.take(&'a'), None);
        assert_eq!(pool.take(&'b'), Some(4));
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_stream_is_not_reused() {
        let timeout = Duration::from_secs(20);
        let pool = Pool::new(2, Some(timeout));
        pool.put('a', 1);
        tokio::time::advance(timeout).await;
        pool.put('a', 2);
        assert_eq!(pool.take(&'a'), Some(2));
        assert_eq!(pool.take(&'a'), None);
    }
}
