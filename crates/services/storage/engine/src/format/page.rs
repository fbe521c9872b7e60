//! The format of a page: consecutive rows of a snapshot, and their bytes.

use super::commit::{Entry, Extent};
use pocketmesh_types::{Bytes, Hash, UnixTime};
use pocketmesh_wire::cbor;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::{collections::BTreeMap, io, mem, sync::Arc};
use zstd::zstd_safe;

/// A path ends its page if its hash begins with a lesser byte, as one in 64 does. Paths decide, so
/// that a new file changes only the page that gets it. A changed file costs its page, and each page
/// costs 16 bytes in each snapshot.
const CUT_BELOW: u8 = 4;
/// Few pages reach this.
const ROWS_MAX: usize = 1024;
/// A larger file has a page of its own, so that a change beside it does not repeat its extents.
const SHARED_BYTES_MAX: u64 = 64 << 20;
/// More than the rows with the longest paths and attributes.
const LISTING_BYTES_MAX: usize = 32 << 20;
/// Begins a frame that zstd passes over. Source: RFC 8878 §3.1.2.
const SKIPPABLE: [u8; 4] = 0x184d_2a50_u32.to_le_bytes();

/// The start of the hash of a page's rows.
pub type PageId = [u8; 16];

/// A file, a link or a folder. The fields are those of an [`Entry`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Row {
    pub path: String,
    pub len: u64,
    pub etag: String,
    pub mode: Option<u32>,
    pub modified: Option<(i64, u32)>,
    /// Why the run could not read it.
    pub problem: Option<String>,
    /// When this version was first stored, if the page says so.
    pub stored: Option<UnixTime>,
    pub attributes: Option<Box<Attributes>>,
}

/// The part of a row that is in the first frame of its page.
#[derive(Serialize, Deserialize)]
struct Body {
    path: String,
    len: u64,
    etag: String,
    mode: Option<u32>,
    modified: Option<(i64, u32)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    problem: Option<String>,
}

/// The part that is in the skippable frame, which a stored page may lack.
type Extension = (Option<UnixTime>, Option<Box<Attributes>>);

/// What a snapshot knows of a file, and a stored entry does not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    /// The numbers of the user and the group.
    pub owner: (u32, u32),
    /// Hard links to one file all have the first of their paths here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// Extended attributes, with their values in hexadecimal. ACLs are among them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub extended: BTreeMap<String, String>,
}

impl Row {
    fn join(body: Body, (stored, attributes): Extension) -> Self {
        Self {
            path: body.path,
            len: body.len,
            etag: body.etag,
            mode: body.mode,
            modified: body.modified,
            problem: body.problem,
            stored,
            attributes,
        }
    }

    fn split(self) -> (Body, Extension) {
        let body = Body {
            path: self.path,
            len: self.len,
            etag: self.etag,
            mode: self.mode,
            modified: self.modified,
            problem: self.problem,
        };
        (body, (self.stored, self.attributes))
    }

    pub(crate) fn unread(path: String, why: &str) -> Self {
        Self {
            path,
            problem: Some(why.into()),
            ..Self::default()
        }
    }

    /// Whether both show the same state of a path, as far as both know it.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let facts = |it: &Self| (it.len, it.mode, it.modified);
        let attributes = self.attributes.as_ref().zip(other.attributes.as_ref());
        (&self.etag, &self.problem) == (&other.etag, &other.problem)
            && facts(self) == facts(other)
            && attributes.is_none_or(|(one, other)| one == other)
    }

    /// Whether it is a file or a link, and was read.
    pub fn is_file(&self) -> bool {
        self.problem.is_none() && !self.path.ends_with('/')
    }
}

/// A row with its bytes.
#[derive(Debug, Clone)]
pub struct Item {
    pub row: Row,
    pub extents: Vec<Extent>,
}

/// The last path of a page.
pub fn end(page: &Entry) -> &str {
    &page.etag
}

/// A page that this release cannot decode gives one row, which says so.
pub fn items(page: &Entry) -> Vec<Item> {
    let unknown = "it and the files before it are listed in an unknown format";
    let rows = rows(page).unwrap_or_else(|| vec![Row::unread(end(page).into(), unknown)]);
    let mut offset = 0;
    let with_bytes = |row: Row| {
        let extents = page.slice(offset..offset + row.len);
        offset += row.len;
        Item { row, extents }
    };
    rows.into_iter().map(with_bytes).collect()
}

fn rows(page: &Entry) -> Option<Vec<Row>> {
    let frames = &page.inline.as_ref()?.0;
    let first_len = zstd_safe::find_frame_compressed_size(frames).ok()?;
    let (first, rest) = frames.split_at_checked(first_len)?;
    let bodies: Vec<Body> = decode(first)?;
    let extensions: Vec<Extension> = match rest.strip_prefix(&SKIPPABLE) {
        Some(skipped) => decode(skipped.get(size_of::<u32>()..)?)?,
        None => Vec::new(),
    };
    let mut extensions = extensions.into_iter();
    let join = |body| Row::join(body, extensions.next().unwrap_or_default());
    Some(bodies.into_iter().map(join).collect())
}

fn decode<T: Serialize + DeserializeOwned>(frame: &[u8]) -> Option<T> {
    let len = zstd_safe::get_frame_content_size(frame).ok()??;
    let plain = zstd::bulk::decompress(frame, LISTING_BYTES_MAX.min(len as usize)).ok()?;
    cbor::decode(&plain, LISTING_BYTES_MAX).ok()
}

/// Cuts sorted items into pages.
#[derive(Default)]
pub struct Writer {
    pages: Vec<(PageId, Arc<Entry>)>,
    rows: Vec<Row>,
    /// Has the extents of `rows`.
    open: Entry,
}

impl Writer {
    pub fn push(&mut self, Item { row, extents }: Item) -> io::Result<()> {
        let is_large = row.len > SHARED_BYTES_MAX;
        if is_large {
            self.cut()?;
        }
        let is_last = is_large || Hash::of(row.path.as_bytes()).0[0] < CUT_BELOW;
        extents.into_iter().for_each(|it| self.open.push(it));
        self.rows.push(row);
        if is_last || self.rows.len() == ROWS_MAX {
            self.cut()?;
        }
        Ok(())
    }

    fn cut(&mut self) -> io::Result<()> {
        let (bodies, extensions): (Vec<_>, Vec<_>) = self.rows.drain(..).map(Row::split).unzip();
        let Some(last) = bodies.last() else {
            return Ok(());
        };
        let listing = cbor::encode(&bodies);
        let extensions = cbor::encode(&extensions);
        let compress = |plain| zstd::bulk::compress(plain, zstd::DEFAULT_COMPRESSION_LEVEL);
        let skipped = compress(&extensions)?;
        let skipped_len = (skipped.len() as u32).to_le_bytes();
        let frames = [&compress(&listing)?[..], &SKIPPABLE, &skipped_len, &skipped].concat();
        let page = Entry {
            etag: last.path.clone(),
            inline: Some(Box::new(Bytes(frames))),
            ..mem::take(&mut self.open)
        };
        let Hash(hash) = Hash::of(&[listing, extensions].concat());
        let id = *hash.first_chunk().expect("an id is shorter than a hash");
        self.pages.push((id, Arc::new(page)));
        Ok(())
    }

    pub fn finish(mut self) -> io::Result<Vec<(PageId, Arc<Entry>)>> {
        self.cut().map(|()| self.pages)
    }
}
