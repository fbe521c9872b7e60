//! An entry as the index holds it. Most are of small files, and need no allocation of their own.

use crate::format::commit::{Entry, Extent};
use std::slice;

#[derive(Debug)]
pub enum Packed {
    Small {
        extent: Extent,
        md5: [u8; 16],
        mode: u16,
        seconds: i64,
        nanos: u32,
    },
    Other(Box<Entry>),
}

impl Packed {
    pub fn new(entry: Entry) -> Self {
        let small = Self::small(&entry).filter(|it| it.unpack() == entry);
        small.unwrap_or_else(|| Self::Other(entry.into()))
    }

    /// It may lack a part of the entry.
    fn small(entry: &Entry) -> Option<Self> {
        let mut md5 = [0; _];
        hex::decode_to_slice(&entry.etag, &mut md5).ok()?;
        let (seconds, nanos) = entry.modified?;
        Some(Self::Small {
            extent: *entry.extents.first()?,
            md5,
            mode: entry.mode?.try_into().ok()?,
            seconds,
            nanos,
        })
    }

    pub fn unpack(&self) -> Entry {
        match *self {
            Self::Small {
                extent,
                md5,
                mode,
                seconds,
                nanos,
            } => Entry {
                extents: vec![extent],
                etag: hex::encode(md5),
                mode: Some(mode.into()),
                modified: Some((seconds, nanos)),
                ..Entry::default()
            },
            Self::Other(ref entry) => Entry::clone(entry),
        }
    }

    /// `None` for a small file.
    pub fn as_entry(&self) -> Option<&Entry> {
        match self {
            Self::Small { .. } => None,
            Self::Other(entry) => Some(entry),
        }
    }

    pub fn extents(&self) -> &[Extent] {
        match self {
            Self::Small { extent, .. } => slice::from_ref(extent),
            Self::Other(entry) => &entry.extents,
        }
    }

    /// Estimates its length in a commit.
    pub fn encoded_bytes(&self) -> usize {
        match self {
            Self::Small { .. } => 100,
            Self::Other(entry) => encoded_bytes(entry),
        }
    }
}

/// Estimates the length of an entry in a commit.
pub fn encoded_bytes(entry: &Entry) -> usize {
    let headers = entry.headers.iter();
    let headers: usize = headers
        .map(|(name, value)| 4 + name.len() + value.len())
        .sum();
    let inline = entry.inline.as_ref().map_or(0, |it| it.0.len());
    48 + entry.etag.len() + 20 * entry.extents.len() + headers + inline
}
