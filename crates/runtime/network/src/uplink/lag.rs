//! How long this process waits for a processor. That time is part of each measured round trip.

use parking_lot::Mutex;
use std::{sync::Arc, time::Duration};
use tokio::{
    runtime::Handle,
    time::{Instant, sleep_until},
};

const PROBE_TIME: Duration = Duration::from_millis(50);
/// Timers are this late on an idle machine too.
const TIMER_SLACK: Duration = Duration::from_millis(2);
/// A longer wait counts as this, so that one freeze does not fill the uplink's queue.
const LAG_MAX: Duration = Duration::from_millis(100);

/// The mean lateness of a timer. It is measured only while somebody asks.
#[derive(Debug, Default)]
pub(super) struct Lag(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    mean: Duration,
    is_probing: bool,
}

impl Lag {
    /// Returns the mean so far, and starts the next measurement. Zero outside a runtime.
    pub(super) fn measure(&self) -> Duration {
        let mut state = self.0.lock();
        if !state.is_probing
            && let Ok(runtime) = Handle::try_current()
        {
            state.is_probing = true;
            runtime.spawn(probe(Arc::clone(&self.0), Instant::now() + PROBE_TIME));
        }
        state.mean
    }
}

async fn probe(state: Arc<Mutex<State>>, due: Instant) {
    sleep_until(due).await;
    let late = due.elapsed().saturating_sub(TIMER_SLACK).min(LAG_MAX);
    let mut state = state.lock();
    state.mean = (7 * state.mean + late) / 8;
    state.is_probing = false;
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{advance, sleep};

    #[tokio::test(start_paused = true)]
    async fn only_a_late_timer_counts_and_a_freeze_counts_little() {
        let lag = Lag::default();
        lag.measure();
        sleep(2 * PROBE_TIME).await;
        assert_eq!(lag.measure(), Duration::ZERO);
        advance(Duration::from_secs(60)).await;
        sleep(PROBE_TIME).await;
        assert_eq!(lag.measure(), LAG_MAX / 8);
    }
}
