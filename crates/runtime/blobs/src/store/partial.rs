//! A partly fetched blob on disk, so that a later fetch can continue. specs/protocol/blobs.md §2.
//!
//! It has three files: the data, the hashes of the tree, and one bit per group that is here. A bit
//! is written after its data, but nothing is synced. So after a restart every group is verified
//! again before its bit is trusted. The data cannot be read under the blob's hash until it is
//! complete.

use super::{
    PutError,
    files::{DATA, HAVE, TREE, with_suffix},
};
use crate::{
    buffers::{Buffer, Buffers},
    tree::{self, Mismatch, PAIR_BYTES, Sink},
};
use pocketmesh_types::BlobId;
use std::{
    fs::{File, OpenOptions},
    io::{self, IoSlice, Read},
    ops::Range,
    os::unix::fs::FileExt,
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
};

/// The length of the blob, which precedes the bits.
const HEADER_BYTES: u64 = 8;

/// Why received groups were not stored.
#[derive(Debug)]
pub enum AcceptError {
    /// The sender's data is wrong. Correct groups before it have been stored.
    Mismatch(Mismatch),
    /// Our disk failed, or the blob has been removed.
    Put(PutError),
}

/// The three files of a partly fetched blob, and which groups they hold.
#[derive(Debug)]
pub struct Partial {
    id: BlobId,
    len: u64,
    data: File,
    outboard: File,
    have: File,
    state: Mutex<State>,
    /// Whether all set bits were verified since the files were opened. That takes long, so it has
    /// its own lock, and those who only ask for the progress do not wait.
    is_checked: Mutex<bool>,
}

#[derive(Debug)]
struct State {
    /// One bit per group, the lowest first.
    bits: Vec<u8>,
    /// The number of set bits.
    count: u32,
    /// Whether the blob has been removed.
    removed: bool,
    /// Offsets of the hashes written last. Neighbouring parts share most of them, and they are not
    /// written twice.
    path: Vec<u64>,
}

impl State {
    fn has(&self, group: u32) -> bool {
        let at = group as usize;
        self.bits
            .get(at / 8)
            .is_some_and(|byte| byte & (1 << (at % 8)) != 0)
    }

    fn set(&mut self, group: u32, here: bool) {
        if self.has(group) == here {
            return;
        }
        self.bits[group as usize / 8] ^= 1 << (group % 8);
        if here {
            self.count += 1;
        } else {
            self.count -= 1;
            // The damage may be in the hashes, so write them again.
            self.path.clear();
        }
    }
}

impl Partial {
    /// Creates the files of a blob without any data. Existing ones are replaced.
    pub fn create(path: &Path, id: BlobId, len: u64) -> io::Result<Self> {
        let make = |ending| {
            let mut options = OpenOptions::new();
            options
                .read(true)
                .write(true)
                .create(true)
                .truncate(true)
                .open(with_suffix(path, ending))
        };
        let partial = Self {
            id,
            len,
            data: make(DATA)?,
            outboard: make(TREE)?,
            have: make(HAVE)?,
            state: Mutex::new(State {
                bits: empty_bits(len),
                count: 0,
                removed: false,
                path: Vec::new(),
            }),
            is_checked: Mutex::new(true),
        };
        partial.data.set_len(len)?;
        partial.outboard.set_len(tree::outboard_bytes(len))?;
        partial
            .have
            .write_all_at(&[&len.to_le_bytes()[..], &empty_bits(len)].concat(), 0)?;
        Ok(partial)
    }

    /// Opens the files of an earlier run, or returns `None` if they are inconsistent.
    pub fn open(path: &Path, id: BlobId, len_max: u64) -> io::Result<Option<Self>> {
        let open = |ending| {
            OpenOptions::new()
                .read(true)
                .write(true)
                .open(with_suffix(path, ending))
        };
        let data = open(DATA)?;
        let outboard = open(TREE)?;
        let mut have = open(HAVE)?;
        let mut len = [0; HEADER_BYTES as usize];
        have.read_exact(&mut len)?;
        let len = u64::from_le_bytes(len);
        if len > len_max
            || data.metadata()?.len() != len
            || outboard.metadata()?.len() != tree::outboard_bytes(len)
        {
            return Ok(None);
        }
        let mut bits = empty_bits(len);
        have.read_exact(&mut bits)?;
        let beyond = bits.len() as u32 * 8 - tree::groups_of(len);
        if let Some(last) = bits.last_mut() {
            *last &= 0xff >> beyond;
        }
        let count = bits.iter().map(|byte| byte.count_ones()).sum();
        let state = Mutex::new(State {
            bits,
            count,
            removed: false,
            path: Vec::new(),
        });
        Ok(Some(Self {
            id,
            len,
            data,
            outboard,
            have,
            state,
            is_checked: Mutex::new(false),
        }))
    }

    pub fn id(&self) -> BlobId {
        self.id
    }

    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether all groups are here.
    pub fn is_whole(&self) -> bool {
        self.state().count == tree::groups_of(self.len)
    }

    /// The number of bytes that are here.
    pub fn held_bytes(&self) -> u64 {
        let state = self.state();
        let last = tree::groups_of(self.len) - 1;
        let gap = if state.has(last) {
            u64::from(last + 1) * tree::GROUP_BYTES - self.len
        } else {
            0
        };
        (u64::from(state.count) * tree::GROUP_BYTES).saturating_sub(gap)
    }

    /// The smallest range that covers all missing groups of `part`, or `None` if nothing is
    /// missing.
    pub fn missing(&self, part: u32) -> Option<Range<u32>> {
        let state = self.state();
        let mut groups = tree::groups_of_part(self.len, part);
        let start = groups.find(|&group| !state.has(group))?;
        let last = groups
            .rev()
            .find(|&group| !state.has(group))
            .unwrap_or(start);
        Some(start..last + 1)
    }

    /// One bit per part that is complete, the lowest first.
    pub fn held_parts(&self) -> io::Result<Vec<u8>> {
        self.recheck()?;
        let state = self.state();
        let parts = tree::parts_of(self.len);
        let mut bits = vec![0; parts.div_ceil(8) as usize];
        for part in 0..parts {
            if tree::groups_of_part(self.len, part).all(|group| state.has(group)) {
                bits[part as usize / 8] |= 1 << (part % 8);
            }
        }
        Ok(bits)
    }

    /// Encodes groups with their hashes, or returns `None` if one of them is missing.
    pub fn encode(&self, groups: &Range<u32>, buffers: &Buffers) -> io::Result<Option<Buffer>> {
        self.recheck()?;
        if !groups.clone().all(|group| self.state().has(group)) {
            return Ok(None);
        }
        let mut encoded = buffers.take(tree::encoded_bytes(self.len, groups));
        match tree::encode(
            self.id,
            self.len,
            groups,
            &self.data,
            &self.outboard,
            &mut encoded,
        ) {
            Ok(()) => Ok(Some(encoded)),
            Err(error) => {
                // The data was damaged on disk. Clear the bits, so that it is fetched again.
                let id = self.id;
                tracing::warn!(%id, ?groups, %error, "a part of a blob was damaged on disk");
                self.mark(groups.clone(), false)?;
                Ok(None)
            }
        }
    }

    /// Verifies groups that a peer sent with their hashes, and stores them.
    pub fn accept(&self, groups: &Range<u32>, encoded: &[u8]) -> Result<(), AcceptError> {
        if self.state().removed {
            return Err(AcceptError::Put(PutError::Removed(self.id)));
        }
        let mut verified = Verified::default();
        let outcome = tree::check(self.id, self.len, groups, encoded, &mut verified);
        self.keep(groups.start, verified)
            .map_err(|error| AcceptError::Put(error.into()))?;
        outcome.map_err(AcceptError::Mismatch)
    }

    /// Writes the verified groups. If the disk accepts only some of them, those are marked as
    /// present.
    fn keep(&self, first: u32, verified: Verified<'_>) -> io::Result<()> {
        let known = std::mem::take(&mut self.state().path);
        self.state().path = verified.write_pairs(&self.outboard, &known)?;
        let (end, written) = verified.write_bytes(&self.data);
        if end >= self.len {
            self.mark(first..tree::groups_of(self.len), true)?;
        } else {
            self.mark(first..group_of(end), true)?;
        }
        written
    }

    /// Reads a range, or returns `None` if a group of it is missing.
    pub fn read(&self, bytes: Range<u64>) -> io::Result<Option<Vec<u8>>> {
        self.recheck()?;
        let groups = group_of(bytes.start)..group_of(bytes.end.saturating_sub(1)) + 1;
        if bytes.end > self.len || !groups.clone().all(|group| self.state().has(group)) {
            return Ok(None);
        }
        let mut read = vec![0; usize::try_from(bytes.end - bytes.start).map_err(io::Error::other)?];
        self.data.read_exact_at(&mut read, bytes.start)?;
        Ok(Some(read))
    }

    /// Syncs the data.
    pub fn sync(&self) -> io::Result<()> {
        self.data.sync_all()
    }

    /// Rejects all further data, because the blob has been removed.
    pub fn mark_removed(&self) {
        self.state().removed = true;
    }

    /// Verifies the groups of an earlier run, once. A fetch must call this before it asks what is
    /// [`missing`](Self::missing).
    pub fn recheck(&self) -> io::Result<()> {
        let mut is_checked = self
            .is_checked
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if *is_checked {
            return Ok(());
        }
        let mut group = 0;
        while group < tree::groups_of(self.len) {
            let part_end = tree::groups_of_part(self.len, group / tree::PART_GROUPS).end;
            let here = self.state().has(group);
            let end = (group..part_end)
                .find(|&other| self.state().has(other) != here)
                .unwrap_or(part_end);
            let groups = group..end;
            let mut encoded = vec![0; tree::encoded_bytes(self.len, &groups)];
            if here
                && tree::encode(
                    self.id,
                    self.len,
                    &groups,
                    &self.data,
                    &self.outboard,
                    &mut encoded,
                )
                .is_err()
            {
                self.mark(groups, false)?;
            }
            group = end;
        }
        *is_checked = true;
        Ok(())
    }

    fn mark(&self, groups: Range<u32>, here: bool) -> io::Result<()> {
        if groups.is_empty() {
            return Ok(());
        }
        let mut state = self.state();
        let bytes = groups.start as usize / 8..groups.end.div_ceil(8) as usize;
        groups.for_each(|group| state.set(group, here));
        self.have.write_all_at(
            &state.bits[bytes.clone()],
            HEADER_BYTES + bytes.start as u64,
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Verified hashes and data, collected to be written together.
#[derive(Default)]
struct Verified<'a> {
    pairs: Vec<(u64, &'a [u8; PAIR_BYTES])>,
    /// The offset of the first bytes; the others follow without gaps.
    start: u64,
    bytes: Vec<IoSlice<'a>>,
}

impl<'a> Sink<'a> for Verified<'a> {
    fn pair(&mut self, at: u64, pair: &'a [u8; PAIR_BYTES]) {
        self.pairs.push((at, pair));
    }

    fn leaf(&mut self, at: u64, bytes: &'a [u8]) {
        if self.bytes.is_empty() {
            self.start = at;
        }
        self.bytes.push(IoSlice::new(bytes));
    }
}

impl Verified<'_> {
    /// Writes the hashes whose offsets are not in `known`, and returns the offsets of all.
    fn write_pairs(&self, outboard: &File, known: &[u64]) -> io::Result<Vec<u64>> {
        let mut pairs = self.pairs.clone();
        // They arrive in pre-order, but are stored in post-order.
        pairs.sort_unstable_by_key(|&(at, _)| at);
        let offsets = pairs.iter().map(|&(at, _)| at).collect();
        pairs.retain(|(at, _)| known.binary_search(at).is_err());
        for run in pairs.chunk_by(|one, next| one.0 + PAIR_BYTES as u64 == next.0) {
            let bytes: Vec<u8> = run.iter().flat_map(|(_, pair)| **pair).collect();
            outboard.write_all_at(&bytes, run[0].0)?;
        }
        Ok(offsets)
    }

    /// Writes the data, and returns the offset up to which it was written.
    fn write_bytes(mut self, data: &File) -> (u64, io::Result<()>) {
        let mut at = self.start;
        let mut left = &mut self.bytes[..];
        while left.iter().any(|bytes| !bytes.is_empty()) {
            match rustix::io::pwritev(data, left, at) {
                Ok(0) => return (at, Err(io::ErrorKind::WriteZero.into())),
                Ok(count) => {
                    at += count as u64;
                    IoSlice::advance_slices(&mut left, count);
                }
                Err(rustix::io::Errno::INTR) => {}
                Err(error) => return (at, Err(error.into())),
            }
        }
        (at, Ok(()))
    }
}

fn group_of(byte: u64) -> u32 {
    u32::try_from(byte / tree::GROUP_BYTES).unwrap_or(u32::MAX)
}

fn empty_bits(len: u64) -> Vec<u8> {
    vec![0; tree::groups_of(len).div_ceil(8) as usize]
}

#[cfg(test)]
mod tests {
    use super::*;
    use tree::{PART_BYTES, groups_of_part};

    #[test]
    fn hashes_damaged_on_disk_are_written_again() {
        let bytes: Vec<u8> = (0..3 * PART_BYTES + 5).map(|at| (at / 7) as u8).collect();
        let id = BlobId::of(&bytes);
        let len = bytes.len() as u64;
        let mut builder = tree::Builder::new();
        builder.update(&bytes);
        builder.finish();
        let outboard = builder.take_pairs();
        let folder = tempfile::tempdir().expect("a folder");
        let partial = Partial::create(&folder.path().join("blob"), id, len).expect("created");
        let take = |part| {
            let groups = groups_of_part(len, part);
            let mut encoded = vec![0; tree::encoded_bytes(len, &groups)];
            tree::encode(id, len, &groups, &bytes[..], &outboard[..], &mut encoded)
                .expect("encoded");
            partial.accept(&groups, &encoded).expect("taken");
        };
        let is_given = |part| {
            let given = partial.encode(&groups_of_part(len, part), &Buffers::default());
            given.expect("read").is_some()
        };
        (0..4).for_each(take);
        assert!((0..4).all(is_given) && partial.is_whole());
        let written = |file: &File| {
            let mut read = Vec::new();
            let mut file = file;
            io::Seek::rewind(&mut file)
                .and_then(|()| file.read_to_end(&mut read))
                .expect("read");
            read
        };
        assert!(written(&partial.data) == bytes && written(&partial.outboard) == outboard);
        partial
            .outboard
            .write_all_at(&vec![0; outboard.len()], 0)
            .expect("damaged");
        assert!(!(0..4).any(is_given) && partial.held_bytes() == 0);
        (0..4).for_each(take);
        assert!((0..4).all(is_given) && partial.is_whole());
    }
}
