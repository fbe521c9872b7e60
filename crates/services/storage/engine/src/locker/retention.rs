//! How long replaced and removed files stay readable. specs/protocol/storage.md §4.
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
    /// A longer choice before, and until when it still applies. So a slip can be taken back.
    former: Option<(u32, UnixTime)>,
}

impl Retention {
    const LEAST: Self = Self {
        days: DAYS_MIN,
        floor: UnixTime(0),
        former: None,
    };

    /// Fails if the owner has chosen, but this release cannot read the choice.
    pub fn of(index: &Index) -> Result<Self> {
        let Some(file) = index.get_stored(PATH, None) else {
            return Ok(Self::LEAST);
        };
        Self::parse(&file.entry.etag).ok_or_else(|| {
            Error::Invalid(format!(
                "the chosen retention cannot be read, so earlier versions stay and cost rent: \
                 fetch any that you need and that ended over {DAYS_MIN} days ago, then choose \
                 again with `pocketmesh storage retention`"
            ))
        })
    }

    /// The retention that holds even if the choice cannot be read. It must not decide what to drop.
    pub(super) fn at_least(index: &Index) -> Self {
        Self::of(index).unwrap_or(Self::LEAST)
    }

    fn parse(text: &str) -> Option<Self> {
        let numbers: Option<Vec<u64>> = text.split(' ').map(|it| it.parse().ok()).collect();
        let (days, floor, former) = match numbers?[..] {
            [days, floor] => (days, floor, None),
            [days, floor, former, until] => (
                days,
                floor,
                Some((former.try_into().ok()?, UnixTime(until))),
            ),
            _ => return None,
        };
        Some(Self {
            days: days.try_into().ok()?,
            floor: UnixTime(floor),
            former,
        })
    }

    /// The earliest time for which the locker has every file that was present then.
    pub fn complete_since(index: &Index) -> UnixTime {
        Self::at_least(index).horizon(index.clock.confirmed())
    }

    /// The choice that applies at a time.
    fn at(self, now: UnixTime) -> Self {
        let former = self.former.filter(|&(_, until)| now < until);
        Self {
            days: former.map_or(self.days, |(days, _)| days),
            former: None,
            ..self
        }
    }

    pub fn duration(self) -> Duration {
        Duration::from_millis(u64::from(self.days) * DAY_MS)
    }

    /// A version that ended before this time has expired.
    pub fn horizon(self, now: UnixTime) -> UnixTime {
        let start = now.0.saturating_sub(u64::from(self.at(now).days) * DAY_MS);
        self.floor.max(UnixTime(start))
    }

    /// A version that ended after this time would outlast its packs if they were dropped now.
    pub(super) fn rented_since(self, now: UnixTime) -> Option<UnixTime> {
        let present = self.at(now);
        (present.days > DAYS_MIN).then(|| present.horizon(now + RETENTION))
    }

    /// The change that stores the choice.
    pub(super) fn change(self, index: &Index) -> Change {
        let mut etag = format!("{} {}", self.days, self.floor.0);
        etag.extend(
            self.former
                .map(|(days, until)| format!(" {days} {}", until.0)),
        );
        let entry = Entry {
            etag,
            ..Entry::default()
        };
        index.change(PATH.into(), Some(entry))
    }

    fn with_days(self, days: u32, now: UnixTime) -> Self {
        let floor = self.horizon(now);
        let present = self.at(now).days;
        let former = match self.former {
            // A script that repeats its choice must not postpone it.
            former if days == self.days => former,
            _ => (days < present).then_some((present, now + RETENTION)),
        };
        Self {
            days,
            floor,
            former,
        }
    }
}

/// The packs that must not be dropped, even if no present file uses them.
pub fn retained_packs(index: &Index, now: UnixTime) -> Result<HashSet<PackId>> {
    let since = Retention::of(index)?.rented_since(now);
    let packs = since
        .into_iter()
        .flat_map(|since| index.extents_since(since))
        .flat_map(|(_, _, extents)| extents)
        .map(|&Extent(pack, ..)| pack);
    Ok(packs.collect())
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
            let chosen = Retention::at_least(index).with_days(days, index.clock.confirmed());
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
        assert!(retained_packs(&index, day(21)).unwrap().is_empty());

        let chosen = Retention::of(&index).unwrap().with_days(30, day(21));
        index.apply(chosen.change(&index));
        assert_eq!(Retention::of(&index).unwrap(), chosen);
        // The first version had expired on day 17.
        assert_eq!(
            retained_packs(&index, day(21)).unwrap(),
            HashSet::from([2, 3])
        );
        assert_eq!(
            retained_packs(&index, day(42)).unwrap(),
            HashSet::from([2, 3])
        );
        assert_eq!(retained_packs(&index, day(43)).unwrap(), HashSet::from([3]));
        assert_eq!(chosen.horizon(day(50)), day(20));
    }

    #[test]
    fn a_shorter_retention_can_be_taken_back_for_a_week() {
        let mut index = Index::default();
        let slip = Retention::LEAST
            .with_days(90, day(7))
            .with_days(9, day(100));
        index.apply(slip.change(&index));
        assert_eq!(Retention::of(&index), Ok(slip));
        assert_eq!(slip.rented_since(day(106)), Some(day(23)));
        assert_eq!(slip.with_days(90, day(106)).horizon(day(110)), day(20));
        assert_eq!(slip.with_days(9, day(106)).horizon(day(110)), day(101));
    }

    #[test]
    fn a_choice_that_cannot_be_read_is_an_error_until_the_owner_chooses_again() {
        let mut index = Index::default();
        let entry = Entry {
            etag: "a year".into(),
            ..Entry::default()
        };
        index.apply(index.change(PATH.into(), Some(entry)));
        assert!(Retention::of(&index).is_err());
        assert!(retained_packs(&index, day(21)).is_err());

        let chosen = Retention::at_least(&index).with_days(30, day(21));
        index.apply(chosen.change(&index));
        assert_eq!(Retention::of(&index), Ok(chosen));
    }
}
