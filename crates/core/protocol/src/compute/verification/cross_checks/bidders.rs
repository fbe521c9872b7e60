//! How many groups a job's workers were chosen from. specs/protocol/cross-checks.md §2.
//!
//! The owner assumes that saboteurs are some share of all groups that bid. They can always ask
//! little, answer at once and never leave. So whenever an honest group is too dear, too late or
//! gone, their share of the hired groups grows, and the checks have to be planned for that.

use crate::compute::market::auction::Group;
use alloc::collections::{BTreeMap, BTreeSet};

/// A group that neither works nor bids is forgotten after this many auctions. *Guess*.
const AUCTIONS_REMEMBERED: u32 = 4;
/// Several times the bids of these auctions and the leases of a job. Only a flood reaches it.
const GROUPS_MAX: usize = 8_192;

/// How far a group has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Bid,
    /// It had the best chance in a lot.
    Favoured,
    Hired,
}

/// The groups that bid or work for a job.
#[derive(Debug, Default)]
pub struct Bidders {
    /// The stage of each group, and the last auction in which it has bid or worked.
    present: BTreeMap<Group, (Stage, u32)>,
    /// How many groups have reached each stage, including forgotten ones.
    reached: [usize; 3],
    auctions: u32,
}

impl Bidders {
    /// A group has reached a stage, perhaps again.
    pub fn add(&mut self, group: Group, stage: Stage) {
        let before = self.present.get(&group).map(|&(stage, _)| stage);
        if before.is_none() && stage == Stage::Bid && self.present.len() >= GROUPS_MAX {
            return;
        }
        for next in [Stage::Bid, Stage::Favoured, Stage::Hired] {
            self.reached[next as usize] += usize::from(before < Some(next) && next <= stage);
        }
        let stage = before.map_or(stage, |before| before.max(stage));
        self.present.insert(group, (stage, self.auctions));
    }

    /// An auction has closed, while these groups were working.
    pub fn on_auction(&mut self, working: &BTreeSet<Group>) {
        for &group in working {
            self.add(group, Stage::Hired);
        }
        self.auctions += 1;
        self.present
            .retain(|_, (_, seen)| self.auctions - *seen <= AUCTIONS_REMEMBERED);
    }

    /// A group is known to cheat, and has no worker any more.
    pub fn remove(&mut self, group: &Group) {
        self.present.remove(group);
    }

    /// Whether a group is among those that are counted.
    pub fn contains(&self, group: &Group) -> bool {
        self.present.contains_key(group)
    }

    /// The number of groups of which the assumed share may be saboteurs with a lease.
    ///
    /// A lot removes saboteurs and others alike, so the groups that lost in it do not count. Those
    /// that had no such chance do.
    pub fn count(&self) -> usize {
        let [bid, favoured, hired] = self.reached;
        (hired * bid)
            .div_ceil(favoured.max(1))
            .min(self.present.len())
    }

    /// Forgets the groups: the job has ended.
    pub fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::ops::Range;
    use pocketmesh_types::Prefix;

    fn groups(names: Range<u8>) -> BTreeSet<Group> {
        let group = |name| Group::Behind(Prefix::V4([name; 3]));
        names.map(group).collect()
    }

    fn after_auction(bid: u8, favoured: u8, hired: u8) -> Bidders {
        let mut bidders = Bidders::default();
        for (count, stage) in [
            (bid, Stage::Bid),
            (favoured, Stage::Favoured),
            (hired, Stage::Hired),
        ] {
            for group in groups(0..count) {
                bidders.add(group, stage);
            }
        }
        bidders
    }

    #[test]
    fn groups_that_were_too_dear_count_and_those_that_lost_the_lot_do_not() {
        assert_eq!(after_auction(100, 100, 20).count(), 20);
        assert_eq!(after_auction(100, 80, 80).count(), 100);
        assert_eq!(after_auction(100, 50, 20).count(), 40);
    }

    #[test]
    fn groups_that_have_left_count_until_several_auctions_have_missed_them() {
        let mut bidders = after_auction(20, 20, 20);
        for _ in 0..AUCTIONS_REMEMBERED {
            bidders.on_auction(&groups(0..8));
        }
        assert_eq!(bidders.count(), 20);
        bidders.on_auction(&groups(0..8));
        assert_eq!(bidders.count(), 8);
    }

    #[test]
    fn each_refilled_seat_counts_because_saboteurs_keep_theirs() {
        let mut bidders = after_auction(100, 100, 20);
        for group in groups(20..50) {
            bidders.add(group, Stage::Hired);
        }
        assert_eq!(bidders.count(), 50);
    }
}
