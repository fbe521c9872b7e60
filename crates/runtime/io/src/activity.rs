//! What has moved in a transfer: how much, how fast, and how long ago.
//!
//! No deadline fits all lines, so a transfer fails only when nothing moves.

use crate::Watched;
use parking_lot::Mutex;
use std::{io, pin::pin, sync::Arc, time::Duration};
use tokio::time::{Instant, timeout_at};

/// How long a connected peer may move nothing. The network finds a dead connection much sooner.
pub const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// The weight of a byte in the rate falls by a factor of e in this time.
const RATE_MEMORY: Duration = Duration::from_secs(8);
/// The first bytes only fill buffers, so they count as if they had taken this long.
const RATE_SPAN_MIN: Duration = Duration::from_secs(1);
/// After a pause this long, the rate is zero and is measured anew.
const PAUSE: Duration = Duration::from_secs(20);

/// Counts the bytes of one or more streams. Clones share all state.
#[derive(Debug, Clone, Default)]
pub struct Activity(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    bytes: u64,
    /// The bytes since `began`, each with the weight that it had at `last`.
    weighted: f64,
    /// The first byte after a pause.
    began: Instant,
    last: Instant,
}

impl Default for State {
    fn default() -> Self {
        let now = Instant::now();
        Self {
            bytes: 0,
            weighted: 0.0,
            began: now,
            last: now,
        }
    }
}

impl Activity {
    /// Counts bytes that have moved just now. Zero bytes are no sign of life.
    pub fn note(&self, bytes: u64) {
        if bytes == 0 {
            return;
        }
        let mut state = self.0.lock();
        let now = Instant::now();
        let idle = now - state.last;
        if state.bytes == 0 || idle >= PAUSE {
            state.began = now;
            state.weighted = 0.0;
        }
        state.bytes = state.bytes.saturating_add(bytes);
        state.weighted = state.weighted * weight(idle) + bytes as f64;
        state.last = now;
    }

    /// All bytes so far.
    pub fn bytes(&self) -> u64 {
        self.0.lock().bytes
    }

    /// Bytes a second, mostly over the last ten seconds.
    pub fn rate(&self) -> u64 {
        let state = self.0.lock();
        let idle = state.last.elapsed();
        if idle >= PAUSE {
            return 0;
        }
        let span = state.began.elapsed().max(RATE_SPAN_MIN);
        let weighted_seconds = RATE_MEMORY.as_secs_f64() * (1.0 - weight(span));
        (state.weighted * weight(idle) / weighted_seconds) as u64
    }

    /// The time since the last byte, or else since this value was made.
    pub fn idle(&self) -> Duration {
        self.0.lock().last.elapsed()
    }

    /// Counts all that is read from `stream`, and written to it.
    pub fn watch<S>(&self, stream: S) -> Watched<S> {
        Watched::new(stream, self.clone())
    }

    /// Waits for `work`. Fails with [`io::ErrorKind::TimedOut`] if nothing moves for `timeout`
    /// meanwhile.
    pub async fn unless_stalled<T>(
        &self,
        timeout: Duration,
        work: impl Future<Output = T>,
    ) -> io::Result<T> {
        let mut work = pin!(work);
        let mut since = Instant::now();
        loop {
            let elapsed = match timeout_at(since + timeout, &mut work).await {
                Ok(done) => return Ok(done),
                Err(elapsed) => elapsed,
            };
            let last = self.0.lock().last;
            if last <= since {
                return Err(elapsed.into());
            }
            since = last;
        }
    }
}

fn weight(age: Duration) -> f64 {
    (-age.div_duration_f64(RATE_MEMORY)).exp()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use tokio::time::sleep;

    async fn flow(activity: &Activity, bytes_per_s: u64, seconds: u64) {
        for _ in 0..seconds * 10 {
            activity.note(bytes_per_s / 10);
            sleep(Duration::from_millis(100)).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_rate_is_right_at_once_follows_the_line_and_forgets_a_pause() {
        let activity = Activity::default();
        sleep(PAUSE / 2).await;
        flow(&activity, 100_000, 2).await;
        assert!(activity.rate().abs_diff(100_000) < 2000);
        flow(&activity, 30_000, 40).await;
        assert!(activity.rate().abs_diff(30_000) < 1000);
        sleep(PAUSE).await;
        assert_eq!(activity.rate(), 0);
        flow(&activity, 50_000, 2).await;
        assert!(activity.rate().abs_diff(50_000) < 1000);
        assert_eq!(activity.bytes(), 1_500_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stall_counts_from_the_last_byte_but_not_from_before_the_wait() {
        let activity = Activity::default();
        sleep(2 * STALL_TIMEOUT).await;
        let waiting = activity.unless_stalled(STALL_TIMEOUT, pending::<()>());
        let (outcome, ()) = tokio::join!(waiting, flow(&activity, 10, 200));
        assert_eq!(outcome.unwrap_err().kind(), io::ErrorKind::TimedOut);
        assert_eq!(activity.idle().as_secs(), STALL_TIMEOUT.as_secs());
    }
}
