//! Puts many small files into one part, so that a program starts once for all of them.

use super::{
    SplitError,
    blobs::Joined,
    lines::{self, Rule},
    sources::{Upload, uploads},
};
use pocketmesh_api::Source;
use pocketmesh_api::pack::{Pack, SMALL_FILE_BYTES_MAX};
use pocketmesh_blobs::{Durability, Store, store::Writer};
use pocketmesh_types::{Hash, limits, tree};
use std::io::{self, Read, Write};

/// Joins `count` texts for each task. The `rule` must make one part of a whole file.
pub fn texts(
    store: &Store,
    owner: Hash,
    sources: &[Source],
    rule: Rule,
    count: u64,
) -> Result<Vec<Source>, SplitError> {
    let mut parts = Parts::new(store, owner);
    let mut open: Option<(Bundle<'_>, Vec<u8>)> = None;
    for sources in uploads(sources) {
        let upload = Upload::of(store, sources)?;
        let divided = lines::divide(store, owner, &upload, rule)?;
        let mut texts = Joined::open(store, &divided.blobs);
        for (file, layout) in upload.files.iter().zip(&divided.layouts) {
            if layout.lens.is_empty() {
                continue;
            }
            let mut text = texts.by_ref().take(layout.bytes());
            let mut header = Vec::new();
            if rule.repeats_header {
                text.by_ref()
                    .take(layout.header_len)
                    .read_to_end(&mut header)?;
            }
            // Rows must never stand below the header of other columns.
            if let Some((full, _)) =
                open.take_if(|(bundle, its)| bundle.files >= count || *its != header)
            {
                parts.add(full)?;
            }
            let (bundle, _) = match &mut open {
                Some(open) => open,
                None => {
                    let mut bundle = Bundle::new(store, file.name);
                    bundle.write_all(&header).map_err(cause)?;
                    open.insert((bundle, header))
                }
            };
            bundle.files += 1;
            io::copy(&mut text, bundle).map_err(cause)?;
        }
    }
    if let Some((last, _)) = open {
        parts.add(last)?;
    }
    parts.finish()
}

/// Packs `count` files into a tar archive for each task. It has no times and no owners.
pub fn archives(
    store: &Store,
    owner: Hash,
    sources: &[Source],
    count: u64,
) -> Result<Vec<Source>, SplitError> {
    let mut parts = Parts::new(store, owner);
    let mut open: Option<tar::Builder<Bundle<'_>>> = None;
    for sources in uploads(sources) {
        let upload = Upload::of(store, sources)?;
        let mut bytes = Joined::open(store, &upload.blobs);
        for file in &upload.files {
            if let Some(full) = open.take_if(|archive| archive.get_ref().files >= count) {
                parts.add(full.into_inner().map_err(cause)?)?;
            }
            let archive =
                open.get_or_insert_with(|| tar::Builder::new(Bundle::new(store, file.name)));
            archive.get_mut().files += 1;
            let mut header = tar::Header::new_gnu();
            header.set_size(file.len);
            header.set_mode(0o644);
            let path = Some(tree::contained(file.name)).filter(|path| !path.is_empty());
            let path = path.unwrap_or_else(|| file.blob.to_string());
            archive
                .append_data(&mut header, path, bytes.by_ref().take(file.len))
                .map_err(cause)?;
        }
    }
    if let Some(last) = open {
        parts.add(last.into_inner().map_err(cause)?)?;
    }
    parts.finish()
}

/// Stores finished bundles. Small ones share blobs, because each blob of a job has to be synced.
struct Parts<'a> {
    store: &'a Store,
    /// New blobs are pinned for it, so that later ones cannot evict them.
    owner: Hash,
    stored: Vec<Source>,
    pack: Pack,
}

impl<'a> Parts<'a> {
    fn new(store: &'a Store, owner: Hash) -> Self {
        Self {
            store,
            owner,
            stored: Vec::new(),
            pack: Pack::default(),
        }
    }

    fn add(&mut self, bundle: Bundle<'_>) -> Result<(), SplitError> {
        let name = match bundle.files - 1 {
            0 => bundle.first,
            more => format!("{}+{more}", bundle.first),
        };
        let Some(mut writer) = bundle.writer else {
            self.pack.add(name, &bundle.buffer);
            if self.pack.is_full() {
                self.store_pack()?;
            }
            return Ok(());
        };
        self.store_pack()?;
        writer.write(&bundle.buffer)?;
        let len = writer.len();
        let blob = writer.finish(Durability::Refetchable)?;
        self.store.pin(blob, self.owner);
        self.stored.push(Source {
            name,
            blob,
            len,
            files: Vec::new(),
        });
        Ok(())
    }

    fn store_pack(&mut self) -> Result<(), SplitError> {
        if let Some((source, bytes)) = self.pack.take() {
            self.store.pin(source.blob, self.owner);
            self.store.put(&bytes)?;
            self.stored.push(source);
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Vec<Source>, SplitError> {
        self.store_pack()?;
        Ok(self.stored)
    }
}

/// A part that is being written. It gets a blob of its own when it outgrows its buffer.
struct Bundle<'a> {
    store: &'a Store,
    writer: Option<Writer>,
    /// The bytes behind those of the writer.
    buffer: Vec<u8>,
    /// The name of its first file.
    first: String,
    files: u64,
}

impl<'a> Bundle<'a> {
    fn new(store: &'a Store, first: &str) -> Self {
        Self {
            store,
            writer: None,
            buffer: Vec::new(),
            first: first.into(),
            files: 0,
        }
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), SplitError> {
        let buffered = (self.buffer.len() + bytes.len()) as u64;
        if self.writer.as_ref().map_or(0, Writer::len) + buffered > limits::BLOB_BYTES_MAX {
            return Err(SplitError::TooLarge);
        }
        self.buffer.extend_from_slice(bytes);
        if buffered > SMALL_FILE_BYTES_MAX {
            let writer = match &mut self.writer {
                Some(writer) => writer,
                none => none.insert(self.store.writer(limits::BLOB_BYTES_MAX)?),
            };
            writer.write(&self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }
}

impl Write for Bundle<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.append(bytes).map_err(io::Error::other)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Recovers the error of a [`Bundle`], so that a full store is reported as one.
fn cause(error: io::Error) -> SplitError {
    error.downcast().unwrap_or_else(SplitError::Read)
}
