//! The duty cycle that keeps work to a share of a core.
//!
//! Each thread that drives child processes has one throttle. It charges the processor time that the
//! work has used, and stops the child for as long as the work is ahead of its share. The debt stays
//! with the thread, so neither short tasks nor short-lived processes escape it.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The share that sets no limit, in percent.
const UNLIMITED: u8 = 100;
/// How long a limited child runs between two charges. *Guess*: too short for a fan or a thermal
/// sensor to follow, and long enough for the signals to cost nothing.
pub(super) const SLICE: Duration = Duration::from_millis(50);
/// A smaller debt is carried forward, so that a pause does not follow every short task.
const DEBT_MIN: Duration = Duration::from_millis(10);

/// Accounts for the processor time of one thread's work. Any thread may change the share.
pub(in crate::sealed) struct Throttle(Mutex<State>);

struct State {
    percent: u8,
    /// Processor time that was used beyond the share.
    debt: Duration,
    charged_at: Instant,
    paused: Duration,
}

impl Throttle {
    pub(super) fn unlimited() -> Self {
        Self(Mutex::new(State {
            percent: UNLIMITED,
            debt: Duration::ZERO,
            charged_at: Instant::now(),
            paused: Duration::ZERO,
        }))
    }

    pub(super) fn set_share(&self, percent: u8) {
        self.lock().percent = percent.clamp(1, UNLIMITED);
    }

    pub(super) fn is_limited(&self) -> bool {
        self.lock().percent < UNLIMITED
    }

    /// Charges the processor time `used` since the last call. Returns how long the work must pause.
    pub(super) fn charge(&self, used: Duration, now: Instant) -> Option<Duration> {
        let mut state = self.lock();
        let percent = u32::from(state.percent);
        // Unused time is not saved up: an idle hour must not allow minutes at full speed.
        let allowed = (now - state.charged_at) * percent / 100;
        state.debt = (state.debt + used).saturating_sub(allowed);
        state.charged_at = now;
        (state.debt >= DEBT_MIN).then(|| state.debt * 100 / percent)
    }

    pub(super) fn record_pause(&self, span: Duration) {
        self.lock().paused += span;
    }

    /// The sum of all pauses so far.
    pub(super) fn paused(&self) -> Duration {
        self.lock().paused
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The percentage of a core that work on `cores` gets in 20 s, after an idle hour.
    fn share_received(percent: u8, step: Duration, cores: u32) -> u8 {
        let throttle = Throttle::unlimited();
        throttle.set_share(percent);
        let start = Instant::now() + Duration::from_secs(3600);
        assert_eq!(throttle.charge(Duration::ZERO, start), None);
        let mut now = start;
        let mut used = Duration::ZERO;
        while now - start < Duration::from_secs(20) {
            now += step;
            used += step * cores;
            now += throttle.charge(step * cores, now).unwrap_or_default();
        }
        (100.0 * used.div_duration_f64(now - start)).round() as u8
    }

    #[test]
    fn long_short_and_parallel_work_gets_its_share() {
        for percent in [1, 25, 60, 99] {
            assert_eq!(share_received(percent, SLICE, 1), percent);
            assert_eq!(share_received(percent, SLICE / 100, 1), percent);
            assert_eq!(share_received(percent, SLICE, 8), percent);
        }
    }

    #[test]
    fn a_share_of_zero_counts_as_one() {
        assert_eq!(share_received(0, SLICE, 1), 1);
    }
}
