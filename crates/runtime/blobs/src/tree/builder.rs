//! Builds the tree of a blob while its bytes are written.

use super::{GROUP_BYTES, merge};
use bao_tree::blake3::{Hash as Blake3, Hasher, hazmat::HasherExt};
use pocketmesh_types::{BlobId, Hash};

/// Hashes a blob incrementally. Yields the pairs of hashes in the order of the outboard, so that
/// they can be appended to a file.
#[derive(Debug)]
pub struct Builder {
    /// The hasher of the current group.
    hasher: Hasher,
    in_group: u64,
    /// The number of full groups that are followed by further bytes.
    closed: u64,
    /// Roots of the complete subtrees so far, the largest first.
    subtrees: Vec<Blake3>,
    pairs: Vec<u8>,
}

impl Builder {
    pub fn new() -> Self {
        Self {
            hasher: Hasher::new(),
            in_group: 0,
            closed: 0,
            subtrees: Vec::new(),
            pairs: Vec::new(),
        }
    }

    pub fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            if self.in_group == GROUP_BYTES {
                self.close_group();
            }
            let room = usize::try_from(GROUP_BYTES - self.in_group).unwrap_or(usize::MAX);
            let (now, later) = bytes.split_at(room.min(bytes.len()));
            self.hasher.update(now);
            self.in_group += now.len() as u64;
            bytes = later;
        }
    }

    /// Returns the pairs completed since the last call.
    pub fn take_pairs(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.pairs)
    }

    /// The length of the pairs that have not been taken.
    pub fn pairs_bytes(&self) -> usize {
        self.pairs.len()
    }

    /// The hash of the blob. Afterwards only the last pairs may be taken.
    pub fn finish(&mut self) -> BlobId {
        let Some(mut left) = self.subtrees.pop() else {
            return blob_id(self.hasher.finalize());
        };
        // Join the last group with the complete subtrees, the smallest first. The last pair is the
        // root.
        let mut right = Blake3::from_bytes(self.hasher.finalize_non_root());
        loop {
            let is_root = self.subtrees.is_empty();
            right = self.join(left, right, is_root);
            match self.subtrees.pop() {
                Some(next) => left = next,
                None => return blob_id(right),
            }
        }
    }

    /// Completes a full group that is followed by more bytes. Neither it nor a subtree that it
    /// completes can be the root.
    fn close_group(&mut self) {
        let mut subtree = Blake3::from_bytes(self.hasher.finalize_non_root());
        self.closed += 1;
        // Subtrees merge like the carries of a binary counter: two equally large ones become one.
        for _ in 0..self.closed.trailing_zeros() {
            let left = self
                .subtrees
                .pop()
                .expect("the number of subtrees is the number of ones in the count");
            subtree = self.join(left, subtree, false);
        }
        self.subtrees.push(subtree);
        self.hasher = Hasher::new();
        self.hasher.set_input_offset(self.closed * GROUP_BYTES);
        self.in_group = 0;
    }

    fn join(&mut self, left: Blake3, right: Blake3, is_root: bool) -> Blake3 {
        self.pairs.extend_from_slice(left.as_bytes());
        self.pairs.extend_from_slice(right.as_bytes());
        merge(&left, &right, is_root)
    }
}

fn blob_id(root: Blake3) -> BlobId {
    BlobId(Hash(*root.as_bytes()))
}
