//! Which workers of a job are independent of each other. specs/protocol/verification.md §1.
//!
//! The workers behind one public prefix, or behind one relay, are a *group*. One person may own all
//! of them, so they never confirm each other. A worker with a private address is a group by itself.

use crate::compute::verification::sizing::Ppm;
use alloc::collections::BTreeMap;
use pocketmesh_types::Prefix;
use serde::{Deserialize, Serialize};

/// The workers of one group whose results one outsider can run again without holding them up for
/// long. *Guess*.
const CHECKED_PER_OUTSIDER: usize = 3;
/// All workers, in parts per million.
const WHOLE: u64 = 1_000_000;

/// How the workers of a job divide into groups, at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Census {
    pub workers: usize,
    pub groups: usize,
    /// The workers of the largest group.
    pub largest: usize,
}

impl Census {
    /// Counts workers by the prefixes of their addresses.
    pub fn of(prefixes: impl Iterator<Item = Option<Prefix>>) -> Self {
        let mut sizes: BTreeMap<Prefix, usize> = BTreeMap::new();
        let mut census = Self::default();
        for prefix in prefixes {
            let size = prefix.map_or(1, |prefix| {
                let size = sizes.entry(prefix).or_default();
                *size += 1;
                *size
            });
            census.workers += 1;
            census.groups += usize::from(size == 1);
            census.largest = census.largest.max(size);
        }
        census
    }

    /// This many workers, each a group by itself.
    pub fn apart(workers: usize) -> Self {
        Self::of(core::iter::repeat_n(None, workers))
    }

    /// Whether any group has several workers.
    pub fn has_crowd(self) -> bool {
        self.largest > 1
    }

    /// Whether one group of several has more than this share of the workers.
    pub fn has_crowd_above(self, share: Ppm) -> bool {
        self.has_crowd() && self.largest as u64 * WHOLE > u64::from(share.0) * self.workers as u64
    }

    /// The workers outside the largest group.
    pub fn outsiders(self) -> usize {
        self.workers - self.largest
    }

    /// Whether one group is so large that the others cannot check it. A lone worker is such a group.
    pub fn is_lopsided(self) -> bool {
        self.largest > CHECKED_PER_OUTSIDER * self.outsiders()
    }

    /// Whether there are workers for this many seats of a task, but too few groups.
    pub fn lacks_groups(self, seats: usize) -> bool {
        self.groups < seats && seats <= self.workers
    }

    /// The share of saboteurs among the auditors of a saboteur, if they are this share of all
    /// workers. At worst it is in the largest group, and all its friends are outside.
    pub fn among_auditors(self, saboteurs: Ppm) -> Ppm {
        if !self.has_crowd() {
            return saboteurs;
        }
        share_among(saboteurs, self.workers, 1, self.outsiders()).max(saboteurs)
    }

    /// The same among its first two checkers. The first may take another large group out.
    pub fn among_checkers(self, saboteurs: Ppm) -> Ppm {
        let first = self.among_auditors(saboteurs);
        if self.groups <= 2 {
            return first;
        }
        let others = self
            .outsiders()
            .saturating_sub(self.largest)
            .max(self.groups - 2);
        first.max(share_among(saboteurs, self.workers, 2, others))
    }
}

/// The largest share of saboteurs among some `candidates`, if they are this share of all `workers`,
/// and `elsewhere` of them are no candidates.
pub fn share_among(saboteurs: Ppm, workers: usize, elsewhere: usize, candidates: usize) -> Ppm {
    let all = u64::from(saboteurs.0) * workers as u64;
    let friends = all.saturating_sub(elsewhere as u64 * WHOLE);
    let share = friends.checked_div(candidates as u64);
    Ppm(share.unwrap_or(WHOLE).min(WHOLE) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::iter::repeat_n;

    fn room_and_others(room: usize, others: usize) -> Census {
        Census::of(repeat_n(Some(Prefix::V4([8; 3])), room).chain(repeat_n(None, others)))
    }

    #[test]
    fn a_prefix_is_one_group_and_each_private_address_another() {
        let census = room_and_others(12, 8);
        assert_eq!((census.workers, census.groups, census.largest), (20, 9, 12));
        assert!(!census.is_lopsided());
        assert!(room_and_others(12, 3).is_lopsided() && room_and_others(0, 1).is_lopsided());
    }

    #[test]
    fn each_group_that_may_not_check_raises_the_share_among_the_rest() {
        let shares = [19, 13, 6].map(|candidates| share_among(Ppm(200_000), 20, 1, candidates));
        assert_eq!(shares, [157_894, 230_769, 500_000].map(Ppm));
    }

    #[test]
    fn few_outsiders_may_all_be_saboteurs() {
        for (room, others, share) in [(1, 19, 200_000), (12, 8, 375_000), (38, 2, 1_000_000)] {
            let census = room_and_others(room, others);
            assert_eq!(census.among_auditors(Ppm(200_000)), Ppm(share));
        }
    }
}
