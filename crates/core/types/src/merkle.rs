//! Merkle roots over growing lists. Vouchers commit to their receipts this way, and receipts to
//! their results.
//!
//! The tree is that of RFC 6962 with BLAKE3 as its hash. Leaves and inner nodes are hashed under
//! different contexts, and the left subtree has the largest power of two of leaves that is below
//! the length. Only the peaks are stored: at most 64 hashes, whatever the length.

use crate::{Hash, TaskIndex};
use alloc::vec::Vec;

const LEAF: &str = "pocketmesh merkle leaf 1";
const NODE: &str = "pocketmesh merkle node 1";

/// An append-only list, stored as the roots of its perfect subtrees.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frontier {
    len: u64,
    /// One root for each bit that is set in `len`, the largest subtree first.
    peaks: Vec<Hash>,
}

impl Frontier {
    /// The number of leaves.
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Restores a list from its length and [`peaks`](Self::peaks). `None` if they do not match.
    pub fn from_peaks(len: u64, peaks: Vec<Hash>) -> Option<Self> {
        (peaks.len() == len.count_ones() as usize).then_some(Self { len, peaks })
    }

    /// The roots of the perfect subtrees, the largest first. Together with [`len`](Self::len) they
    /// are all that further appends need.
    pub fn peaks(&self) -> &[Hash] {
        &self.peaks
    }

    /// Appends a leaf.
    pub fn push(&mut self, leaf: Hash) {
        let mut tree = Hash::of_parts(LEAF, &[&leaf.0]);
        for _ in 0..self.len.trailing_ones() {
            let left = self.peaks.pop().expect("a peak for each bit of the length");
            tree = node(left, tree);
        }
        self.peaks.push(tree);
        self.len += 1;
    }

    /// The root of the whole tree. For an empty list it is all zeros, which no other list has.
    pub fn root(&self) -> Hash {
        let mut peaks = self.peaks.iter().rev().copied();
        let smallest = peaks.next().unwrap_or_default();
        peaks.fold(smallest, |right, left| node(left, right))
    }
}

fn node(left: Hash, right: Hash) -> Hash {
    Hash::of_parts(NODE, &[&left.0, &right.0])
}

impl FromIterator<Hash> for Frontier {
    fn from_iter<I: IntoIterator<Item = Hash>>(leaves: I) -> Self {
        let mut frontier = Self::default();
        leaves.into_iter().for_each(|leaf| frontier.push(leaf));
        frontier
    }
}

/// The root over a receipt's results, in task order. Each leaf holds the number of a task and the
/// digest of its outcome.
pub fn results_root(rows: impl IntoIterator<Item = (TaskIndex, Hash)>) -> Hash {
    let leaf = |(task, digest): (TaskIndex, Hash)| {
        Hash::of_parts("pocketmesh result row 1", &[&task.to_le_bytes(), &digest.0])
    };
    rows.into_iter().map(leaf).collect::<Frontier>().root()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 6962 §2.1, implemented literally.
    fn root_of(leaves: &[Hash]) -> Hash {
        match leaves {
            [] => Hash::default(),
            [leaf] => Hash::of_parts(LEAF, &[&leaf.0]),
            _ => {
                let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
                node(root_of(left), root_of(right))
            }
        }
    }

    #[test]
    fn the_peaks_yield_the_root_of_the_whole_tree() {
        let leaves: Vec<Hash> = (0..70_u8).map(|number| Hash::of(&[number])).collect();
        let mut frontier = Frontier::default();
        for (count, leaf) in leaves.iter().enumerate() {
            assert_eq!(frontier.root(), root_of(&leaves[..count]), "{count} leaves");
            assert_eq!(frontier.len(), count as u64);
            frontier.push(*leaf);
        }
    }

    #[test]
    fn the_root_depends_on_order_and_task_numbers() {
        let (a, b) = (Hash::of(b"a"), Hash::of(b"b"));
        assert_ne!(
            results_root([(1, a), (2, b)]),
            results_root([(1, b), (2, a)])
        );
        assert_ne!(results_root([(1, a)]), results_root([(2, a)]));
        assert_ne!(
            [a, b].into_iter().collect::<Frontier>().root(),
            [b, a].into_iter().collect::<Frontier>().root()
        );
    }
}
