//! The files that the sources of an input make up.

use super::SplitError;
use pocketmesh_api::Source;
use pocketmesh_blobs::Store;
use pocketmesh_types::{BlobId, Output};

/// Blobs that hold whole files and nothing else: one file in any number of blobs, or several files
/// in one.
pub struct Upload<'a> {
    pub blobs: Vec<Output>,
    pub files: Vec<File<'a>>,
}

/// The next `len` bytes of an [`Upload`].
pub struct File<'a> {
    pub name: &'a str,
    pub len: u64,
    /// The blob in which it begins.
    pub blob: BlobId,
}

/// The sources of each upload.
pub fn uploads(sources: &[Source]) -> impl Iterator<Item = &[Source]> {
    // If a client names no source, none of them continues another.
    let is_named = |source: &Source| !(source.name.is_empty() && source.files.is_empty());
    let has_names = sources.first().is_some_and(is_named);
    sources.chunk_by(move |last, next| has_names && last.files.is_empty() && !is_named(next))
}

impl<'a> Upload<'a> {
    /// `sources` is an item of [`uploads`], or a single source.
    pub fn of(store: &Store, sources: &'a [Source]) -> Result<Self, SplitError> {
        let blobs = blobs_of(store, sources)?;
        let len: u64 = blobs.iter().map(|blob| blob.len).sum();
        let first = &sources[0];
        let file = |name: &'a str, len| File {
            name,
            len,
            blob: first.blob,
        };
        if first.files.is_empty() {
            let files = vec![file(&first.name, len)];
            return Ok(Self { blobs, files });
        }
        let packed = first.files.iter();
        let files = Vec::from_iter(packed.map(|packed| file(&packed.name, packed.len)));
        let lens = files.iter().map(|file| file.len);
        if lens.fold(0, u64::saturating_add) != len {
            return Err(SplitError::PackLength(first.blob));
        }
        Ok(Self { blobs, files })
    }
}

impl File<'_> {
    pub fn shown(&self) -> String {
        match self.name {
            "" => format!("blob {}", self.blob),
            "-" => "standard input".into(),
            name => name.into(),
        }
    }
}

pub fn blobs_of(store: &Store, sources: &[Source]) -> Result<Vec<Output>, SplitError> {
    let blob = |source: &Source| {
        let id = source.blob;
        let len = store.readable_len(id).ok_or(SplitError::NoBlob(id))?;
        Ok(Output { id, len })
    };
    sources.iter().map(blob).collect()
}
