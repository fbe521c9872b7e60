//! The versions of one path: their order, and the dates that people see.
//!
//! A version's `at` orders it, and only rises. After a clock has been ahead, `at` therefore stays
//! in the future. A hidden entry then records what the clock showed.

use super::packed::Packed;
use crate::format::commit::{Change, Entry};
use pocketmesh_types::UnixTime;

/// A hidden entry with this prefix dates the version with the rest of its path and the same `at`.
pub const DATE_PREFIX: &str = "\0md";

#[derive(Debug)]
pub struct Version {
    pub at: UnixTime,
    /// What the clock showed, if that was before `at`.
    pub clock: Option<UnixTime>,
    /// `None` for a removal.
    pub packed: Option<Packed>,
}

impl Version {
    pub fn entry(&self) -> Option<Entry> {
        self.packed.as_ref().map(Packed::unpack)
    }
}

/// Whether two entries have the same bytes, wherever those are stored, or are both removals.
pub fn is_same(one: Option<&Entry>, other: Option<&Entry>) -> bool {
    one.map(|entry| &entry.etag) == other.map(|entry| &entry.etag)
}

/// The hidden change that dates a version.
pub fn date_record(path: &str, at: UnixTime, clock: UnixTime) -> Change {
    Change {
        path: format!("{DATE_PREFIX}{path}"),
        at,
        entry: Some(Entry {
            etag: clock.0.to_string(),
            ..Entry::default()
        }),
    }
}

/// Versions with their dates, the newest first. Dates fall strictly, so each names one version.
pub fn dated(versions: &[Version]) -> impl Iterator<Item = (UnixTime, &Version)> {
    let latest = versions.last().map(|last| last.clock.unwrap_or(last.at));
    let mut bound = UnixTime(u64::MAX);
    versions.iter().rev().map(move |version| {
        // If the clock has passed `at` since then, it was the clock that was behind.
        let clock = version.clock.filter(|_| Some(version.at) > latest);
        let date = clock.unwrap_or(version.at).min(bound);
        bound = UnixTime(date.0.saturating_sub(1));
        (date, version)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dates(versions: [(u64, Option<u64>); 3]) -> Vec<u64> {
        let versions = versions.map(|(at, clock)| Version {
            at: UnixTime(at),
            clock: clock.map(UnixTime),
            packed: None,
        });
        dated(&versions).map(|(date, _)| date.0).collect()
    }

    #[test]
    fn one_wrong_date_does_not_spread_to_other_versions() {
        assert_eq!(
            dates([(10, None), (900, None), (901, Some(30))]),
            [30, 29, 10]
        );
        assert_eq!(dates([(10, None), (11, Some(2)), (30, None)]), [30, 11, 10]);
    }
}
