//! Which snapshots of a series stay. specs/protocol/backups.md §4.
//!
//! It counts periods that have a snapshot, and never asks for the present time. So a device that
//! was off for a year, or whose clock is wrong, loses no history.

use super::Record;
use jiff::{Timestamp, tz::Offset};
use pocketmesh_types::UnixTime;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, fmt, str::FromStr};

const HOUR_SECONDS: i64 = 3600;
const DAY_SECONDS: i64 = 24 * HOUR_SECONDS;
/// The first day of 1970 was a Thursday.
const MONDAY_SHIFT: i64 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Period {
    Run,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

const PERIODS: [(Period, &str); 6] = [
    (Period::Run, "last"),
    (Period::Hour, "hourly"),
    (Period::Day, "daily"),
    (Period::Week, "weekly"),
    (Period::Month, "monthly"),
    (Period::Year, "yearly"),
];

impl Period {
    /// Numbers the period of a snapshot, in the local time of its device. Merged histories may have
    /// the same numbers for different runs, so `position` counts those.
    fn of(self, position: usize, record: &Record) -> i64 {
        let seconds = (record.time.0 / 1000) as i64 + i64::from(record.utc_offset);
        let date = Offset::UTC.to_datetime(Timestamp::from_second(seconds).unwrap_or_default());
        match self {
            Self::Run => position as i64,
            Self::Hour => seconds / HOUR_SECONDS,
            Self::Day => seconds / DAY_SECONDS,
            Self::Week => (seconds / DAY_SECONDS + MONDAY_SHIFT) / 7,
            Self::Month => 12 * i64::from(date.year()) + i64::from(date.month()),
            Self::Year => date.year().into(),
        }
    }
}

/// The owner's choice for one series.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Keep {
    /// The newest snapshot in each of so many runs, hours, days, weeks, months and years.
    Periods([u32; PERIODS.len()]),
    /// Every snapshot, for as long as the locker keeps a replaced file.
    Retention,
}

impl Default for Keep {
    fn default() -> Self {
        Self::Periods([10, 24, 14, 8, 12, 0])
    }
}

impl Keep {
    /// The positions in `series`, which has the oldest first, of those that stay. `horizon` is
    /// that of the locker's retention.
    pub(super) fn select(self, series: &[&Record], horizon: UnixTime) -> BTreeSet<usize> {
        let all = Vec::from_iter(series.iter().copied().enumerate());
        // An incomplete snapshot never takes the place of a complete one.
        let complete = Vec::from_iter(all.iter().copied().filter(|(_, it)| it.is_complete()));
        let mut kept = BTreeSet::new();
        for some in [all, complete] {
            kept.extend(some.last().map(|&(at, _)| at));
            let Self::Periods(counts) = self else {
                let recent = some.windows(2).filter(|pair| pair[1].1.time >= horizon);
                kept.extend(recent.map(|pair| pair[0].0));
                continue;
            };
            for ((period, _), count) in PERIODS.into_iter().zip(counts) {
                let mut seen = BTreeSet::new();
                let newest = some
                    .iter()
                    .rev()
                    .filter(|&&(at, it)| seen.insert(period.of(at, it)));
                // While there is room for it, the oldest stays too.
                let chosen = newest.chain(some.first()).take(count as usize);
                kept.extend(chosen.map(|&(at, _)| at));
            }
        }
        kept
    }
}

impl FromStr for Keep {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const ADVICE: &str = "write counts such as daily=14,monthly=12, each once, of last, \
            hourly, daily, weekly, monthly and yearly";
        if text == "retention" {
            return Ok(Self::Retention);
        }
        let mut counts = [None; PERIODS.len()];
        for part in text.split(',') {
            let (name, count) = part.trim().split_once('=').ok_or(ADVICE)?;
            let at = PERIODS.iter().position(|it| it.1 == name).ok_or(ADVICE)?;
            if counts[at].replace(count.parse().or(Err(ADVICE))?).is_some() {
                return Err(ADVICE);
            }
        }
        let counts = counts.map(Option::unwrap_or_default);
        if counts == [0; PERIODS.len()] {
            return Err("that keeps nothing: write last=1 for only the newest snapshot");
        }
        Ok(Self::Periods(counts))
    }
}

impl fmt::Display for Keep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Periods(counts) = *self else {
            return f.write_str("retention");
        };
        let used = PERIODS.iter().zip(counts).filter(|&(_, count)| count > 0);
        let parts = Vec::from_iter(used.map(|((_, name), count)| format!("{name}={count}")));
        f.write_str(&parts.join(","))
    }
}

impl TryFrom<String> for Keep {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Keep> for String {
    fn from(keep: Keep) -> Self {
        keep.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_has_one_spelling_and_a_slip_is_refused() {
        let keep: Keep = "monthly=2, last=0,daily=7".parse().unwrap();
        assert_eq!(keep.to_string(), "daily=7,monthly=2");
        for slip in [
            "",
            "7",
            "90d",
            "daily=0",
            "daily=7,daily=1",
            "dayly=7",
            "last=-1",
        ] {
            assert!(slip.parse::<Keep>().is_err(), "{slip}");
        }
    }
}
