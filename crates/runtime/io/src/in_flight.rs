//! As many parallel requests as the measured rate needs.
//!
//! On a fast line, requests must overlap to hide round trips and disks. On a slow one, each further
//! request only delays the end of the others.

use crate::Activity;
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::{Mutex, watch},
    time::timeout,
};

/// One request uses the line while the other waits for its answer.
const REQUESTS_MIN: usize = 2;
/// Small requests overlap before any rate is known.
const BYTES_MIN: u64 = 128 << 10;
/// The line gets work for this long: more than a round trip and a sync of a slow disk.
const SECONDS_AHEAD: u64 = 2;
/// How often the first waiting request looks whether the rate has risen.
const RECHECK: Duration = Duration::from_millis(100);

/// Admits requests in the order in which they ask. Clones share all state.
///
/// A request to a silent peer keeps its place until it fails, so give each peer its own.
#[derive(Debug, Clone)]
pub struct InFlight(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    activity: Activity,
    requests_max: usize,
    load: watch::Sender<Load>,
    /// Held by the first waiting request.
    queue: Mutex<()>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Load {
    requests: usize,
    bytes: u64,
}

/// The place of one request. Dropping it makes room for the next.
#[derive(Debug)]
pub struct Permit {
    shared: Arc<Shared>,
    bytes: u64,
}

impl InFlight {
    /// The requests must count their bytes into `activity`.
    pub fn new(activity: Activity, requests_max: usize) -> Self {
        Self(Arc::new(Shared {
            activity,
            requests_max,
            load: watch::Sender::default(),
            queue: Mutex::default(),
        }))
    }

    /// Waits until a request that will move about this many bytes may begin.
    pub async fn admit(&self, bytes: u64) -> Permit {
        let shared = Arc::clone(&self.0);
        let _first = self.0.queue.lock().await;
        let mut changes = shared.load.subscribe();
        while !shared.has_room() {
            let _ = timeout(RECHECK, changes.changed()).await;
        }
        // A peer may have stated the size, and the sum must not overflow.
        let bytes = bytes.min(u32::MAX.into());
        shared.load.send_modify(|load| {
            load.requests += 1;
            load.bytes += bytes;
        });
        Permit { shared, bytes }
    }
}

impl Shared {
    fn has_room(&self) -> bool {
        let Load { requests, bytes } = *self.load.borrow();
        let wanted = self
            .activity
            .rate()
            .saturating_mul(SECONDS_AHEAD)
            .max(BYTES_MIN);
        requests < self.requests_max && (requests < REQUESTS_MIN || bytes < wanted)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.shared.load.send_modify(|load| {
            load.requests -= 1;
            load.bytes -= self.bytes;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    const MIB: u64 = 1 << 20;

    fn fill(in_flight: &InFlight, bytes: u64) -> Vec<Permit> {
        std::iter::from_fn(|| in_flight.admit(bytes).now_or_never()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_number_of_requests_follows_their_size_and_the_rate() {
        let activity = Activity::default();
        let in_flight = InFlight::new(activity.clone(), 12);
        assert_eq!(fill(&in_flight, 1000).len(), 12);
        assert_eq!(fill(&in_flight, u64::MAX).len(), 2);
        activity.note(2 * MIB);
        assert_eq!(fill(&in_flight, MIB).len(), 5);
        activity.note(100 * MIB);
        assert_eq!(fill(&in_flight, MIB).len(), 12);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_request_begins_when_another_ends_or_the_rate_rises() {
        let activity = Activity::default();
        let in_flight = InFlight::new(activity.clone(), 12);
        let mut permits = fill(&in_flight, MIB);
        let waiting = || timeout(2 * RECHECK, in_flight.admit(MIB));
        assert!(waiting().await.is_err());
        let (second, ()) = tokio::join!(waiting(), async { permits.truncate(1) });
        assert!(second.is_ok());
        let (third, ()) = tokio::join!(waiting(), async { activity.note(10 * MIB) });
        assert!(third.is_ok());
    }
}
