//! What a peer reports about itself through identify: its addresses, and whether it answers queries
//! of the hash table.
//!
//! Each report replaces the one before. After the first few we apply one report per minute, always
//! the latest. So a peer that keeps changing its addresses costs us little, and its final state is
//! applied in the end. specs/protocol/discovery.md §2.

use libp2p::Multiaddr;
use pocketmesh_types::fairness::{Bucket, Rate};
use std::time::{Duration, Instant};

/// How often a peer's report is applied at most.
const APPLY_INTERVAL: Duration = Duration::from_secs(60);
/// Reports that are applied at once before that. A peer behind a NAT finds its addresses in steps.
const APPLY_BURST: u32 = 16;
/// How often a peer may report. An honest peer does so when it connects, every hour, and when
/// its addresses change.
const REPORT_RATE: Rate = Rate {
    burst: 32,
    per_second: 1,
};

/// One report of a peer about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SelfReport {
    /// Its addresses, after the filter for third-party addresses.
    pub(crate) addresses: Vec<Multiaddr>,
    /// Whether it answers queries of the distributed hash table.
    pub(crate) is_server: bool,
}

/// The reports of one peer: the latest that is not applied yet, and their rate.
#[derive(Debug)]
pub(crate) struct SelfReports {
    started: Instant,
    rate: Bucket,
    latest: Option<SelfReport>,
    /// When the reports so far would have been applied, one in each interval.
    busy_until: Instant,
}

impl SelfReports {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            started: now,
            rate: Bucket::full(REPORT_RATE, pocketmesh_types::Instant(0)),
            latest: None,
            busy_until: now,
        }
    }

    /// Records a report. Returns false if the peer reports too often.
    pub(crate) fn record(&mut self, report: SelfReport, now: Instant) -> bool {
        self.latest = Some(report);
        let micros = now.duration_since(self.started).as_micros();
        self.rate.take(
            1,
            REPORT_RATE,
            pocketmesh_types::Instant(micros.try_into().unwrap_or(u64::MAX)),
        )
    }

    /// The latest report, if it is new and one may be applied now.
    pub(crate) fn take_due(&mut self, now: Instant) -> Option<SelfReport> {
        if self.busy_until > now + APPLY_INTERVAL * (APPLY_BURST - 1) {
            return None;
        }
        let report = self.latest.take()?;
        self.busy_until = self.busy_until.max(now) + APPLY_INTERVAL;
        Some(report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(port: u16) -> SelfReport {
        let address = format!("/ip4/8.8.8.8/tcp/{port}")
            .parse()
            .expect("an address");
        SelfReport {
            addresses: vec![address],
            is_server: true,
        }
    }

    #[test]
    fn the_first_reports_are_applied_at_once_and_the_latest_a_minute_later() {
        let now = Instant::now();
        let mut reports = SelfReports::new(now);
        let applied = (0..20)
            .filter(|&port| reports.record(at(port), now) && reports.take_due(now).is_some());
        assert_eq!(applied.count(), 16);
        assert_eq!(reports.take_due(now + APPLY_INTERVAL / 2), None);
        assert_eq!(reports.take_due(now + APPLY_INTERVAL), Some(at(19)));
        assert_eq!(reports.take_due(now + 2 * APPLY_INTERVAL), None);
    }

    #[test]
    fn a_flood_of_reports_is_detected() {
        let now = Instant::now();
        let mut reports = SelfReports::new(now);
        assert_eq!(
            (0..1_000).filter(|_| reports.record(at(1), now)).count(),
            32
        );
    }
}
