//! The bytes of all files of a tree, one behind the other. specs/protocol/memory.md §1.

use crate::blob::Blob;
use crate::cache::Cacheable;
use crate::shared_bytes::SharedBytes;
use pocketmesh_types::limits::WASM_PAGE_BYTES;
use pocketmesh_types::{BlobId, Tree};
use std::io::{self, Read, Write};
use std::ops::Range;

/// A file of this size begins at a page, so that it can be mapped. The gaps add at most 7 %.
pub(crate) const LARGE_BYTES: u64 = 1 << 20;

/// Opens one file of a tree.
pub(crate) type Open<'a> = &'a dyn Fn(BlobId) -> io::Result<Blob>;

/// The contents of the files in a task's [`Tree`]. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Contents(pub(crate) SharedBytes);

impl Contents {
    /// Reads the files. If the system allows it, tasks can then map them into their memory.
    pub fn load(tree: &Tree, open: Open<'_>) -> io::Result<Self> {
        SharedBytes::new(len(tree), &|to| write(tree, open, to)).map(Self)
    }

    /// Reads the files as on a system that cannot map them. This changes no outcome.
    pub fn on_heap(tree: &Tree, open: Open<'_>) -> io::Result<Self> {
        SharedBytes::on_heap(len(tree), &|to| write(tree, open, to)).map(Self)
    }

    /// Whether they have the length that this tree's contents have.
    pub(crate) fn fits(&self, tree: &Tree) -> bool {
        self.0.len() == len(tree)
    }

    /// The bytes of each file of a tree that [fits](Self::fits).
    pub(crate) fn files(&self, tree: &Tree) -> impl Iterator<Item = SharedBytes> {
        layout(tree).map(|place| {
            self.0
                .slice(place.start as usize, (place.end - place.start) as usize)
        })
    }
}

impl Cacheable for Contents {
    fn bytes(&self) -> usize {
        self.0.len()
    }
}

/// The hash of a tree's list.
pub(crate) fn id(tree: &Tree) -> BlobId {
    BlobId::of(tree.to_text().as_bytes())
}

/// The length of a tree's contents, with the gaps.
pub(crate) fn len(tree: &Tree) -> usize {
    let end = layout(tree).last().map_or(0, |place| place.end);
    usize::try_from(end).unwrap_or(usize::MAX)
}

/// Writes a tree's contents piece by piece.
pub(crate) fn write(tree: &Tree, open: Open<'_>, to: &mut dyn Write) -> io::Result<()> {
    let mut end = 0;
    for (file, place) in tree.files().iter().zip(layout(tree)) {
        io::copy(&mut io::repeat(0).take(place.start - end), to)?;
        let len = file.content.len;
        let blob = open(file.content.id)?;
        if blob.len() != len || io::copy(&mut blob.take(len), to)? != len {
            let why = format!("its file {} does not have {len} bytes", file.content.id);
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        end = place.end;
    }
    Ok(())
}

/// Where each file lies.
fn layout(tree: &Tree) -> impl Iterator<Item = Range<u64>> {
    tree.files().iter().scan(0u64, |end, file| {
        let len = file.content.len;
        let alignment = if len < LARGE_BYTES {
            1
        } else {
            WASM_PAGE_BYTES
        };
        let start = end.checked_next_multiple_of(alignment).unwrap_or(u64::MAX);
        *end = start.saturating_add(len);
        Some(start..*end)
    })
}
