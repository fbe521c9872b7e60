//! Which snapshots the owner wants to keep, as the text in a record. specs/protocol/backups.md §4.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Period {
    Run,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

pub const PERIODS: [(Period, &str); 6] = [
    (Period::Run, "last"),
    (Period::Hour, "hourly"),
    (Period::Day, "daily"),
    (Period::Week, "weekly"),
    (Period::Month, "monthly"),
    (Period::Year, "yearly"),
];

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
