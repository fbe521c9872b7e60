//! Decides when a backup is due, and when it is overdue.

use crate::reasons;
use pocketmesh_api::Finding;
use pocketmesh_backup::{Ending, Schedule};
use pocketmesh_device::Reason;
use pocketmesh_types::{UnixTime, text::span};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// The pause after a failed run. It doubles with each further one, since a run walks a whole tree.
const RETRY_FIRST: Duration = Duration::from_secs(15);
const RETRY_MAX: Duration = Duration::from_secs(15 * 60);
/// A run may take this long, however short the interval is.
const LATENESS_MIN: Duration = Duration::from_secs(20);

/// By stored path.
pub type Records = BTreeMap<String, Record>;

/// The past runs of one schedule.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Record {
    /// That of the schedule. A changed schedule inherits no success.
    created: UnixTime,
    ended: Option<UnixTime>,
    stored: Option<UnixTime>,
    /// Since the last success.
    failures: u32,
    trouble: Option<Finding>,
    #[serde(skip)]
    is_running: bool,
    /// Whether the last command of `--on-alert` has failed.
    #[serde(skip)]
    pub has_alert_failed: bool,
}

impl Record {
    pub fn new(schedule: &Schedule) -> Self {
        Self {
            created: schedule.created,
            ..Self::default()
        }
    }

    pub fn is_of(&self, schedule: &Schedule) -> bool {
        self.created == schedule.created
    }

    pub fn stored(&self) -> Option<UnixTime> {
        self.stored
    }

    pub fn is_running(&self) -> bool {
        self.is_running
    }

    /// What went wrong in the last run.
    pub fn trouble(&self) -> Option<Finding> {
        self.trouble.clone()
    }

    pub fn begin(&mut self) {
        self.is_running = true;
    }

    /// A run that a rule has stopped has no ending.
    pub fn end(&mut self, schedule: &Schedule, ending: Option<Ending>, now: UnixTime) {
        self.is_running = false;
        let source = &schedule.source;
        match ending {
            None => return,
            Some(Ending::Stored(report)) => {
                self.stored = Some(now);
                self.failures = 0;
                self.trouble = incomplete(source, &[report.warnings, report.problems].concat());
            }
            Some(Ending::Failed(why)) => {
                self.failures = self.failures.saturating_add(1);
                let text = format!("the last backup of {source} has failed ({why})");
                self.trouble = Some(reasons::BACKUP_FAILED.saying(text));
            }
        }
        self.ended = Some(now);
    }

    pub fn is_due(&self, schedule: &Schedule, now: UnixTime) -> bool {
        let retry = match self.failures {
            0 => Duration::MAX,
            failures => RETRY_MAX.min(RETRY_FIRST * 2_u32.saturating_pow(failures - 1)),
        };
        self.ended
            .is_none_or(|ended| age(ended, now) >= schedule.every.min(retry))
    }

    /// A backup is overdue once it is late by a whole interval.
    pub fn overdue(
        &self,
        schedule: &Schedule,
        now: UnixTime,
        pause: Option<Reason>,
    ) -> Option<Finding> {
        let Schedule { source, every, .. } = schedule;
        let age = age(self.stored.unwrap_or(self.created), now);
        if age <= every.saturating_add(LATENESS_MIN.max(*every)) {
            return None;
        }
        let text = format!(
            "the backup of {source} is overdue, with no success for {}",
            span(age)
        );
        let remedy = match pause {
            Some(_) => "your rules hold it back, see `pocketmesh storage schedule`",
            None if self.is_running => "a run is under way, see `pocketmesh storage status`",
            None => "see `pocketmesh storage status`",
        };
        Some(Finding::new(reasons::BACKUP_OVERDUE, text, remedy))
    }
}

/// A time in the future counts too, so that a clock which was ahead stops neither runs nor alerts.
pub fn age(time: UnixTime, now: UnixTime) -> Duration {
    Duration::from_millis(now.0.abs_diff(time.0))
}

fn incomplete(source: &str, undone: &[String]) -> Option<Finding> {
    let more = match undone.len() {
        0 | 1 => String::new(),
        count => format!("; and {} more", count - 1),
    };
    let first = undone.first()?;
    Some(reasons::BACKUP_INCOMPLETE.saying(format!(
        "the last backup of {source} is incomplete ({first}{more})"
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn minute(number: u64) -> UnixTime {
        UnixTime(number * 60_000)
    }

    fn hourly() -> Schedule {
        Schedule {
            source: "/photos".into(),
            path: "photos/".into(),
            settings: Default::default(),
            every: 60 * MINUTE,
            on_alert: None,
            created: minute(0),
        }
    }

    #[test]
    fn a_backup_is_due_after_one_interval_and_overdue_after_two_on_any_clock() {
        let schedule = hourly();
        let mut record = Record::new(&schedule);
        record.end(&schedule, None, minute(1));
        assert!(record.is_due(&schedule, minute(1)));
        record.end(
            &schedule,
            Some(Ending::Stored(Box::default())),
            minute(1000),
        );
        let times = [1059, 1060, 1121, 5].map(minute);
        assert_eq!(
            times.map(|now| record.is_due(&schedule, now)),
            [false, true, true, true]
        );
        assert_eq!(
            times.map(|now| record.overdue(&schedule, now, None).is_some()),
            [false, false, true, true]
        );
    }

    #[test]
    fn failed_runs_are_repeated_early_and_count_as_no_backup() {
        let schedule = hourly();
        let mut record = Record::new(&schedule);
        for now in (0..1000).step_by(15).map(minute) {
            assert!(record.is_due(&schedule, now));
            record.end(&schedule, Some(Ending::Failed("no keeper".into())), now);
            assert!(!record.is_due(&schedule, now));
        }
        assert!(record.overdue(&schedule, minute(1000), None).is_some());
        assert_eq!(record.trouble().unwrap().code, "backup_failed");
    }
}
