//! When a client visits one keeper, and what it has found there since the start.

use crate::services::retries::{RETRY_AFTER, backoff};
use pocketmesh_types::{
    Instant,
    rental::{Depth, HOUR, Head, Report, Visited},
};

/// One keeper, as a client sees it.
#[derive(Debug, Default)]
pub struct Contact {
    last: Option<Visited>,
    /// `None` during a visit that no other has to follow at once.
    due: Option<Instant>,
    is_in_visit: bool,
    /// Whether its places have changed since the last visit began.
    is_stale: bool,
    /// Whether the last report is about other places than it has now.
    was_stale: bool,
    failures: u32,
    /// The most bytes that it has held since it last had all.
    best: Option<u64>,
    /// The fewest that it has lacked since then. Shards for undo count only here.
    least_lacking: u64,
    /// Whether it had all shards of its places at its last challenge, and has passed that.
    pub(super) is_proved: bool,
    /// How its last challenge has ended.
    pub has_passed: Option<bool>,
    /// The challenge that the owner has asked for.
    pub(super) wanted: Option<Depth>,
}

impl Contact {
    /// How the last visit has ended. `None` before the first.
    pub fn last(&self) -> Option<&Visited> {
        self.last.as_ref()
    }

    /// `None` unless it has answered the last visit.
    pub fn report(&self) -> Option<&Report> {
        self.last.as_ref()?.as_ref().ok()
    }

    /// Whether it says that it has all its shards, and no challenge says otherwise.
    pub fn is_whole(&self) -> bool {
        let has_all = self.report().is_some_and(|report| report.lacking == 0);
        has_all && !self.was_stale && self.has_passed != Some(false)
    }

    /// Whether it is whole by a report about this head, or about a later one.
    pub fn is_whole_at(&self, head: Option<Head>) -> bool {
        self.is_whole() && self.report().is_some_and(|report| report.head >= head)
    }

    pub fn is_in_visit(&self) -> bool {
        self.is_in_visit
    }

    /// Whether it does not answer, or does not take what it lacks.
    pub(super) fn is_failing(&self) -> bool {
        self.failures > 0 && !self.report().is_some_and(|report| report.is_starved)
    }

    /// When the next visit can begin.
    pub(super) fn due(&self) -> Option<Instant> {
        self.due.filter(|_| !self.is_in_visit)
    }

    pub(super) fn visit_by(&mut self, at: Instant) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }

    pub(super) fn visit_now(&mut self) {
        self.visit_by(Instant::default());
    }

    pub(super) fn on_new_place(&mut self) {
        self.is_stale = true;
        self.was_stale = true;
        self.is_proved = false;
        self.best = None;
    }

    pub(super) fn begin(&mut self) {
        self.due = None;
        self.wanted = None;
        self.is_in_visit = true;
        self.is_stale = false;
    }

    pub(super) fn end(&mut self, now: Instant, visited: Visited) {
        self.is_in_visit = false;
        self.was_stale = self.is_stale;
        let report = visited.as_ref().ok().copied();
        let was_starved = self.report().is_some_and(|report| report.is_starved);
        self.last = Some(visited);
        let failures = core::mem::take(&mut self.failures);
        match report {
            Some(report) if report.lacking == 0 => {
                self.best = None;
                self.visit_by(now + HOUR);
                // The shards at which it failed were beyond repair, and no file needs them now.
                if was_starved && self.has_passed == Some(false) && report.has_passed.is_none() {
                    self.wanted = self.wanted.max(Some(Depth::Sample));
                    self.visit_now();
                }
            }
            // A keeper that takes shards and never has more would drain our uplink.
            Some(report)
                if Some(report.held) > self.best || report.lacking < self.least_lacking =>
            {
                self.best = self.best.max(Some(report.held));
                self.least_lacking = report.lacking;
                self.visit_now();
            }
            _ => {
                self.failures = failures.saturating_add(1);
                self.visit_by(now + backoff(failures));
            }
        }
        if let Some(has_passed) = report.and_then(|report| report.has_passed) {
            self.has_passed = Some(has_passed);
            self.is_proved = self.is_whole();
            // By then it is paid, and says anew how long it keeps the data.
            self.visit_by(now + RETRY_AFTER);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_types::Hash;

    fn after(reports: &[Report]) -> Contact {
        let mut contact = Contact::default();
        for &report in reports {
            contact.begin();
            contact.end(Instant::default(), Ok(report));
        }
        contact
    }

    #[test]
    fn a_report_says_nothing_about_a_later_head() {
        let head = |serial| {
            Some(Head {
                term: 1,
                serial,
                commit: Hash::default(),
            })
        };
        let contact = after(&[Report {
            head: head(1),
            ..Report::default()
        }]);
        assert!(contact.is_whole_at(head(1)) && !contact.is_whole_at(head(2)));
    }

    #[test]
    fn taking_shards_that_cost_no_rent_is_progress() {
        let lacking = |lacking| Report {
            lacking,
            ..Report::default()
        };
        assert!(!after(&[3, 2, 1].map(lacking)).is_failing());
        assert!(after(&[2, 3, 2].map(lacking)).is_failing());
    }
}
