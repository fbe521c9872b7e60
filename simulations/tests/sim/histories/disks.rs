//! Reads and damages the keepers' disks by specs/protocol/storage.md §1, without the code under
//! test.
//!
//! Each version is a pack of its own, with a length of its own. So a shard's length tells its version.

use pocketmesh_types::Hash;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

pub const GROUP_BYTES: usize = 16 << 10;
/// Each shard has two groups, so that two damaged copies can complete each other.
const GROUPS: usize = 2;
const HASH_BYTES: usize = 32;
const RUN_STEP: usize = 64;

pub fn shard_len(version: usize) -> usize {
    GROUP_BYTES + RUN_STEP * (version + 1)
}

/// A block on a keeper's disk.
pub struct Block {
    pub keeper: usize,
    /// `None` for a commit.
    pub version: Option<usize>,
    path: PathBuf,
    is_intact: [bool; GROUPS],
}

impl Block {
    pub fn is_whole(&self) -> bool {
        self.is_intact == [true; GROUPS]
    }

    /// Flips a bit in a group that is intact.
    pub fn damage(&self, group: usize) {
        let mut bytes = fs::read(&self.path).unwrap();
        bytes[group * GROUP_BYTES] ^= u8::from(self.is_intact[group]);
        fs::write(&self.path, bytes).unwrap();
    }
}

fn entries(folder: &Path) -> impl Iterator<Item = fs::DirEntry> + use<> {
    let mut entries = Vec::from_iter(fs::read_dir(folder).into_iter().flatten().flatten());
    entries.sort_by_cached_key(fs::DirEntry::file_name);
    entries.into_iter()
}

/// A temporary folder, if possible in memory, where a sync costs nothing.
pub fn scratch() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

pub fn block_files(folder: &Path) -> impl Iterator<Item = fs::DirEntry> {
    let files = entries(&folder.join("kept")).flat_map(|locker| entries(&locker.path()));
    files.filter(|file| file.file_name().len() >= 2 * HASH_BYTES)
}

pub fn blocks(keeper: usize, folder: &Path) -> Vec<Block> {
    block_files(folder)
        .filter_map(|file| inspect(keeper, file.path()))
        .collect()
}

fn inspect(keeper: usize, path: PathBuf) -> Option<Block> {
    let bytes = fs::read(&path).ok()?;
    let groups = bytes.len().div_ceil(GROUP_BYTES + HASH_BYTES);
    let (data, list) = bytes.split_at(bytes.len() - groups * HASH_BYTES);
    let mut is_intact = [true; GROUPS];
    for (at, group) in data.chunks(GROUP_BYTES).enumerate() {
        is_intact[at] = list[at * HASH_BYTES..].starts_with(&Hash::of(group).0);
    }
    let version = (groups == GROUPS).then(|| (data.len() - shard_len(0)) / RUN_STEP);
    Some(Block {
        keeper,
        version,
        path,
        is_intact,
    })
}

/// Whether each group is intact in `needed` different shards.
pub fn suffice<'a>(shards: impl Iterator<Item = &'a Block> + Clone, needed: usize) -> bool {
    (0..GROUPS).all(|group| {
        let intact = shards.clone().filter(|shard| shard.is_intact[group]);
        BTreeSet::from_iter(intact.map(|shard| shard.path.file_stem())).len() >= needed
    })
}

pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in entries(from) {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
