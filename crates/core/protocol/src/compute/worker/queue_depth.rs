//! How many tasks wait in the sandbox behind the running ones. specs/protocol/leases.md §4.
//!
//! Handing a task to an executor and waking up for its result costs several times as much as a
//! short task itself. If many are queued, the sandbox passes them on in batches.

use core::time::Duration;

/// The work that is queued for each slot: two batches of the sandbox.
const QUEUED_TIME: Duration = Duration::from_millis(4);
/// The most tasks in the queue, for all slots together.
pub const QUEUED_MAX: u32 = 256;
/// One task is queued for this many that have run. The first few may be unusually short.
const RUNS_PER_QUEUED: u32 = 4;
/// The weight of the latest run in the mean is one in this number.
const SMOOTHING: u32 = 16;

/// Derives the length of the sandbox's queue from the time that recent tasks took.
#[derive(Debug, Default)]
pub struct QueueDepth {
    runs: u32,
    /// A moving average of their processor time.
    mean: Duration,
}

impl QueueDepth {
    /// A task took this much processor time.
    pub fn add(&mut self, took: Duration) {
        self.runs = self.runs.saturating_add(1);
        let weight = self.runs.min(SMOOTHING);
        self.mean = (self.mean - self.mean / weight).saturating_add(took / weight);
    }

    /// The number of tasks to queue behind `slots` running ones. 0 unless they are short.
    pub fn behind(&self, slots: usize) -> usize {
        let per_slot = QUEUED_TIME.as_nanos() / self.mean.as_nanos().max(1);
        let most = QUEUED_MAX.min(self.runs / RUNS_PER_QUEUED);
        slots.saturating_mul(per_slot as usize).min(most as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(runs: u32, micros: u64) -> QueueDepth {
        let mut depth = QueueDepth::default();
        (0..runs).for_each(|_| depth.add(Duration::from_micros(micros)));
        depth
    }

    #[test]
    fn the_queue_holds_a_few_milliseconds_of_work() {
        assert_eq!(after(3, 10).behind(2), 0);
        assert_eq!(after(100, 10).behind(2), 25);
        assert_eq!(after(10_000, 10).behind(2), 256);
        assert_eq!(after(10_000, 1_000).behind(2), 8);
        assert_eq!(after(10_000, 5_000).behind(2), 0);
    }

    #[test]
    fn one_long_task_ends_the_queuing() {
        let mut depth = after(10_000, 10);
        depth.add(Duration::from_millis(100));
        assert_eq!(depth.behind(2), 0);
    }
}
