//! Files that arrive in parts. Parts are hidden entries, so they survive a restart like any other.

use super::{
    Locker, check_path,
    draft::Draft,
    index::{File, HIDDEN, Index},
};
use crate::{
    Error, Result,
    format::commit::{Change, Entry},
};
use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use md5::{Digest, Md5};
use pocketmesh_types::{Hash, UnixTime, limits, rental::RETENTION};
use pocketmesh_wire::cbor;
use std::{collections::BTreeMap, io, sync::Arc};

/// The size of a part. An interrupted upload sends at most this many bytes again.
pub const PART_BYTES: u64 = 64 << 20;

/// One unfinished file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upload {
    pub path: String,
    pub id: Hash,
}

impl Upload {
    /// The upload of a local file. It can be resumed while the file's length and time are the same.
    pub fn of_file(path: &str, len: u64, entry: &Entry) -> Self {
        Self {
            path: path.into(),
            id: Hash::of(&cbor::encode(&(path, len, entry))),
        }
    }

    /// The uploads whose paths begin with `prefix`, and when each began.
    pub fn all(index: &Index, prefix: &str) -> Vec<(Self, UnixTime)> {
        let parse = |file: File| {
            let (path, id) = file.path[2..].rsplit_once(HIDDEN)?;
            Some((
                Self {
                    path: path.into(),
                    id: id.parse().ok()?,
                },
                file.stored,
            ))
        };
        index
            .under(&format!("{HIDDEN}u{prefix}"))
            .filter_map(parse)
            .collect()
    }

    fn marker(&self) -> String {
        format!("{HIDDEN}u{}{HIDDEN}{}", self.path, self.id)
    }

    fn folder(&self) -> String {
        format!("{HIDDEN}p{}/", self.id)
    }

    /// What [`begin`](Self::begin) was given, unless the upload has ended.
    pub fn entry(&self, index: &Index) -> Option<Entry> {
        index.get(&self.marker(), None).map(|file| file.entry)
    }

    /// The change that starts the upload. `entry` has the metadata of the later file.
    pub fn begin(&self, index: &Index, entry: Entry) -> Change {
        index.change(self.marker(), Some(entry))
    }

    /// The change that adds a part, or replaces the one with this number.
    pub fn add(&self, index: &Index, number: u32, part: Entry) -> Change {
        index.change(format!("{}{number}", self.folder()), Some(part))
    }

    pub fn parts(&self, index: &Index) -> BTreeMap<u32, File> {
        let folder = self.folder();
        let numbered = |file: File| Some((file.path[folder.len()..].parse().ok()?, file));
        index.under(&folder).filter_map(numbered).collect()
    }

    /// The offset at which [`Locker::put`] can continue.
    pub fn offset(&self, index: &Index) -> u64 {
        let parts = self.parts(index);
        (0..)
            .take_while(|number| parts.contains_key(number))
            .count() as u64
            * PART_BYTES
    }

    /// The changes that remove the upload and its parts.
    pub fn abort(&self, index: &Index) -> Vec<Change> {
        let paths = self
            .parts(index)
            .into_values()
            .map(|file| file.path)
            .chain([self.marker()]);
        paths.map(|path| index.change(path, None)).collect()
    }

    /// Gives an entry the bytes of these parts.
    pub fn join(mut entry: Entry, parts: Vec<Entry>) -> Entry {
        let digests: Vec<_> = parts
            .iter()
            .flat_map(|it| hex::decode(&it.etag).unwrap_or_default())
            .collect();
        entry.etag = format!("{}-{}", hex::encode(Md5::digest(digests)), parts.len());
        entry.extents = parts.into_iter().flat_map(|part| part.extents).collect();
        entry
    }

    /// The changes that replace the upload with the finished file.
    pub fn complete(&self, index: &Index, entry: Entry) -> Vec<Change> {
        let mut changes = self.abort(index);
        changes.push(index.change(self.path.clone(), Some(entry)));
        changes
    }

    /// Aborts the uploads that have received no part for the time of retention.
    pub(super) fn abort_stale(index: &Index) -> Vec<Change> {
        let is_stale = |(upload, began): &(Self, UnixTime)| {
            let last = upload.parts(index).values().map(|file| file.stored).max();
            last.unwrap_or(*began) + RETENTION < crate::now()
        };
        let stale = Self::all(index, "").into_iter().filter(is_stale);
        stale.flat_map(|(upload, _)| upload.abort(index)).collect()
    }
}

impl Locker {
    /// Stores the bytes of a file from `offset` to `len`, with the mode and the time of `entry`.
    pub async fn put(
        self: &Arc<Self>,
        path: String,
        entry: Entry,
        std::ops::Range {
            start: mut offset,
            end: len,
        }: std::ops::Range<u64>,
        mut body: impl Stream<Item = io::Result<Bytes>> + Unpin,
    ) -> Result<()> {
        check_path(&path)?;
        if len > limits::STORED_FILE_BYTES_MAX {
            return Err(super::too_large());
        }
        let broken = || {
            Error::Invalid(
                "the bytes do not fit the stated length and offset: send the file again".into(),
            )
        };
        let upload = Upload::of_file(&path, len, &entry);
        if !offset.is_multiple_of(PART_BYTES) || offset > self.view(|index| upload.offset(index))? {
            return Err(broken());
        }
        let mut chunk = Bytes::new();
        loop {
            let number = (offset / PART_BYTES) as u32;
            let end = len.min(offset + PART_BYTES);
            let mut draft = Draft::new(self);
            while offset < end {
                if chunk.is_empty() {
                    chunk = body.try_next().await.ok().flatten().ok_or_else(broken)?;
                }
                let piece = chunk.split_to(chunk.len().min((end - offset) as usize));
                draft = draft.write(&piece).await?;
                offset += piece.len() as u64;
            }
            // The sender breaks off at the very end if the file has changed while it was read.
            if end == len && !(chunk.is_empty() && matches!(body.try_next().await, Ok(None))) {
                return Err(broken());
            }
            let (draft, part) = draft.finish().await?;
            let upload = upload.clone();
            let entry = entry.clone();
            let changes = move |index: &Index| {
                if end < len {
                    return Ok(vec![
                        upload.begin(index, entry),
                        upload.add(index, number, part),
                    ]);
                }
                if number == 0 {
                    let entry = Entry {
                        extents: part.extents,
                        etag: part.etag,
                        ..entry
                    };
                    return Ok(vec![index.change(upload.path, Some(entry))]);
                }
                let earlier = upload.parts(index).into_values().map(|file| file.entry);
                let entry = Upload::join(entry, earlier.chain([part]).collect());
                if entry.size() == len {
                    Ok(upload.complete(index, entry))
                } else {
                    Err(broken())
                }
            };
            self.change(Some(draft), changes).await?;
            if end == len {
                return Ok(());
            }
        }
    }
}
