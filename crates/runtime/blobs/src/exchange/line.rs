//! What arrives from one provider, over all fetches and streams. A provider that is busy with other
//! answers begins a new one late, but it is not dead.

use crate::GROUP_BYTES;
use pocketmesh_io::{Activity, InFlight, Permit};
use std::{io, pin::pin, time::Duration};
use tokio::time::timeout;

/// Sixteen parts fill 100 Mbit/s at a round trip of 300 ms.
const REQUESTS_MAX: usize = 16;
/// Fewer bytes in a whole timeout are no progress. Otherwise a worker could hold up a job for ever,
/// with one byte a minute.
pub(super) const PROGRESS_BYTES: u64 = GROUP_BYTES;
/// Bytes a second. Even sixteen providers that share 256 kbit/s send more.
const TRICKLE: u64 = 1 << 10;

/// The line to one provider. Clones share all state.
#[derive(Debug, Clone)]
pub struct Line {
    activity: Activity,
    in_flight: InFlight,
}

impl Default for Line {
    fn default() -> Self {
        let activity = Activity::default();
        Self {
            in_flight: InFlight::new(activity.clone(), REQUESTS_MAX),
            activity,
        }
    }
}

impl Line {
    /// Counts data alone. An answer without any is no progress.
    pub fn activity(&self) -> &Activity {
        &self.activity
    }

    /// Whether the provider has sent nothing for `pause`, or sends less than a slow line of ours
    /// would explain.
    pub fn lags(&self, pause: Duration) -> bool {
        self.activity.idle() >= pause || self.activity.rate() < TRICKLE
    }

    /// Waits for `work`. Fails with [`io::ErrorKind::TimedOut`] after a whole `patience` in which
    /// the provider has not sent one group.
    pub async fn while_moving<T>(
        &self,
        patience: Duration,
        work: impl Future<Output = T>,
    ) -> io::Result<T> {
        let mut work = pin!(work);
        loop {
            let before = self.activity.bytes();
            match timeout(patience, &mut work).await {
                Err(_) if self.activity.bytes() - before >= PROGRESS_BYTES => {}
                ended => return Ok(ended?),
            }
        }
    }

    pub(super) async fn admit(&self, bytes: u64) -> Permit {
        self.in_flight.admit(bytes).await
    }
}
