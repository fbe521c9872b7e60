//! How long replaced and removed files stay readable. specs/storage.md §4.
//!
//! Keepers hold a dropped pack for [`RETENTION`]. For a longer time, the writer drops packs that
//! much later, and pays rent until then. The choice is an entry of the locker, so that a restored
//! device does not drop what its predecessor kept.

use super::{Locker, index::Index};
use crate::{
    Error, Result,
    format::{
        commit::{Change, Entry, Extent},
        pack::PackId,
    },
};
use pocketmesh_types::{UnixTime, rental::RETENTION};
use std::{collections::HashSet, sync::Arc, time::Duration};

const PATH: &str = "\0retention";
const DAY_MS: u64 = 86_400_000;
const DAYS_MIN: u32 = (RETENTION.as_millis() as u64 / DAY_MS) as u32;

/// The owner's choice, or else the time for which keepers hold anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    pub days: u32,
    /// Versions that ended before this had expired when the owner chose. They do not come back.
    floor: UnixTime,
}

impl Retention {
    pub fn of(index: &Index) -> Self {
        let chosen = index.get(PATH, None).and_then(|file| {
            let (days, floor) = file.entry.etag.split_once(' ')?;
            Some(Self {
                days: days.parse().ok()?,
                floor: UnixTime(floor.parse().ok()?),
            })
        });
        chosen.unwrap_or(Self {
            days: DAYS_MIN,
            floor: UnixTime(0),
        })
    }

    pub fn duration(self) -> Duration {
        Duration::from_millis(u64::from(self.days) * DAY_MS)
    }

    /// A version that ended before this time has expired.
    pub fn horizon(self, now: UnixTime) -> UnixTime {
        let start = now.0.saturating_sub(u64::from(self.days) * DAY_MS);
        self.floor.max(UnixTime(start))
    }

    /// A version that ended after this time would outlast its packs if they were dropped now.
    pub(super) fn rented_since(self, now: UnixTime) -> Option<UnixTime> {
        (self.days > DAYS_MIN).then(|| self.horizon(now + RETENTION))
    }

    /// The change that stores the choice.
    pub(super) fn change(self, index: &Index) -> Change {
        let entry = Entry {
            etag: format!("{} {}", self.days, self.floor.0),
            ..Entry::default()
        };
        index.change(PATH.into(), Some(entry))
    }

    fn with_days(self, days: u32, now: UnixTime) -> Self {
        let floor = self.horizon(now);
        Self { days, floor }
    }
}

/// The packs that must not be dropped, even if no present file uses them.
pub fn retained_packs(index: &Index, now: UnixTime) -> HashSet<PackId> {
    let since = Retention::of(index).rented_since(now);
    since
        .into_iter()
        .flat_map(|since| index.entries_since(since))
        .flat_map(|(_, _, entry)| &entry.extents)
        .map(|&Extent(pack, ..)| pack)
        .collect()
}

impl Locker {
    /// Keeps each version for this many days after it was replaced or removed.
    pub async fn set_retention(self: &Arc<Self>, days: u32) -> Result<()> {
        if days < DAYS_MIN {
            return Err(Error::Invalid(format!(
                "keepers hold all data for {DAYS_MIN} days, in case a thief removes it: choose \
                 {DAYS_MIN}d or more"
            )));
        }
        let choose = move |index: &Index| {
            let chosen = Retention::of(index).with_days(days, index.clock.confirmed());
            Ok(vec![chosen.change(index)])
        };
        self.change(None, choose).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn day(number: u64) -> UnixTime {
        UnixTime(number * DAY_MS)
    }

    #[test]
    fn a_pack_is_rented_until_a_week_before_its_last_version_expires() {
        let mut index = Index::default();
        for (stored, pack) in [(1, 1), (10, 2), (20, 3)] {
            let mut entry = Entry::default();
            entry.push(Extent(pack, 0, 5));
            index.apply(Change {
                path: "a".into(),
                at: day(stored),
                entry: Some(entry),
            });
        }
        assert!(retained_packs(&index, day(21)).is_empty());

        let chosen = Retention::of(&index).with_days(30, day(21));
        index.apply(chosen.change(&index));
        assert_eq!(Retention::of(&index), chosen);
        // The first version had expired on day 17.
        assert_eq!(retained_packs(&index, day(21)), HashSet::from([2, 3]));
        assert_eq!(retained_packs(&index, day(42)), HashSet::from([2, 3]));
        assert_eq!(retained_packs(&index, day(43)), HashSet::from([3]));
        assert_eq!(chosen.horizon(day(50)), day(20));
    }
}
