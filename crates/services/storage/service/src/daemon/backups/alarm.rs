//! Decides which findings threaten a backup, and when the owner is alerted.

use super::record::age;
use crate::reasons;
use pocketmesh_api::{Finding, Reason};
use pocketmesh_types::{UnixTime, rental::HOUR};
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// Trouble that ends sooner, as after a device wakes up, raises no alert. *Guess*.
const ALERT_AFTER_MAX: Duration = Duration::from_secs(10 * 60);
const ALERT_AGAIN: Duration = HOUR.saturating_mul(24);

/// The owner's own rules, a repair under way, other uses of the storage, other backups, and keepers
/// that may only be asleep. If too many are away, runs fail.
const NO_RISKS: [Reason; 8] = [
    reasons::BACKUP_UNFINISHED,
    reasons::BACKUP_INCOMPLETE,
    reasons::OFFLINE,
    reasons::KEEPER_BEHIND,
    reasons::SPACE_USED,
    reasons::S3_DOWN,
    reasons::KEEPER_SILENT,
    reasons::KEEPER_LATE,
];

/// Whether a finding about the storage threatens all backups.
pub fn is_risk(finding: &Finding) -> bool {
    !finding.is_any(&NO_RISKS) && !finding.is(reasons::SNAPSHOT_HELD)
}

/// The lasting findings.
#[derive(Default)]
pub struct Alarm(BTreeMap<String, Stage>);

enum Stage {
    /// Only waking time counts towards the first alert.
    Since(Instant),
    Told(UnixTime),
}

/// A further held snapshot is news. Other findings only change their numbers.
fn key(finding: &Finding) -> &String {
    if finding.is(reasons::SNAPSHOT_HELD) {
        &finding.text
    } else {
        &finding.code
    }
}

impl Alarm {
    /// Those of the present `findings` that the owner must be told now.
    pub fn due(
        &mut self,
        mut findings: Vec<Finding>,
        every: Duration,
        now: Instant,
        wall: UnixTime,
    ) -> Vec<Finding> {
        self.0
            .retain(|known, _| findings.iter().any(|it| key(it) == known));
        findings.retain(|finding| {
            let is_new = !self.0.contains_key(key(finding));
            let stage = self
                .0
                .entry(key(finding).clone())
                .or_insert(Stage::Since(now));
            let is_due = match *stage {
                Stage::Since(_) if is_new && finding.is(reasons::SNAPSHOT_HELD) => true,
                Stage::Since(start) => now - start >= every.min(ALERT_AFTER_MAX),
                Stage::Told(time) => age(time, wall) >= ALERT_AGAIN,
            };
            if is_due {
                *stage = Stage::Told(wall);
            }
            is_due
        });
        findings
    }

    /// The alert has not reached the owner, so its first wait begins again.
    pub fn retry(&mut self, finding: &Finding, now: Instant) {
        self.0.insert(key(finding).clone(), Stage::Since(now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_trouble_alerts_and_then_daily_on_a_device_that_wakes_for_an_hour_a_day() {
        let start = Instant::now();
        let mut alarm = Alarm::default();
        let alerts = (0..180_u32).filter(|&minute| {
            let findings = Vec::from_iter((minute != 5).then(|| reasons::UNREADABLE.finding()));
            let awake = minute * HOUR / 60;
            let wall = UnixTime(0) + awake + minute / 60 * 23 * HOUR;
            !alarm.due(findings, HOUR, start + awake, wall).is_empty()
        });
        assert_eq!(Vec::from_iter(alerts), [16, 76, 136]);
    }
}
