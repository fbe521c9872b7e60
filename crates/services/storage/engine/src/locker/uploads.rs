//! Files that arrive in parts. Parts are hidden entries, so they survive a restart like any other.

use super::{
    Locker, check_upload_path,
    chunks::CHUNK_BYTES_MAX,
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
use std::{collections::BTreeMap, io, ops::Range, sync::Arc};

/// The size of a part. An interrupted upload sends at most this many bytes again.
pub const PART_BYTES: u64 = 64 << 20;
/// The MD5 of a part that has only zeros.
pub const ZERO_PART_ETAG: &str = "7f614da9329cd3aebf59b91aadc30bf0";

/// Which bytes of a file a request brings.
#[derive(Debug, Clone, Default)]
pub struct Layout {
    /// Where the body begins.
    pub offset: u64,
    /// The length of the whole file.
    pub len: u64,
    /// For each part, whether it has only zeros, and is left out of the body. The last is not.
    pub holes: Vec<bool>,
}

impl From<Range<u64>> for Layout {
    fn from(Range { start, end }: Range<u64>) -> Self {
        Self {
            offset: start,
            len: end,
            holes: Vec::new(),
        }
    }
}

impl Layout {
    fn is_hole(&self, number: u32) -> bool {
        let is_last = u64::from(number + 1) * PART_BYTES >= self.len;
        !is_last && self.holes.get(number as usize) == Some(&true)
    }
}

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

    /// The changes that finish a local file of `len` bytes with its last part.
    fn end_with(self, index: &Index, entry: Entry, last: Entry, len: u64) -> Result<Vec<Change>> {
        let mut changes = self.abort_other_versions(index);
        if len <= PART_BYTES {
            let entry = Entry {
                extents: last.extents,
                etag: last.etag,
                ..entry
            };
            changes.push(index.change(self.path, Some(entry)));
            return Ok(changes);
        }
        let earlier = self.parts(index).into_values().map(|file| file.entry);
        let entry = Self::join(entry, earlier.chain([last]).collect());
        if entry.size() != len {
            return Err(broken());
        }
        changes.extend(self.complete(index, entry));
        Ok(changes)
    }

    /// Nobody can continue the upload of a local file that has changed since. Those of S3 have no
    /// mode, and may run side by side.
    fn abort_other_versions(&self, index: &Index) -> Vec<Change> {
        let of_path = Self::all(index, &format!("{}{HIDDEN}", self.path));
        let others = of_path.into_iter().filter(|(other, _)| {
            other != self && other.entry(index).is_some_and(|entry| entry.mode.is_some())
        });
        others.flat_map(|(other, _)| other.abort(index)).collect()
    }

    /// Aborts the uploads that have received no part for a week.
    pub(super) fn abort_stale(index: &Index) -> Vec<Change> {
        let is_stale = |(upload, began): &(Self, UnixTime)| {
            let last = upload.parts(index).values().map(|file| file.stored).max();
            last.unwrap_or(*began) + RETENTION < index.clock.confirmed()
        };
        let stale = Self::all(index, "").into_iter().filter(is_stale);
        stale.flat_map(|(upload, _)| upload.abort(index)).collect()
    }
}

impl Locker {
    /// Stores the bytes of a file, with the mode and the time of `entry`. Returns its ETag.
    pub async fn put(
        self: &Arc<Self>,
        path: String,
        entry: Entry,
        layout: Layout,
        body: impl Stream<Item = io::Result<Bytes>> + Unpin,
    ) -> Result<String> {
        check_upload_path(&path)?;
        let Layout {
            mut offset, len, ..
        } = layout;
        if len > limits::STORED_FILE_BYTES_MAX {
            return Err(super::too_large());
        }
        let upload = Upload::of_file(&path, len, &entry);
        if !offset.is_multiple_of(PART_BYTES) || offset > self.view(|index| upload.offset(index))? {
            return Err(broken());
        }
        let mut body = Body {
            stream: Some(body),
            rest: Bytes::new(),
        };
        let mut draft = Draft::of_local_files(self);
        for number in (offset / PART_BYTES) as u32.. {
            let end = len.min(u64::from(number + 1) * PART_BYTES);
            let (finished, part, next) = if layout.is_hole(number) {
                offset = end;
                let (finished, part) = Draft::of_zeros(self, PART_BYTES, ZERO_PART_ETAG).await?;
                (finished, part, draft)
            } else {
                let reach = if layout.is_hole(number + 1) { end } else { len };
                body.read_part(draft, &mut offset, end, reach, end == len)
                    .await?
            };
            draft = next;
            let upload = upload.clone();
            let entry = entry.clone();
            let changes = move |index: &Index| {
                if end == len {
                    return upload.end_with(index, entry, part, len);
                }
                Ok(vec![
                    upload.begin(index, entry),
                    upload.add(index, number, part),
                ])
            };
            let last = self.change(Some(finished), changes).await?.pop();
            if let Some(file) = last.and_then(|it| it.entry).filter(|_| end == len) {
                return Ok(file.etag);
            }
        }
        Err(broken())
    }
}

fn broken() -> Error {
    Error::Invalid("the bytes do not fit the stated length and offset: send the file again".into())
}

/// The bytes of a file as they arrive.
struct Body<S> {
    /// `None` once it has failed, or has ended too early.
    stream: Option<S>,
    rest: Bytes,
}

impl<S: Stream<Item = io::Result<Bytes>> + Unpin> Body<S> {
    /// Up to `most` bytes, or `None` if no more come.
    async fn read(&mut self, most: u64) -> Option<Bytes> {
        if self.rest.is_empty() {
            let mut stream = self.stream.take()?;
            self.rest = stream.try_next().await.ok()??;
            self.stream = Some(stream);
        }
        Some(self.rest.split_to(self.rest.len().min(most as usize)))
    }

    /// Adds the bytes from `offset` to `end` to a draft, and finishes it. The last chunk may take
    /// bytes up to `reach`.
    async fn read_part(
        &mut self,
        mut draft: Draft,
        offset: &mut u64,
        end: u64,
        reach: u64,
        is_last: bool,
    ) -> Result<(Draft, Entry, Draft)> {
        while *offset < end {
            let piece = self.read(end - *offset).await.ok_or_else(broken)?;
            draft = draft.write(&piece).await?;
            *offset += piece.len() as u64;
        }
        // The sender breaks off at the very end if the file has changed while it was read.
        if is_last && !self.has_ended().await {
            return Err(broken());
        }
        // If the body breaks here, this part is still kept for the next attempt.
        let mut ahead = Vec::new();
        let ahead_end = reach.min(end + CHUNK_BYTES_MAX as u64);
        while *offset < ahead_end
            && let Some(piece) = self.read(ahead_end - *offset).await
        {
            ahead.extend_from_slice(&piece);
            *offset += piece.len() as u64;
        }
        draft.finish_before(ahead).await
    }

    /// Whether it ends here, and without an error.
    async fn has_ended(&mut self) -> bool {
        match &mut self.stream {
            Some(stream) => self.rest.is_empty() && matches!(stream.try_next().await, Ok(None)),
            None => false,
        }
    }
}
