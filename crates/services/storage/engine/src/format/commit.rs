//! Commits. Their chain is the index of a locker, and every keeper has all of it.

use super::{
    VERSION,
    frames::{self, Frames},
    keys::Secret,
    pack::{Pack, PackId},
};
use crate::disk::Blocks;
use pocketmesh_io::Folder;
use pocketmesh_types::{Bytes, Hash, UnixTime, limits};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap, io, ops::Range};

/// The first byte of compressed [`Contents`]. Format 1 is a bare list of changes, which never begins
/// so.
const FORMAT_2: u8 = 2;
/// Room for the changes of the largest commit of format 1, and for its frames.
const CONTENTS_BYTES_MAX: usize = 2 * limits::COMMIT_BYTES_MAX as usize;

/// One step of a chain.
#[derive(Debug, Serialize, Deserialize)]
pub struct Commit {
    v: u8,
    pub previous: Option<Hash>,
    /// New or changed packs. Each replaces an earlier one with the same id.
    pub packs: Vec<Pack>,
    salt: Hash,
    /// Its [`Contents`], encrypted.
    sealed: Bytes,
    /// The bytes that compression has saved. [`open`](Self::open) finds them.
    #[serde(skip)]
    pub saved: u64,
}

/// The part of a commit that only the words open.
#[derive(Serialize, Deserialize)]
struct Contents<'a> {
    /// Those of each of the commit's packs.
    frames: Vec<Option<Frames>>,
    changes: Cow<'a, [Change]>,
}

/// What a path holds from a time on. It replaces an earlier change with the same path and time, so
/// applying it twice does no harm.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Change {
    pub path: String,
    pub at: UnixTime,
    /// `None` deletes the path.
    pub entry: Option<Entry>,
}

/// A file, a link, or, if its path ends with `/`, a folder.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its bytes. Those of a link are its target.
    pub extents: Vec<Extent>,
    /// As S3 computes it: the MD5 of the bytes, or of the MD5s of their parts.
    pub etag: String,
    /// `st_mode`, with the kind of file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<u32>,
    /// Seconds since 1970, and nanoseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<(i64, u32)>,
    /// The HTTP headers that came with it, and go with it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// Data that the index itself holds: a snapshot's record, or a page of its listing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inline: Option<Box<Bytes>>,
}

/// Bytes of a pack: its id, their offset, and their number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Extent(pub PackId, pub u32, pub u32);

impl Entry {
    pub fn size(&self) -> u64 {
        self.extents
            .iter()
            .map(|&Extent(_, _, len)| u64::from(len))
            .sum()
    }

    /// Appends bytes. An extent that continues the last one is joined with it.
    pub fn push(&mut self, extent: Extent) {
        let Extent(pack, offset, len) = extent;
        match self.extents.last_mut() {
            Some(Extent(last, start, had)) if *last == pack && *start + *had == offset => {
                *had += len;
            }
            _ => self.extents.push(extent),
        }
    }

    /// The extents of a range of its bytes.
    pub fn slice(&self, range: Range<u64>) -> Vec<Extent> {
        let mut at = 0;
        let cut = |&Extent(pack, offset, len): &Extent| {
            let within = |edge: u64| edge.saturating_sub(at).min(len.into()) as u32;
            let [start, end] = [range.start, range.end].map(within);
            at += u64::from(len);
            (start < end).then(|| Extent(pack, offset + start, end - start))
        };
        self.extents.iter().filter_map(cut).collect()
    }
}

impl Commit {
    /// Writes as many commits as these packs and changes need, and returns the last.
    pub fn write(
        folder: &Folder,
        content: &Secret,
        mut previous: Option<Hash>,
        mut packs: &[Pack],
        mut changes: &[Change],
    ) -> io::Result<Hash> {
        loop {
            let taken = take_some(&mut packs);
            let contents = cbor::encode(&Contents {
                frames: taken.iter().map(|pack| pack.frames.clone()).collect(),
                changes: take_some(&mut changes).into(),
            });
            let mut sealed = vec![FORMAT_2];
            sealed.extend(zstd::bulk::compress(&contents, frames::LEVEL)?);
            let commit = Self {
                v: VERSION,
                previous,
                packs: taken.to_vec(),
                salt: content.seal(previous.unwrap_or_default().to_u64(), &mut sealed),
                sealed: sealed.into(),
                saved: 0,
            };
            let hash = folder.put(&cbor::encode(&commit))?;
            if packs.is_empty() && changes.is_empty() {
                return Ok(hash);
            }
            previous = Some(hash);
        }
    }

    /// Reads a commit and its length, if the folder has it.
    pub fn read(folder: &Folder, hash: Hash) -> io::Result<Option<(Self, u64)>> {
        let Some(bytes) = folder.get(hash)? else {
            return Ok(None);
        };
        match cbor::decode(&bytes, limits::COMMIT_BYTES_MAX as usize) {
            Ok(commit @ Self { v: VERSION, .. }) => Ok(Some((commit, bytes.len() as u64))),
            _ => Err(unknown()),
        }
    }

    /// Decrypts the changes and removes them from the commit, so it works only once. It also gives
    /// the packs their frames.
    pub fn open(&mut self, content: &Secret) -> io::Result<Vec<Change>> {
        let Bytes(mut bytes) = std::mem::take(&mut self.sealed);
        content.apply(self.salt, 0, 0, &mut bytes);
        let Some(packed) = bytes.strip_prefix(&[FORMAT_2]) else {
            return cbor::decode(&bytes, usize::MAX).map_err(|_| unknown());
        };
        let plain = zstd::bulk::decompress(packed, CONTENTS_BYTES_MAX).map_err(|_| unknown())?;
        self.saved = plain.len().saturating_sub(bytes.len()) as u64;
        let Contents { frames, changes } =
            cbor::decode(&plain, usize::MAX).map_err(|_| unknown())?;
        if frames.len() != self.packs.len() {
            return Err(unknown());
        }
        for (pack, frames) in self.packs.iter_mut().zip(frames) {
            if frames.as_ref().is_some_and(|it| !it.fit(pack.len)) {
                return Err(unknown());
            }
            pack.frames = frames;
        }
        Ok(changes.into_owned())
    }
}

fn unknown() -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        "a commit has a format that this release does not know",
    )
}

/// Takes items until they fill half a commit.
fn take_some<'a, T: Serialize>(items: &mut &'a [T]) -> &'a [T] {
    let mut bytes = 0;
    let last = items.iter().position(|item| {
        bytes += cbor::encode(item).len() as u64;
        bytes >= limits::SHARD_BYTES_MAX / 2
    });
    let (taken, rest) = items.split_at(last.map_or(items.len(), |last| last + 1));
    *items = rest;
    taken
}
