//! Which snapshots of a series stay. specs/protocol/backups.md §4.
//!
//! It counts periods that have a snapshot, and never asks for the present time. So a device that
//! was off for a year, or whose clock is wrong, loses no history.

use crate::format::{
    keep::{Keep, PERIODS, Period},
    record::Record,
};
use jiff::{Timestamp, tz::Offset};
use pocketmesh_types::UnixTime;
use std::collections::BTreeSet;

const HOUR_SECONDS: i64 = 3600;
const DAY_SECONDS: i64 = 24 * HOUR_SECONDS;
/// The first day of 1970 was a Thursday.
const MONDAY_SHIFT: i64 = 3;

/// Numbers the period of a snapshot, in the local time of its device. Merged histories may have
/// the same numbers for different runs, so `position` counts those.
fn number(period: Period, position: usize, record: &Record) -> i64 {
    let seconds = (record.time.0 / 1000) as i64 + i64::from(record.utc_offset);
    let date = Offset::UTC.to_datetime(Timestamp::from_second(seconds).unwrap_or_default());
    match period {
        Period::Run => position as i64,
        Period::Hour => seconds / HOUR_SECONDS,
        Period::Day => seconds / DAY_SECONDS,
        Period::Week => (seconds / DAY_SECONDS + MONDAY_SHIFT) / 7,
        Period::Month => 12 * i64::from(date.year()) + i64::from(date.month()),
        Period::Year => date.year().into(),
    }
}

/// The positions in `series`, which has the oldest first, of those that stay. `horizon` is
/// that of the locker's retention.
pub(super) fn select(keep: Keep, series: &[&Record], horizon: UnixTime) -> BTreeSet<usize> {
    let all = Vec::from_iter(series.iter().copied().enumerate());
    // An incomplete snapshot never takes the place of a complete one.
    let complete = Vec::from_iter(all.iter().copied().filter(|(_, it)| it.is_complete()));
    let mut kept = BTreeSet::new();
    for some in [all, complete] {
        kept.extend(some.last().map(|&(at, _)| at));
        let Keep::Periods(counts) = keep else {
            let recent = some.windows(2).filter(|pair| pair[1].1.time >= horizon);
            kept.extend(recent.map(|pair| pair[0].0));
            continue;
        };
        for ((period, _), count) in PERIODS.into_iter().zip(counts) {
            let mut seen = BTreeSet::new();
            let newest = some
                .iter()
                .rev()
                .filter(|&&(at, it)| seen.insert(number(period, at, it)));
            // While there is room for it, the oldest stays too.
            let chosen = newest.chain(some.first()).take(count as usize);
            kept.extend(chosen.map(|&(at, _)| at));
        }
    }
    kept
}
