//! Packs and their shards: erasure coding with Reed-Solomon.
//!
//! An encrypted pack is cut into as many *runs* as shards are needed. The first shards are these
//! runs, and the others their parity. Each shard is then masked, so that keepers cannot compute it
//! from others: every byte that is paid for has to be stored.

use super::{
    block,
    frames::Frames,
    keys::{Keys, Secret},
};
use pocketmesh_types::{Hash, UnixTime, rental::EXPANSION};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The coder treats each 64 bytes alone. So any whole groups can be decoded without the rest.
pub const RUN_STEP: u64 = 64;

/// Identifies a pack. It is random, so choosing one needs no coordination.
pub type PackId = u64;

/// What a commit says of a pack. Keepers and custodians know all but its frames.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pack {
    pub id: PackId,
    pub salt: Hash,
    /// Its stored bytes, without padding.
    pub len: u32,
    /// The index of its set of keepers in the roster.
    pub set: usize,
    pub shards: Vec<Hash>,
    /// The serial of the head that added the pack.
    pub serial: u64,
    /// Since when no file needs it.
    pub dropped: Option<UnixTime>,
    /// `None` unless it is compressed. They travel in the encrypted part of the commit.
    #[serde(skip)]
    pub frames: Option<Frames>,
}

impl Pack {
    /// Compresses, encrypts and codes a pack that is not empty. Returns it with its shards.
    ///
    /// Within a release, the same bytes give the same shards, so a broken upload can go on.
    pub fn seal(
        keys: &Keys,
        id: PackId,
        set: usize,
        needed: usize,
        mut bytes: Vec<u8>,
    ) -> (Self, Vec<Vec<u8>>) {
        let frames = Frames::compress(&mut bytes);
        let (pack, shards) = Self::seal_raw(keys, id, set, needed, bytes);
        (Self { frames, ..pack }, shards)
    }

    fn seal_raw(
        keys: &Keys,
        id: PackId,
        set: usize,
        needed: usize,
        mut bytes: Vec<u8>,
    ) -> (Self, Vec<Vec<u8>>) {
        let mut pack = Self {
            id,
            salt: keys.content.seal(id, &mut bytes),
            len: bytes.len() as u32,
            set,
            shards: vec![Hash::default(); needed * EXPANSION],
            serial: 0,
            dropped: None,
            frames: None,
        };
        let run = pack.shard_len() as usize;
        bytes.resize(needed * run, 0);
        let mut shards: Vec<_> = (1..needed)
            .rev()
            .map(|at| bytes.split_off(at * run))
            .collect();
        bytes.shrink_to_fit();
        shards.push(bytes);
        shards.reverse();
        shards.extend(parity(&shards));
        for (place, shard) in shards.iter_mut().enumerate() {
            pack.mask(&keys.mask, place, 0, shard);
            pack.shards[place] = block::hash(shard);
        }
        (pack, shards)
    }

    /// The bytes that extents address.
    pub fn plain_len(&self) -> u32 {
        self.frames.as_ref().map_or(self.len, |it| it.plain_len)
    }

    /// The number of shards from which the pack can be decoded.
    pub fn needed(&self) -> usize {
        (self.shards.len() / EXPANSION).max(1)
    }

    pub fn shard_len(&self) -> u64 {
        u64::from(self.len)
            .div_ceil(self.needed() as u64)
            .max(1)
            .next_multiple_of(RUN_STEP)
    }

    /// The space that each of its shards counts for.
    pub fn cost(&self) -> u64 {
        block::cost(self.shard_len())
    }

    /// Masks or unmasks the bytes at `offset` of a shard.
    pub fn mask(&self, mask: &Secret, place: usize, offset: u64, bytes: &mut [u8]) {
        mask.apply(self.salt, place, offset, bytes);
    }

    /// Computes groups of one shard from the same groups of enough others, all without masks.
    pub fn rebuild(&self, place: usize, known: BTreeMap<usize, Vec<u8>>) -> Option<Vec<u8>> {
        rebuild(self.needed(), place, known)
    }
}

/// [`Pack::rebuild`] for one who knows only how many shards are needed.
pub fn rebuild(
    needed: usize,
    place: usize,
    mut known: BTreeMap<usize, Vec<u8>>,
) -> Option<Vec<u8>> {
    if needed == 1 {
        return known.into_values().next();
    }
    let spare = known
        .split_off(&needed)
        .into_iter()
        .map(|(at, bytes)| (at - needed, bytes));
    let runs = known.iter().map(|(&at, bytes)| (at, bytes));
    let missing = reed_solomon_simd::decode(needed, needed * (EXPANSION - 1), runs, spare);
    known.extend(missing.ok()?);
    match place.checked_sub(needed) {
        None => known.remove(&place),
        Some(at) => parity(&Vec::from_iter(known.into_values()))
            .into_iter()
            .nth(at),
    }
}

fn parity(runs: &[Vec<u8>]) -> Vec<Vec<u8>> {
    let count = runs.len() * (EXPANSION - 1);
    match runs {
        [only] => vec![only.clone(); count],
        _ => reed_solomon_simd::encode(runs.len(), count, runs).expect("runs have one even length"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use pocketmesh_io::Words;

    fn sealed(needed: usize) -> (Keys, Pack, Vec<Vec<u8>>) {
        let words: Words = ("abandon ".repeat(11) + "about").parse().unwrap();
        let keys = Keys::of(&words);
        let bytes = (0..200_001_u32).map(|at| (at % 251) as u8).collect();
        let (pack, shards) = Pack::seal_raw(&keys, 7, 0, needed, bytes);
        (keys, pack, shards)
    }

    /// If this fails, stored data can no longer be repaired. Never change these hashes.
    #[test]
    fn shards_have_their_golden_bytes() {
        let found = [1, 2, 6].map(|needed| Hash::of(&sealed(needed).2.concat()).to_string());
        assert_eq!(
            found,
            [
                "98d6550da83c5628bce2224fb820a18ed61510b4024cf8b41aad6942007ae24c",
                "9232af4c67f32ca95f750e750d5cea0a7177d84787297f6da0c910a9a0d24910",
                "7a059b122cfe1579185c649d086fe218a1b16a49e91234310a38e31f596f3b82"
            ]
        );
    }

    #[test]
    fn the_end_of_each_shard_follows_from_that_of_enough_others() {
        for needed in [1, 2, 6] {
            let (keys, pack, shards) = sealed(needed);
            let end = |place: usize| {
                let mut bytes = shards[place][16_384..].to_vec();
                pack.mask(&keys.mask, place, 16_384, &mut bytes);
                bytes
            };
            for place in 0..shards.len() {
                for step in [1, 2] {
                    let others = (1..=needed).map(|at| (place + at * step) % shards.len());
                    let known = others.map(|other| (other, end(other))).collect();
                    assert!(
                        pack.rebuild(place, known) == Some(end(place)),
                        "{place} of {needed}"
                    );
                }
            }
        }
    }
}
