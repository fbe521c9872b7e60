//! How long the tasks of a job take, and after which time a task counts as slow.
//! specs/protocol/jobs.md §5.

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

/// The number of tasks that are remembered.
const REMEMBERED: usize = 128;
/// The number of tasks from which on a percentile is meaningful.
const MEASURED: usize = 8;

/// How long the latest tasks took, from assignment to commitment.
#[derive(Debug, Default)]
pub struct Durations {
    recent: VecDeque<Duration>,
}

impl Durations {
    /// Adds a task that is done.
    pub fn add(&mut self, took: Duration) {
        if self.recent.len() == REMEMBERED {
            self.recent.pop_front();
        }
        self.recent.push_back(took);
    }

    /// The duration from which on a task is slow: the 95th percentile, or four times the longest
    /// while there are too few for that. `None` if no task is done.
    pub fn slow(&self) -> Option<Duration> {
        let mut sorted: Vec<Duration> = self.recent.iter().copied().collect();
        sorted.sort_unstable();
        if sorted.len() < MEASURED {
            return sorted.last().map(|&longest| longest * 4);
        }
        sorted.get(sorted.len() * 95 / 100).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_tasks_say_little_about_the_others() {
        let mut durations = Durations::default();
        assert_eq!(durations.slow(), None);
        (1..8).for_each(|seconds| durations.add(Duration::from_secs(seconds)));
        assert_eq!(durations.slow(), Some(Duration::from_secs(28)));
        durations.add(Duration::from_secs(8));
        assert_eq!(durations.slow(), Some(Duration::from_secs(8)));
    }
}
