//! The hash tree of a blob, which allows any range of it to be verified alone.
//!
//! BLAKE3 is a tree hash. `bao-tree` provides its shape, and the order in which a range is sent
//! together with the hashes that link it to the root. Our leaves are *groups* of 16 KiB, the
//! smallest unit that can be verified. Sixteen groups are a *part*, the unit in which fetches are
//! planned. Nothing here touches the disk.

mod builder;

use crate::buffers::{Buffer, Buffers};
use bao_tree::{
    BaoTree, BlockSize, ChunkNum, ChunkRanges, TreeNode,
    blake3::{
        self, Hash as Blake3, Hasher,
        hazmat::{HasherExt, Mode, merge_subtrees_non_root, merge_subtrees_root},
    },
    io::{outboard::PostOrderMemOutboard, sync::ReadAt},
    iter::BaoChunk,
};
pub use builder::Builder;
use pocketmesh_types::BlobId;
use std::{
    io::{self, Read},
    ops::Range,
};

/// The smallest unit that can be verified alone.
pub const GROUP_BYTES: u64 = 16 << 10;
pub const PART_GROUPS: u32 = 16;
/// The unit of planning, requesting and storing.
pub const PART_BYTES: u64 = GROUP_BYTES * PART_GROUPS as u64;
/// The two child hashes of a node.
pub const PAIR_BYTES: usize = 64;

/// The number of BLAKE3's chunks of 1 KiB per group, as a power of two.
const GROUP_CHUNKS_LOG: u8 = 4;
const GROUP_CHUNKS: u64 = 1 << GROUP_CHUNKS_LOG;

/// Received data does not belong to the blob.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mismatch {
    /// The first group that is wrong, or that depends on a wrong hash.
    pub group: u32,
}

/// Why groups could not be encoded.
#[derive(Debug, thiserror::Error)]
pub enum EncodeError {
    #[error("the data or the hashes do not match the blob from group {} on", .0.group)]
    Mismatch(Mismatch),
    /// Reading failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Receives verified data, which borrows from the input.
pub trait Sink<'a> {
    /// The pair of hashes at offset `at` of the outboard.
    fn pair(&mut self, at: u64, pair: &'a [u8; PAIR_BYTES]);
    /// Data of the blob at offset `at`. Calls follow each other without gaps.
    fn leaf(&mut self, at: u64, bytes: &'a [u8]);
}

impl Sink<'_> for () {
    fn pair(&mut self, _: u64, _: &[u8; PAIR_BYTES]) {}

    fn leaf(&mut self, _: u64, _: &[u8]) {}
}

/// The number of groups in a blob of `len` bytes. An empty blob has one, which is empty.
pub fn groups_of(len: u64) -> u32 {
    u32::try_from(len.div_ceil(GROUP_BYTES).max(1)).unwrap_or(u32::MAX)
}

/// The number of parts in a blob of `len` bytes.
pub fn parts_of(len: u64) -> u32 {
    groups_of(len).div_ceil(PART_GROUPS)
}

/// The groups of a part.
pub fn groups_of_part(len: u64, part: u32) -> Range<u32> {
    let start = part.saturating_mul(PART_GROUPS);
    start..start.saturating_add(PART_GROUPS).min(groups_of(len))
}

/// The length of the outboard, that is, of the hashes of all inner nodes.
pub fn outboard_bytes(len: u64) -> u64 {
    shape(len).outboard_size()
}

/// The length of a range of groups when encoded with its hashes.
pub fn encoded_bytes(len: u64, groups: &Range<u32>) -> usize {
    let size = |item: BaoChunk<_>| match item {
        BaoChunk::Parent { .. } => PAIR_BYTES,
        BaoChunk::Leaf { size, .. } => size,
    };
    let ranges = ranges_of(len, groups);
    shape(len)
        .ranges_pre_order_chunks_iter_ref(&ranges, GROUP_CHUNKS_LOG)
        .map(|item| size(item.without_ranges()))
        .sum()
}

/// Encodes a range of groups with the hashes that link it to the root, and verifies it.
///
/// Data is read directly into `encoded`, which must have the length [`encoded_bytes`]. After an
/// error its contents are undefined.
pub fn encode(
    id: BlobId,
    len: u64,
    groups: &Range<u32>,
    data: impl ReadAt,
    outboard: impl ReadAt,
    encoded: &mut [u8],
) -> Result<(), EncodeError> {
    encode_unverified(len, groups, data, outboard, encoded)?;
    check(id, len, groups, encoded, &mut ()).map_err(EncodeError::Mismatch)
}

/// Like [`encode`], for a blob of one part, whose tree is computed from its data. `None` if that is
/// not the blob's.
pub fn encode_small(
    id: BlobId,
    len: u64,
    groups: &Range<u32>,
    data: impl Read,
    buffers: &Buffers,
) -> io::Result<Option<Buffer>> {
    let mut bytes = Vec::with_capacity(usize::try_from(len).map_err(io::Error::other)?);
    data.take(len).read_to_end(&mut bytes)?;
    let outboard = PostOrderMemOutboard::create(&bytes, group_size());
    if outboard.root != hash_of(id) {
        return Ok(None);
    }
    let mut encoded = buffers.take(encoded_bytes(len, groups));
    encode_unverified(len, groups, &bytes[..], &outboard.data[..], &mut encoded)?;
    Ok(Some(encoded))
}

/// Like [`encode`], for data that is known to be right.
pub fn encode_unverified(
    len: u64,
    groups: &Range<u32>,
    data: impl ReadAt,
    outboard: impl ReadAt,
    mut encoded: &mut [u8],
) -> io::Result<()> {
    let tree = shape(len);
    let ranges = ranges_of(len, groups);
    let mut next = |size| {
        encoded
            .split_off_mut(..size)
            .expect("there is room for all")
    };
    for item in tree.ranges_pre_order_chunks_iter_ref(&ranges, GROUP_CHUNKS_LOG) {
        match item {
            BaoChunk::Parent { node, .. } => {
                outboard.read_exact_at(outboard_offset(&tree, node), next(PAIR_BYTES))?;
            }
            BaoChunk::Leaf {
                start_chunk, size, ..
            } => data.read_exact_at(start_chunk.to_bytes(), next(size))?,
        }
    }
    assert!(
        encoded.is_empty(),
        "the buffer has exactly the encoded length"
    );
    Ok(())
}

/// Verifies the output of [`encode`] of another peer. Passes verified data to `sink`, up to the
/// first wrong group. `encoded` must have the length [`encoded_bytes`].
pub fn check<'a>(
    id: BlobId,
    len: u64,
    groups: &Range<u32>,
    mut encoded: &'a [u8],
    sink: &mut impl Sink<'a>,
) -> Result<(), Mismatch> {
    let tree = shape(len);
    let ranges = ranges_of(len, groups);
    // Nodes come in pre-order. Each parent pushes the hashes that its children must have, and the
    // next node pops one.
    let mut expected = vec![hash_of(id)];
    for item in tree.ranges_pre_order_chunks_iter_ref(&ranges, GROUP_CHUNKS_LOG) {
        let wanted = expected
            .pop()
            .expect("every node has a parent or is the root");
        match item {
            BaoChunk::Parent {
                node,
                is_root,
                left,
                right,
                ..
            } => {
                let (pair, rest) = encoded
                    .split_first_chunk::<PAIR_BYTES>()
                    .ok_or(truncated(groups))?;
                encoded = rest;
                let (one, other) = children(pair);
                if merge(&one, &other, is_root) != wanted {
                    return Err(Mismatch {
                        group: first_group(node).max(groups.start),
                    });
                }
                expected.extend(
                    right
                        .then_some(other)
                        .into_iter()
                        .chain(left.then_some(one)),
                );
                sink.pair(outboard_offset(&tree, node), pair);
            }
            BaoChunk::Leaf {
                start_chunk,
                size,
                is_root,
                ..
            } => {
                let (bytes, rest) = encoded.split_at_checked(size).ok_or(truncated(groups))?;
                encoded = rest;
                if hash_group(start_chunk, bytes, is_root) != wanted {
                    return Err(Mismatch {
                        group: group_at(start_chunk),
                    });
                }
                sink.leaf(start_chunk.to_bytes(), bytes);
            }
        }
    }
    Ok(())
}

/// Reads a part of full length, if it matches the tree. A part is a whole subtree, so this takes
/// one read and one wide hash where [`encode`] takes sixteen of each.
pub fn read_part(
    id: BlobId,
    len: u64,
    part: u32,
    data: impl ReadAt,
    outboard: impl ReadAt,
    buffers: &Buffers,
) -> Option<Buffer> {
    let groups = groups_of_part(len, part);
    let start = ChunkNum(u64::from(groups.start) * GROUP_CHUNKS);
    if start.to_bytes() + PART_BYTES > len {
        return None;
    }
    let tree = shape(len);
    let mut wanted = hash_of(id);
    for item in tree.ranges_pre_order_chunks_iter_ref(&ranges_of(len, &groups), GROUP_CHUNKS_LOG) {
        match item {
            // Above the part, only one child leads to it.
            BaoChunk::Parent {
                node,
                is_root,
                left,
                right,
                ..
            } if left != right => {
                let mut pair = [0; PAIR_BYTES];
                outboard
                    .read_exact_at(outboard_offset(&tree, node), &mut pair)
                    .ok()?;
                let (one, other) = children(&pair);
                if merge(&one, &other, is_root) != wanted {
                    return None;
                }
                wanted = if left { one } else { other };
            }
            _ => break,
        }
    }
    let mut bytes = buffers.take(PART_BYTES as usize);
    data.read_exact_at(start.to_bytes(), &mut bytes).ok()?;
    (hash_group(start, &bytes, len == PART_BYTES) == wanted).then_some(bytes)
}

/// The data of an encoded range, without its hashes.
pub fn data_of(len: u64, groups: &Range<u32>, encoded: &[u8]) -> Vec<u8> {
    let mut data = Vec::with_capacity(encoded.len());
    let mut at = 0;
    for item in
        shape(len).ranges_pre_order_chunks_iter_ref(&ranges_of(len, groups), GROUP_CHUNKS_LOG)
    {
        match item {
            BaoChunk::Parent { .. } => at += PAIR_BYTES,
            BaoChunk::Leaf { size, .. } => {
                data.extend_from_slice(&encoded[at..at + size]);
                at += size;
            }
        }
    }
    data
}

/// The group size in the terms of `bao-tree`.
pub fn group_size() -> BlockSize {
    BlockSize::from_chunk_log(GROUP_CHUNKS_LOG)
}

fn shape(len: u64) -> BaoTree {
    BaoTree::new(len, group_size())
}

/// A range that reaches the end of the blob must be open-ended: that is how `bao-tree` normalises
/// it.
fn ranges_of(len: u64, groups: &Range<u32>) -> ChunkRanges {
    let chunk = |group: u32| ChunkNum(u64::from(group) * GROUP_CHUNKS);
    if groups.end >= groups_of(len) {
        ChunkRanges::from(chunk(groups.start)..)
    } else {
        ChunkRanges::from(chunk(groups.start)..chunk(groups.end))
    }
}

fn hash_of(id: BlobId) -> Blake3 {
    Blake3::from_bytes(*id.as_bytes())
}

fn hash_group(start: ChunkNum, bytes: &[u8], is_root: bool) -> Blake3 {
    if is_root {
        return blake3::hash(bytes);
    }
    let mut hasher = Hasher::new();
    hasher.set_input_offset(start.to_bytes()).update(bytes);
    Blake3::from_bytes(hasher.finalize_non_root())
}

fn merge(left: &Blake3, right: &Blake3, is_root: bool) -> Blake3 {
    if is_root {
        merge_subtrees_root(left.as_bytes(), right.as_bytes(), Mode::Hash)
    } else {
        Blake3::from_bytes(merge_subtrees_non_root(
            left.as_bytes(),
            right.as_bytes(),
            Mode::Hash,
        ))
    }
}

fn children(pair: &[u8; PAIR_BYTES]) -> (Blake3, Blake3) {
    let half = |at: usize| std::array::from_fn(|byte| pair[at + byte]);
    (Blake3::from_bytes(half(0)), Blake3::from_bytes(half(32)))
}

/// The offset of a node's hashes in the outboard.
fn outboard_offset(tree: &BaoTree, node: TreeNode) -> u64 {
    let offset = tree
        .post_order_offset(node)
        .expect("a node above groups is in the outboard");
    offset.value() * PAIR_BYTES as u64
}

fn first_group(node: TreeNode) -> u32 {
    group_at(node.chunk_range().start)
}

fn group_at(chunk: ChunkNum) -> u32 {
    u32::try_from(chunk.0 / GROUP_CHUNKS).unwrap_or(u32::MAX)
}

fn truncated(groups: &Range<u32>) -> Mismatch {
    Mismatch {
        group: groups.start,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bao_tree::io::{outboard::PostOrderOutboard, sync::encode_ranges_validated};

    /// Collects the data and the outboard of a blob.
    #[derive(Default)]
    struct Copy {
        bytes: Vec<u8>,
        outboard: Vec<u8>,
    }

    fn put(into: &mut Vec<u8>, at: u64, bytes: &[u8]) {
        let at = at as usize;
        let end = at + bytes.len();
        into.resize(into.len().max(end), 0);
        into[at..end].copy_from_slice(bytes);
    }

    impl Sink<'_> for Copy {
        fn pair(&mut self, at: u64, pair: &[u8; PAIR_BYTES]) {
            put(&mut self.outboard, at, pair);
        }

        fn leaf(&mut self, at: u64, bytes: &[u8]) {
            put(&mut self.bytes, at, bytes);
        }
    }

    fn encoded(
        id: BlobId,
        groups: &Range<u32>,
        (bytes, outboard): (&[u8], &[u8]),
    ) -> Result<Vec<u8>, EncodeError> {
        let len = bytes.len() as u64;
        let mut encoded = vec![0xee; encoded_bytes(len, groups)];
        encode(id, len, groups, bytes, outboard, &mut encoded).map(|()| encoded)
    }

    fn blob(len: usize) -> Vec<u8> {
        (0..len).map(|at| (at / 3 % 251) as u8).collect()
    }

    fn built(bytes: &[u8], step: usize) -> (BlobId, Vec<u8>) {
        let mut builder = Builder::new();
        let mut outboard = Vec::new();
        for piece in bytes.chunks(step.max(1)) {
            builder.update(piece);
            outboard.append(&mut builder.take_pairs());
        }
        let id = builder.finish();
        outboard.append(&mut builder.take_pairs());
        (id, outboard)
    }

    /// Lengths around each point where the tree changes its shape.
    fn lengths() -> impl Iterator<Item = usize> {
        let groups = [1, 2, 3, 5, 8, 16, 17, 33, 50].map(|count| count * GROUP_BYTES as usize);
        let points = [0, 1, 1024].into_iter().chain(groups);
        points.flat_map(|len| [len.saturating_sub(1), len, len + 1])
    }

    #[test]
    fn a_tree_built_in_any_steps_matches_the_blobs_hash_and_bao_tree() {
        for len in lengths() {
            let bytes = blob(len);
            let theirs = bao_tree::io::outboard::PostOrderMemOutboard::create(
                &bytes,
                BlockSize::from_chunk_log(4),
            );
            for step in [1000, GROUP_BYTES as usize, 100_000] {
                let (id, outboard) = built(&bytes, step);
                assert_eq!(id, BlobId::of(&bytes), "{len} bytes in steps of {step}");
                assert_eq!(outboard, theirs.data, "{len} bytes in steps of {step}");
            }
            assert_eq!(outboard_bytes(len as u64), theirs.data.len() as u64);
        }
    }

    #[test]
    fn encoded_parts_match_bao_tree_and_can_be_reassembled() {
        for len in lengths() {
            let bytes = blob(len);
            let (id, outboard) = built(&bytes, 1 << 16);
            let len = len as u64;
            let mut copy = Copy::default();
            for part in (0..parts_of(len)).rev() {
                let groups = groups_of_part(len, part);
                let encoded = encoded(id, &groups, (&bytes, &outboard)).unwrap();
                let tree = PostOrderOutboard {
                    root: hash_of(id),
                    tree: shape(len),
                    data: &outboard[..],
                };
                let mut theirs = Vec::new();
                encode_ranges_validated(&bytes[..], &tree, &ranges_of(len, &groups), &mut theirs)
                    .unwrap();
                assert_eq!(encoded, theirs, "part {part} of {len} bytes");
                check(id, len, &groups, &encoded, &mut copy).unwrap();
            }
            assert_eq!(copy.bytes, bytes);
            assert_eq!(copy.outboard, outboard);
        }
    }

    #[test]
    fn a_wrong_byte_is_detected_in_its_group_and_nothing_after_it_is_passed_on() {
        let bytes = blob(20 * GROUP_BYTES as usize + 5);
        let (id, outboard) = built(&bytes, 1 << 16);
        let len = bytes.len() as u64;
        for groups in [0..21, 3..7, 20..21, 16..21] {
            let good = encoded(id, &groups, (&bytes, &outboard)).unwrap();
            for at in (0..good.len()).step_by(997).chain([good.len() - 1]) {
                let mut bad = good.clone();
                let mut copy = Copy::default();
                bad[at] ^= 1;
                let Err(mismatch) = check(id, len, &groups, &bad, &mut copy) else {
                    panic!("the wrong byte {at} of {groups:?} was not detected")
                };
                assert!(groups.contains(&mismatch.group));
                let end = (u64::from(mismatch.group) * GROUP_BYTES) as usize;
                let start = u64::from(groups.start) * GROUP_BYTES;
                assert!(copy.bytes.len() <= end);
                assert_eq!(
                    copy.bytes.get(start as usize..).unwrap_or(&[]),
                    &bytes[start as usize..copy.bytes.len().max(start as usize)]
                );
            }
            let short = &good[..good.len() - 1];
            check(id, len, &groups, short, &mut Copy::default()).unwrap_err();
        }
    }

    #[test]
    fn damaged_data_is_not_encoded() {
        let mut bytes = blob(300_000);
        let (id, outboard) = built(&bytes, 1 << 16);
        bytes[100_000] ^= 1;
        let mismatch = encoded(id, &(5..8), (&bytes, &outboard)).unwrap_err();
        assert!(
            matches!(mismatch, EncodeError::Mismatch(Mismatch { group: 6 })),
            "{mismatch}"
        );
        encoded(id, &(7..9), (&bytes, &outboard)).unwrap();
        let mismatch = encoded(id, &(7..9), (&bytes, &outboard[..64])).unwrap_err();
        assert!(matches!(mismatch, EncodeError::Io(_)), "{mismatch}");
    }
}
