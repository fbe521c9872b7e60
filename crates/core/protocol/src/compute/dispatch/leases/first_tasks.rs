//! Tells from the first tasks of a lease whether its worker has the slots that it states.
//! specs/protocol/leases.md §2.

use core::time::Duration;
use pocketmesh_types::{Fuel, limits};

/// A task that took this much of the first one's time, in per cent, has waited for a slot.
const WAITED_FROM: u128 = 200;
/// Below this, it ran beside the first one.
const BESIDE_BELOW: u128 = 120;

/// As many tasks as a worker has slots begin at once, so they take about equally long. Downloads
/// and round trips delay them all, which only favours the worker. So do unequal tasks.
#[derive(Debug)]
pub struct FirstTasks {
    slots: u16,
    finished: u16,
    first: Duration,
    longest: Duration,
    accepted: u16,
    least_fuel: u64,
    most_fuel: u64,
}

/// What their times show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Finding {
    Waited,
    /// So many have finished, and none has waited.
    RanAtOnce(u16),
}

impl FirstTasks {
    pub fn new(slots: u16) -> Self {
        Self {
            slots,
            finished: 0,
            first: Duration::ZERO,
            longest: Duration::ZERO,
            accepted: 0,
            least_fuel: u64::MAX,
            most_fuel: 0,
        }
    }

    /// A task is finished, `took` after its assignment.
    pub fn on_finished(&mut self, took: Duration) {
        if self.finished == 0 {
            self.first = took;
        }
        if self.finished < self.slots {
            self.finished += 1;
            self.longest = self.longest.max(took);
        }
    }

    /// Judges the finished tasks once as many are accepted, because only then is their fuel known.
    pub fn on_accepted(&mut self, fuel: Fuel) -> Option<Finding> {
        self.accepted = self.accepted.saturating_add(1);
        self.least_fuel = self.least_fuel.min(fuel.0);
        self.most_fuel = self.most_fuel.max(fuel.0);
        if self.accepted != self.finished {
            return None;
        }
        let longest = self.longest.saturating_sub(limits::BATCH_WAIT).as_micros();
        let percent = (100 * longest * u128::from(self.least_fuel))
            .checked_div(self.first.as_micros() * u128::from(self.most_fuel))?;
        match percent {
            WAITED_FROM.. => Some(Finding::Waited),
            ..BESIDE_BELOW => Some(Finding::RanAtOnce(self.finished)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(slots: u16, seconds: [u64; 4], fuels: [u64; 4]) -> Option<Finding> {
        let mut tasks = FirstTasks::new(slots);
        for it in seconds {
            tasks.on_finished(Duration::from_secs(it));
        }
        fuels.into_iter().find_map(|it| tasks.on_accepted(Fuel(it)))
    }

    #[test]
    fn a_queue_counts_only_within_the_stated_slots() {
        assert_eq!(finding(64, [1, 2, 3, 4], [9; 4]), Some(Finding::Waited));
        assert_eq!(
            finding(1, [1, 2, 3, 4], [9; 4]),
            Some(Finding::RanAtOnce(1))
        );
    }

    #[test]
    fn slow_cores_long_downloads_and_unequal_tasks_are_no_queue() {
        for (seconds, fuels) in [
            ([600; 4], [9; 4]),
            ([60, 60, 1, 1], [9; 4]),
            ([1, 2, 3, 40], [1, 2, 3, 40]),
        ] {
            assert_eq!(finding(4, seconds, fuels), Some(Finding::RanAtOnce(4)));
        }
    }
}
