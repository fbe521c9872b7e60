//! Blocks: shards and commits, of which each *group* can be verified alone.
//!
//! The *list* of a block is the hashes of its groups, and its name is the hash of that list.

use pocketmesh_types::Hash;
use std::ops::Range;

/// The smallest piece of a block that can be read and verified.
pub const GROUP_BYTES: u64 = 16 << 10;
pub const HASH_BYTES: u64 = 32;
/// What a file system gives to the smallest file.
const PAGE_BYTES: u64 = 4096;

/// The hashes of a block's groups, concatenated.
pub fn list(bytes: &[u8]) -> Vec<u8> {
    bytes
        .chunks(GROUP_BYTES as usize)
        .flat_map(|group| Hash::of(group).0)
        .collect()
}

/// The name of a block.
pub fn hash(bytes: &[u8]) -> Hash {
    Hash::of(&list(bytes))
}

/// The length of a block's file: its bytes, and then its list.
pub fn file_len(len: u64) -> u64 {
    len + len.div_ceil(GROUP_BYTES) * HASH_BYTES
}

/// The reverse of [`file_len`].
pub fn len_in(file_len: u64) -> u64 {
    file_len.saturating_sub(file_len.div_ceil(GROUP_BYTES + HASH_BYTES) * HASH_BYTES)
}

/// Whether these are all bytes of the file of the block `name`.
pub fn is_block_file(name: Hash, file: &[u8]) -> bool {
    let (bytes, stored_list) = file.split_at(len_in(file.len() as u64) as usize);
    Hash::of(stored_list) == name && list(bytes) == stored_list
}

/// The space that a block counts for.
pub fn cost(len: u64) -> u64 {
    file_len(len).max(1).next_multiple_of(PAGE_BYTES)
}

/// The groups that contain these bytes.
pub fn groups_of(bytes: &Range<u64>) -> Range<u32> {
    (bytes.start / GROUP_BYTES) as u32..bytes.end.div_ceil(GROUP_BYTES) as u32
}

/// The bytes of these groups in a block of `len`.
pub fn bytes_of(groups: &Range<u32>, len: u64) -> Range<u64> {
    let offset = |group| (u64::from(group) * GROUP_BYTES).min(len);
    offset(groups.start.min(groups.end))..offset(groups.end)
}

/// Takes the groups out of a keeper's answer, if they belong to the block and it has about `len`
/// bytes. The last group proves the exact length.
pub fn verified(hash: Hash, len: u64, groups: &Range<u32>, mut answer: Vec<u8>) -> Option<Vec<u8>> {
    let range = bytes_of(groups, len);
    let (data, all) = answer.split_at_checked((range.end - range.start) as usize)?;
    let is_right = all.len() as u64 == len.div_ceil(GROUP_BYTES) * HASH_BYTES
        && Hash::of(all) == hash
        && all
            .get(groups.start as usize * HASH_BYTES as usize..)?
            .starts_with(&list(data));
    answer.truncate(data.len());
    is_right.then_some(answer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_other_byte_length_or_place_is_refused() {
        let bytes: Vec<u8> = (0..40_000_u32).map(|at| (at % 251) as u8).collect();
        let hash = hash(&bytes);
        let answer = [&bytes[16_384..], &list(&bytes)].concat();
        assert_eq!(
            verified(hash, 40_000, &(1..3), answer.clone()).unwrap(),
            bytes[16_384..]
        );
        for at in (0..answer.len()).step_by(31) {
            let mut wrong = answer.clone();
            wrong[at] ^= 1;
            assert_eq!(verified(hash, 40_000, &(1..3), wrong), None);
        }
        let first = [&bytes[..16_384], &list(&bytes)].concat();
        assert_eq!(verified(hash, 40_000, &(1..2), first.clone()), None);
        for len in [0, 16_384, u64::MAX] {
            assert_eq!(verified(hash, len, &(0..1), first.clone()), None);
        }
    }
}
