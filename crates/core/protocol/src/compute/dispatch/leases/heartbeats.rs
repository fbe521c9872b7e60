//! What the heartbeats of a worker say about its progress. specs/protocol/leases.md §2.

use core::time::Duration;
use pocketmesh_types::Instant;
use pocketmesh_wire::message::LeaseReport;

/// The time between two heartbeats of a worker.
pub const HEARTBEAT: Duration = Duration::from_secs(5);
/// A heartbeat is missed after this time, which includes a second for its way.
pub const MISSED_AFTER: Duration = HEARTBEAT.saturating_add(Duration::from_secs(1));

/// Whether the tasks of a lease receive processor time, as their worker says.
///
/// A worker may lie. So its progress gives it more time, but not without a bound: see
/// `faults`.
#[derive(Debug, Clone, Copy)]
pub struct Heartbeats {
    /// The most processor time that the worker has stated, in microseconds.
    processor_us: u64,
    /// When it last stated more than before.
    progressed: Instant,
    /// When it last stated more than before, or that nothing was running.
    moved: Instant,
    stand_still: bool,
}

impl Heartbeats {
    /// The lease begins now.
    pub fn new(now: Instant) -> Self {
        Self {
            processor_us: 0,
            progressed: now,
            moved: now,
            stand_still: false,
        }
    }

    /// A heartbeat has arrived. It may be an old one.
    pub fn on_report(&mut self, now: Instant, report: &LeaseReport) {
        let has_progressed = report.processor_us > self.processor_us;
        if has_progressed {
            self.processor_us = report.processor_us;
            self.progressed = now;
        }
        if has_progressed || report.running == 0 {
            self.moved = now;
        }
        // This holds from the second heartbeat without progress on. The time decides, not their
        // number, because a heartbeat may arrive twice.
        self.stand_still = now.since(self.moved) > HEARTBEAT * 3 / 2;
    }

    /// When the worker last reported progress. Before that, when its lease began.
    pub fn progressed(&self) -> Instant {
        self.progressed
    }

    /// Whether tasks run there, but receive no processor time.
    pub fn stand_still(&self) -> bool {
        self.stand_still
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::default() + Duration::from_secs(seconds)
    }

    /// Whether tasks stand still after these heartbeats: when each arrives, the number of running
    /// tasks, and the processor time.
    fn stand_still(reports: &[(u64, u32, u64)]) -> bool {
        let mut heartbeats = Heartbeats::new(at(0));
        for &(seconds, running, processor_us) in reports {
            let report = LeaseReport {
                lease: Default::default(),
                unfinished: 2,
                running,
                processor_us,
            };
            heartbeats.on_report(at(seconds), &report);
        }
        heartbeats.stand_still()
    }

    #[test]
    fn the_second_heartbeat_without_progress_shows_a_standstill() {
        assert!(!stand_still(&[(5, 1, 7), (10, 1, 7)]));
        assert!(stand_still(&[(5, 1, 7), (10, 1, 7), (15, 1, 7)]));
        assert!(!stand_still(&[(5, 1, 7), (10, 1, 7), (15, 1, 8)]));
    }

    #[test]
    fn a_repeated_heartbeat_shows_nothing() {
        assert!(!stand_still(&[
            (5, 1, 7),
            (6, 1, 7),
            (7, 1, 7),
            (10, 1, 8),
            (11, 1, 7)
        ]));
    }

    #[test]
    fn tasks_that_wait_do_not_stand_still() {
        assert!(!stand_still(&[
            (5, 1, 7),
            (10, 0, 7),
            (60, 0, 7),
            (65, 1, 7)
        ]));
    }
}
