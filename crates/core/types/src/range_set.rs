//! A set of task indices that is read and written as ranges.
//!
//! The tasks of an audited job are shuffled, so a set in use has tens of thousands of short ranges.
//! A compressed bitmap holds them in about a bit for each task, and is quicker to search.

use alloc::vec::Vec;
use core::{iter, ops::Range};
use roaring::RoaringBitmap;

/// A set of `u32` below `u32::MAX`. Ranges are half-open.
///
/// Unlike a list of ranges, it grows with the span of its values: bound those of a stranger first.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RangeSet {
    values: RoaringBitmap,
    /// The bitmap would add up its parts for each call.
    len: u32,
}

impl RangeSet {
    /// The inverse of [`ranges`](Self::ranges). A range that overlaps an earlier one is left out.
    pub fn from_ranges(ranges: &[(u32, u32)]) -> Self {
        let mut set = Self::default();
        for &(start, end) in ranges {
            set.insert_range(start..end);
        }
        set
    }

    /// The number of values in the set.
    pub fn len(&self) -> u32 {
        self.len
    }

    /// Whether the set is empty.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether `value` is in the set.
    pub fn contains(&self, value: u32) -> bool {
        self.values.contains(value)
    }

    /// Adds `value`. Returns whether it was new.
    pub fn insert(&mut self, value: u32) -> bool {
        let is_new = self.values.insert(value);
        self.len += u32::from(is_new);
        is_new
    }

    /// Adds a range if it is disjoint from the set. Returns whether it was added; an empty range
    /// counts as added.
    pub fn insert_range(&mut self, range: Range<u32>) -> bool {
        if range.len() == 1 {
            return self.insert(range.start);
        }
        let is_free = self.is_disjoint(range.clone());
        if is_free {
            self.len += self.values.insert_range(range) as u32;
        }
        is_free
    }

    /// Whether the set contains no value of a range.
    pub fn is_disjoint(&self, range: Range<u32>) -> bool {
        match range.len() {
            0 => true,
            1 => !self.contains(range.start),
            _ => self.values.range(range).next().is_none(),
        }
    }

    /// Removes `value`. Returns whether it was in the set.
    pub fn remove(&mut self, value: u32) -> bool {
        let was_there = self.values.remove(value);
        self.len -= u32::from(was_there);
        was_there
    }

    /// All values in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.values.iter()
    }

    /// The values at these positions of the ascending order. Those past the end are skipped.
    pub fn at(&self, positions: impl IntoIterator<Item = u32>) -> Vec<u32> {
        let value_at = |position| self.values.select(position);
        positions.into_iter().filter_map(value_at).collect()
    }

    /// The longest possible ranges in ascending order, as (start, end).
    pub fn ranges(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        let mut values = self.values.iter();
        iter::from_fn(move || values.next_range()).map(|range| (*range.start(), range.end() + 1))
    }

    /// One more than the largest value. Zero if the set is empty.
    pub fn end(&self) -> u32 {
        self.values.max().map_or(0, |last| last + 1)
    }

    /// The smallest value that is at least `from` and not in the set.
    pub fn first_gap(&self, from: u32) -> u32 {
        if !self.contains(from) {
            return from;
        }
        let range = self.values.range(from..).next_range();
        range.map_or(from, |range| range.end() + 1)
    }
}

impl FromIterator<u32> for RangeSet {
    fn from_iter<I: IntoIterator<Item = u32>>(values: I) -> Self {
        let mut set = Self::default();
        for value in values {
            set.insert(value);
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    /// The bitmap has a part for each 65,536 values, whose form depends on what it holds.
    const PART: u32 = 1 << 16;

    #[test]
    fn agrees_with_a_btree_set_whether_sparse_or_dense() {
        for (span, len_max, steps) in [(300, 9, 2_000), (40_000, 3, 60_000), (3 * PART, 999, 900)] {
            let first = PART.saturating_sub(span / 2);
            let mut set = RangeSet::default();
            let mut plain = BTreeSet::new();
            let mut state: u32 = 7;
            let mut below = |bound: u32| {
                state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (state >> 8) % bound
            };
            for step in 0..=steps {
                let start = first + below(span);
                let range = start..start + below(len_max);
                let is_free = plain.range(range.clone()).next().is_none();
                assert_eq!(set.is_disjoint(range.clone()), is_free);
                assert_eq!(set.contains(start), plain.contains(&start));
                let gap = (start..).find(|value| !plain.contains(value));
                assert_eq!(Some(set.first_gap(start)), gap);
                match below(3) {
                    0 => assert_eq!(set.remove(start), plain.remove(&start)),
                    1 => assert_eq!(set.insert(start), plain.insert(start)),
                    _ => {
                        assert_eq!(set.insert_range(range.clone()), is_free);
                        plain.extend(range.filter(|_| is_free));
                    }
                }
                assert_eq!(set.len() as usize, plain.len());
                if span < 1_000 || step % (steps / 20) == 0 {
                    assert_same(&set, &plain, step % 7);
                }
            }
        }
    }

    fn assert_same(set: &RangeSet, plain: &BTreeSet<u32>, first: u32) {
        assert_eq!(set.end(), plain.last().map_or(0, |last| last + 1));
        assert!(set.iter().eq(plain.iter().copied()));
        let sevenths = set.at((first..set.len() + 9).step_by(7));
        let expected = plain.iter().skip(first as usize).step_by(7);
        assert!(sevenths.iter().eq(expected));
        let ranges: Vec<_> = set.ranges().collect();
        assert!(ranges.is_sorted_by(|one, next| one.1 < next.0));
        assert_eq!(RangeSet::from_ranges(&ranges), *set);
    }

    #[test]
    fn neighbours_are_one_range() {
        let set: RangeSet = (5..2 * PART + 9).rev().collect();
        assert_eq!(set.ranges().collect::<Vec<_>>(), [(5, 2 * PART + 9)]);
        assert_eq!(set.first_gap(PART - 1), 2 * PART + 9);
    }
}
