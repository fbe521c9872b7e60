//! The order in which the tasks of an audited job are handed out.
//! specs/protocol/verification.md §5.
//!
//! If tasks were handed out by their numbers, a worker could tell an audit by its number, which
//! would come late. So they are shuffled, block by block: tasks that are handed out together have
//! distant numbers, and any number below the block's end may come at any time.
//!
//! Workers go through a block from its start, and the requester from its end. So the requester runs
//! the same tasks at the same times as it would alone, until the two meet.

use alloc::vec::Vec;
use pocketmesh_types::{RangeSet, TaskIndex};

/// The number of tasks that are shuffled together: more than the audit batches of most jobs hold,
/// in a quarter of a MiB.
const BLOCK: u32 = 1 << 16;

/// A shuffled order of a job's tasks, of which one block is kept at a time.
#[derive(Debug, Default)]
pub struct Order {
    /// The number of the block that is kept, from 1. Zero before the first.
    number: u32,
    shuffled: Vec<TaskIndex>,
    /// How many places the requester has passed, from the block's end.
    passed: u32,
}

impl Order {
    /// The task at a position. The caller asks for positions in order, block by block. `below(m)`
    /// is a random number below m.
    pub fn at(
        &mut self,
        position: u32,
        tasks: u32,
        mut below: impl FnMut(usize) -> usize,
    ) -> TaskIndex {
        let number = position / BLOCK + 1;
        if self.number != number {
            let first = position - position % BLOCK;
            self.number = number;
            self.passed = 0;
            self.shuffled = (first..tasks.min(first.saturating_add(BLOCK))).collect();
            // The shuffle of R. A. Fisher and F. Yates.
            for last in (1..self.shuffled.len()).rev() {
                self.shuffled.swap(last, below(last + 1));
            }
        }
        self.shuffled[(position % BLOCK) as usize]
    }

    /// The block in the requester's order.
    pub fn backwards(&self) -> impl Iterator<Item = TaskIndex> + '_ {
        self.shuffled.iter().rev().copied()
    }

    /// How many places of that order the requester has passed.
    pub fn passed(&self) -> u32 {
        self.passed
    }

    /// Passes places until one has a task that `is_wanted`.
    pub fn take_backwards(&mut self, is_wanted: impl Fn(TaskIndex) -> bool) -> Option<TaskIndex> {
        let rest = self.shuffled.len() - self.passed as usize;
        let place = self.shuffled[..rest]
            .iter()
            .rposition(|&task| is_wanted(task));
        self.passed += (rest - place.unwrap_or(0)) as u32;
        Some(self.shuffled[place?])
    }

    /// The position after this one, or that of the next block if all of this one is final.
    pub fn next(position: u32, tasks: u32, finals: &RangeSet) -> u32 {
        let first = position - position % BLOCK;
        let end = tasks.min(first.saturating_add(BLOCK));
        if finals.contains(first) && finals.first_gap(first) >= end {
            end
        } else {
            position + 1
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    #[test]
    fn every_task_has_one_place_and_neighbours_are_far_apart() {
        let tasks = 3 * BLOCK / 2;
        let mut order = Order::default();
        let mut state = 1_u64;
        let mut roll = |bound: usize| {
            state = state
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            (state >> 33) as usize % bound
        };
        let places: Vec<TaskIndex> = (0..tasks)
            .map(|position| order.at(position, tasks, &mut roll))
            .collect();
        assert_eq!(
            places.iter().copied().collect::<BTreeSet<_>>().len(),
            tasks as usize
        );
        assert!(places[..BLOCK as usize].iter().all(|&task| task < BLOCK));
        let near = places
            .windows(2)
            .filter(|pair| pair[0].abs_diff(pair[1]) < 100)
            .count();
        assert!(near < tasks as usize / 100, "{near}");
    }

    #[test]
    fn what_is_final_is_skipped_block_by_block() {
        let mut finals = RangeSet::default();
        assert!(finals.insert_range(0..BLOCK));
        assert_eq!(Order::next(5, 2 * BLOCK, &finals), BLOCK);
        assert_eq!(Order::next(BLOCK, 2 * BLOCK, &finals), BLOCK + 1);
    }
}
