//! Blocks on a disk: each is a file that has its hash as its name.

use crate::format::block::{self, GROUP_BYTES, HASH_BYTES};
use pocketmesh_io::{Folder, files::unless_absent};
use pocketmesh_types::{Hash, limits};
use std::{
    collections::HashMap,
    fs::{self, File},
    io::{self, Write},
    ops::Range,
    os::unix::fs::FileExt,
};

/// The blocks in a [`Folder`], beside its values. All calls block.
pub trait Blocks {
    /// The length of each block.
    fn blocks(&self) -> io::Result<HashMap<Hash, u64>>;

    /// Stores a block durably, and returns its name.
    fn put(&self, bytes: &[u8]) -> io::Result<Hash>;

    /// Reads and verifies a block. A damaged one is `None`, but stays: its other groups may be
    /// the last of their kind.
    fn get(&self, hash: Hash) -> io::Result<Option<Vec<u8>>>;

    /// Returns a block's length, and these groups followed by its list. It verifies nothing.
    fn read(&self, hash: Hash, groups: Range<u32>) -> io::Result<(u64, Vec<u8>)>;
}

impl Blocks for Folder {
    fn blocks(&self) -> io::Result<HashMap<Hash, u64>> {
        let measure = |hash| Ok((hash, block::len_in(fs::metadata(self.path(hash))?.len())));
        self.list()?.into_iter().map(measure).collect()
    }

    fn put(&self, bytes: &[u8]) -> io::Result<Hash> {
        let list = block::list(bytes);
        let hash = Hash::of(&list);
        let mut file = self.begin()?;
        file.write_all(bytes)?;
        self.finish(file, &list, hash)?;
        Ok(hash)
    }

    fn get(&self, hash: Hash) -> io::Result<Option<Vec<u8>>> {
        let Some(mut bytes) = unless_absent(fs::read(self.path(hash)))? else {
            return Ok(None);
        };
        let list = bytes.split_off(block::len_in(bytes.len() as u64) as usize);
        let computed = block::list(&bytes);
        if Hash::of(&computed) != hash {
            tracing::warn!("{}", self.damaged(hash));
            return Ok(None);
        }
        // Damage to the list alone would fail every read, and the bytes give it back.
        if computed != list {
            self.put(&bytes)?;
        }
        Ok(Some(bytes))
    }

    fn read(&self, hash: Hash, groups: Range<u32>) -> io::Result<(u64, Vec<u8>)> {
        let file = File::open(self.path(hash))?;
        let len = block::len_in(file.metadata()?.len()).min(limits::COMMIT_BYTES_MAX);
        let range = block::bytes_of(&groups, len);
        let wanted = (range.end - range.start) as usize;
        let mut bytes = vec![0; wanted + (len.div_ceil(GROUP_BYTES) * HASH_BYTES) as usize];
        let (data, list) = bytes.split_at_mut(wanted);
        file.read_exact_at(data, range.start)?;
        file.read_exact_at(list, len)?;
        Ok((len, bytes))
    }
}
