//! Deduplication: where the locker has each chunk of content. specs/protocol/storage.md §2.
//!
//! The table is only a hint for writers. Entries name their bytes by extents, so no reader needs
//! it, and a missing row costs one more copy of a chunk. Commits carry it as hidden entries.

use crate::format::{
    commit::{Change, Entry, Extent},
    pack::PackId,
};
use fastcdc::v2020::FastCDC;
use pocketmesh_types::UnixTime;
use std::collections::{BTreeMap, HashMap};

// A changed byte costs a chunk, and a chunk costs a row in memory. With other sizes, a writer
// would no longer recognise what is stored.
const CHUNK_BYTES_MIN: usize = 128 << 10;
const CHUNK_BYTES_NORMAL: usize = 256 << 10;
pub const CHUNK_BYTES_MAX: usize = 1 << 20;

/// The paths of lists begin with this.
const LISTS: &str = "\0c";
/// A row of a list has a chunk's offset, its length and its id.
const ROW_BYTES: usize = 4 + 4 + size_of::<ChunkId>();
/// Keeps a list far below the size of a commit, even for a pack of tiny files.
const LIST_ROWS_MAX: usize = 4096;

/// A keyed hash of a chunk's bytes.
pub type ChunkId = [u8; 16];

/// Cuts at places that the content decides, so that an insertion moves no later cut. Unless
/// `is_end`, it leaves out a last chunk that more bytes might extend.
pub fn cut(bytes: &[u8], is_end: bool) -> impl Iterator<Item = &[u8]> {
    FastCDC::new(bytes, CHUNK_BYTES_MIN, CHUNK_BYTES_NORMAL, CHUNK_BYTES_MAX)
        .map(|chunk| chunk.offset..chunk.offset + chunk.length)
        .filter(move |range| is_end || range.end < bytes.len() || range.len() == CHUNK_BYTES_MAX)
        .map(move |range| &bytes[range])
}

/// The newest copy of each chunk.
#[derive(Debug, Default)]
pub struct Chunks(HashMap<ChunkId, Location>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Location {
    pub extent: Extent,
    /// Whether a change has listed it. Until then, its bytes may not be synced.
    pub is_listed: bool,
}

impl Chunks {
    pub fn get(&self, id: &ChunkId) -> Option<Location> {
        self.0.get(id).copied()
    }

    pub fn insert(&mut self, id: ChunkId, location: Location) {
        self.0.insert(id, location);
    }

    /// Takes the rows of a change if it is a list, and returns whether it is one.
    pub fn learn(&mut self, path: &str, entry: Option<&Entry>) -> bool {
        let Some(name) = path.strip_prefix(LISTS) else {
            return false;
        };
        for (id, extent) in entry.and_then(|it| parse(name, it)).unwrap_or_default() {
            let is_listed = true;
            self.insert(id, Location { extent, is_listed });
        }
        true
    }

    /// The listed chunks of these packs, in no order.
    pub fn within(
        &self,
        is_meant: impl Fn(PackId) -> bool,
    ) -> impl Iterator<Item = (ChunkId, Extent)> {
        self.0
            .iter()
            .filter(move |(_, location)| location.is_listed && is_meant(location.extent.0))
            .map(|(&id, location)| (id, location.extent))
    }

    /// The changes that bring the chunks of these packs into a new chain.
    pub fn lists(&self, is_meant: impl Fn(PackId) -> bool) -> Vec<Change> {
        lists(self.within(is_meant))
    }

    /// Estimates the encoded length of [`lists`](Self::lists).
    pub fn listed_bytes(&self, is_meant: impl Fn(PackId) -> bool) -> usize {
        self.within(is_meant).count() * 2 * ROW_BYTES
    }
}

/// The changes that list these chunks.
pub fn lists(chunks: impl Iterator<Item = (ChunkId, Extent)>) -> Vec<Change> {
    let sorted: BTreeMap<_, _> = chunks.map(|(id, extent)| (extent, id)).collect();
    Vec::from_iter(sorted)
        .chunk_by(|(one, _), (next, _)| one.0 == next.0)
        .flat_map(|of_pack| of_pack.chunks(LIST_ROWS_MAX))
        .map(list)
        .collect()
}

fn list(chunks: &[(Extent, ChunkId)]) -> Change {
    let mut rows = Vec::new();
    for &(Extent(_, offset, len), id) in chunks {
        rows.extend(offset.to_be_bytes());
        rows.extend(len.to_be_bytes());
        rows.extend(id);
    }
    let (Extent(pack, first, _), _) = chunks[0];
    Change {
        path: format!("{LISTS}{pack}/{first}"),
        // A pack never changes, so a list has no versions.
        at: UnixTime(0),
        entry: Some(Entry {
            etag: hex::encode(rows),
            ..Entry::default()
        }),
    }
}

fn parse(name: &str, list: &Entry) -> Option<Vec<(ChunkId, Extent)>> {
    let pack = name.split_once('/')?.0.parse().ok()?;
    let rows = hex::decode(&list.etag).ok()?;
    rows.chunks(ROW_BYTES)
        .map(|row| {
            let (&offset, rest) = row.split_first_chunk()?;
            let (&len, id) = rest.split_first_chunk()?;
            let extent = Extent(pack, u32::from_be_bytes(offset), u32::from_be_bytes(len));
            Some((id.try_into().ok()?, extent))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cuts_do_not_depend_on_how_the_bytes_arrive() {
        let mut bytes = vec![0; 6 << 20];
        blake3::Hasher::new()
            .finalize_xof()
            .fill(&mut bytes[..3 << 20]);
        let whole: Vec<_> = cut(&bytes, true).map(<[u8]>::len).collect();
        for step in [300_001, CHUNK_BYTES_MAX, whole[0], whole[0] + 1] {
            let mut lens = Vec::new();
            for end in (0..bytes.len()).step_by(step).chain([bytes.len()]) {
                let start: usize = lens.iter().sum();
                lens.extend(cut(&bytes[start..end], end == bytes.len()).map(<[u8]>::len));
            }
            assert_eq!(lens, whole, "in steps of {step}");
        }
    }

    #[test]
    fn a_new_chain_lists_only_synced_chunks_of_the_packs_that_it_keeps() {
        let mut chunks = Chunks::default();
        let rows = [([0xab; 16], Extent(7, 1, 2)), ([2; 16], Extent(8, 0, 5))];
        for change in lists(rows.into_iter()) {
            assert!(chunks.learn(&change.path, change.entry.as_ref()));
        }
        let unsynced = Location {
            extent: Extent(7, 3, 4),
            is_listed: false,
        };
        chunks.insert([3; 16], unsynced);
        let [list]: [Change; 1] = chunks.lists(|pack| pack == 7).try_into().unwrap();
        assert_eq!(list.path, "\0c7/1");
        assert_eq!(
            list.entry.unwrap().etag,
            format!("0000000100000002{}", "ab".repeat(16))
        );
    }
}
