//! Which workers of a job are independent of each other. specs/protocol/verification.md §1.
//!
//! The workers behind one public prefix are a *group*. One person may own all of them, so they
//! never confirm each other. A worker with a private address is a group by itself. All workers at
//! unverified addresses are one group, which checks nothing.

use super::{audit::sizing::Ppm, cross_checks::tolerance::Odds};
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
    /// The groups that they were [chosen from](super::cross_checks::bidders). Never counts as fewer than theirs.
    #[serde(skip)]
    pub bidders: usize,
    /// Further workers, which were invited. All of them may be saboteurs.
    #[serde(skip)]
    pub debtors: usize,
    /// Those of the workers whose addresses are unverified.
    #[serde(skip)]
    pub unverified: usize,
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
            census.unverified += usize::from(prefix == Some(Prefix::UNVERIFIED));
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

    /// Whether one group is so large that the others cannot audit its batches. A lone worker is
    /// such a group.
    pub fn is_lopsided(self) -> bool {
        self.largest > CHECKED_PER_OUTSIDER * self.outsiders()
    }

    /// Whether there are workers for this many assignments of a task, but too few groups.
    pub fn lacks_groups(self, seats: usize) -> bool {
        self.groups < seats && seats <= self.workers
    }

    /// The number of groups that are saboteurs, in millionths, if they are this share of the
    /// bidders.
    fn saboteurs(self, assumed: Ppm) -> u64 {
        let at_work = self.verified_groups() + self.unverified;
        u64::from(assumed.0) * self.bidders.max(at_work) as u64
    }

    fn verified_groups(self) -> usize {
        self.groups - usize::from(self.unverified > 0)
    }

    /// The share of the workers that saboteurs can have. At worst, theirs are the largest groups.
    pub fn among_workers(self, assumed: Ppm) -> Ppm {
        let groups = self.saboteurs(assumed);
        let further = (self.workers - self.unverified - self.verified_groups()) as u64 * WHOLE;
        let workers = (groups * self.largest as u64).min(groups + further);
        // A single saboteur may have all unverified keys, beside the workers at its address.
        let unverified = if groups < WHOLE { 0 } else { self.unverified };
        let all = (self.workers + self.debtors) as u64;
        let share = (workers + (self.debtors + unverified) as u64 * WHOLE)
            .checked_div(all)
            .unwrap_or(0);
        Ppm(share.min(WHOLE) as u32).max(assumed)
    }

    /// The share of saboteurs among the auditors of a large group, if they are this share of the
    /// devices. At worst all friends of a saboteur are outside its group.
    pub fn among_outsiders(self, assumed: Ppm) -> Ppm {
        let friends = (u64::from(assumed.0) * self.workers as u64).saturating_sub(WHOLE);
        let share = friends.checked_div(self.outsiders() as u64).unwrap_or(0);
        Ppm(share.min(WHOLE) as u32).max(assumed)
    }

    /// Who could check a saboteur's result, if all groups were equally fast. That serves for
    /// forecasts. A draw goes by its [`Candidates`](super::cross_checks::candidates::Candidates).
    pub fn odds(self, assumed: Ppm) -> Odds {
        let groups = self.groups.saturating_sub(1);
        // An unverified worker may have all saboteurs among its checkers.
        let own = if self.unverified > 0 { 0 } else { WHOLE };
        let friends = self.saboteurs(assumed).saturating_sub(own);
        let share = friends.checked_div(groups as u64).unwrap_or(0);
        let saboteurs = Ppm(share.min(WHOLE) as u32).max(assumed);
        Odds { groups, saboteurs }
    }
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
    fn saboteurs_may_have_the_largest_groups() {
        for (room, others, share) in [(1, 19, 200_000), (4, 16, 320_000), (12, 8, 640_000)] {
            let census = room_and_others(room, others);
            assert_eq!(census.among_workers(Ppm(200_000)), Ppm(share));
            assert_eq!(census.odds(Ppm(200_000)).saboteurs, Ppm(200_000));
        }
    }

    #[test]
    fn every_invited_debtor_may_be_a_saboteur() {
        let census = Census {
            debtors: 10,
            ..Census::apart(20)
        };
        assert_eq!(census.among_workers(Ppm(200_000)), Ppm(466_666));
    }

    #[test]
    fn every_unverified_worker_is_a_bidder_and_may_be_a_saboteur() {
        let unverified = repeat_n(Some(Prefix::UNVERIFIED), 4);
        let census = Census::of(unverified.chain(repeat_n(None, 16)));
        assert_eq!((census.groups, census.largest), (17, 4));
        assert_eq!(census.among_workers(Ppm(200_000)), Ppm(400_000));
        assert_eq!(census.odds(Ppm(200_000)).saboteurs, Ppm(250_000));
    }

    #[test]
    fn few_outsiders_may_all_be_saboteurs() {
        for (room, others, share) in [(1, 19, 200_000), (12, 8, 375_000), (38, 2, 1_000_000)] {
            let census = room_and_others(room, others);
            assert_eq!(census.among_outsiders(Ppm(200_000)), Ppm(share));
        }
    }

    #[test]
    fn saboteurs_may_all_be_among_the_bidders_that_were_hired() {
        let census = Census {
            bidders: 100,
            ..Census::apart(50)
        };
        assert_eq!(census.among_workers(Ppm(200_000)), Ppm(400_000));
        assert_eq!(census.odds(Ppm(200_000)).saboteurs, Ppm(387_755));
    }
}
