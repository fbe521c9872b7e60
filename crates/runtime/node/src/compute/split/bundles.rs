//! Puts many small files into one part, so that a program starts once for all of them.

use super::{
    SplitError,
    blobs::{Joined, PIECE_BYTES},
    lines::Rule,
    sources::{blobs_of, divide_file, files},
};
use pocketmesh_api::Source;
use pocketmesh_blobs::{Durability, Store, store::Writer};
use pocketmesh_types::{Hash, limits, tree};
use std::io::{self, BufWriter, Read, Write};

/// Joins `count` texts for each task. The `rule` must make one part of a whole file.
pub fn texts(
    store: &Store,
    owner: Hash,
    sources: &[Source],
    rule: Rule,
    count: u64,
) -> Result<Vec<Source>, SplitError> {
    let mut parts = Vec::new();
    let mut open: Option<(Bundle, Vec<u8>)> = None;
    for file in files(sources) {
        let layout = divide_file(store, owner, file, rule)?;
        if layout.blobs.is_empty() {
            continue;
        }
        let mut text = Joined::open(store, &layout.blobs);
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
            parts.push(full.finish(store, owner)?);
        }
        let (bundle, _) = match &mut open {
            Some(open) => open,
            None => {
                let mut bundle = Bundle::new(store, &file[0])?;
                bundle.write_all(&header).map_err(cause)?;
                open.insert((bundle, header))
            }
        };
        bundle.files += 1;
        io::copy(&mut text, bundle).map_err(cause)?;
    }
    if let Some((last, _)) = open {
        parts.push(last.finish(store, owner)?);
    }
    Ok(parts)
}

/// Packs `count` files into a tar archive for each task. It has no times and no owners.
pub fn archives(
    store: &Store,
    owner: Hash,
    sources: &[Source],
    count: u64,
) -> Result<Vec<Source>, SplitError> {
    let files: Vec<_> = files(sources).collect();
    let mut parts = Vec::new();
    for group in files.chunks(usize::try_from(count.max(1)).unwrap_or(usize::MAX)) {
        let mut bundle = Bundle::new(store, &group[0][0])?;
        bundle.files = group.len() as u64;
        let mut archive = tar::Builder::new(BufWriter::with_capacity(PIECE_BYTES, &mut bundle));
        for file in group {
            let blobs = blobs_of(store, file)?;
            let mut header = tar::Header::new_gnu();
            header.set_size(blobs.iter().map(|blob| blob.len).sum());
            header.set_mode(0o644);
            let path = Some(tree::contained(&file[0].name)).filter(|path| !path.is_empty());
            let path = path.unwrap_or_else(|| file[0].blob.to_string());
            archive
                .append_data(&mut header, path, Joined::open(store, &blobs))
                .map_err(cause)?;
        }
        archive
            .into_inner()
            .and_then(|mut rest| rest.flush())
            .map_err(cause)?;
        parts.push(bundle.finish(store, owner)?);
    }
    Ok(parts)
}

/// A part that is being written to a blob of its own.
struct Bundle {
    writer: Writer,
    /// The name of its first file.
    first: String,
    files: u64,
}

impl Bundle {
    fn new(store: &Store, first: &Source) -> Result<Self, SplitError> {
        Ok(Self {
            writer: store.writer(limits::BLOB_BYTES_MAX)?,
            first: first.name.clone(),
            files: 0,
        })
    }

    fn finish(self, store: &Store, owner: Hash) -> Result<Source, SplitError> {
        let len = self.writer.len();
        let blob = self.writer.finish(Durability::Refetchable)?;
        store.pin(blob, owner);
        let name = match self.files - 1 {
            0 => self.first,
            more => format!("{}+{more}", self.first),
        };
        Ok(Source { name, blob, len })
    }
}

impl Write for Bundle {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.writer.len() + bytes.len() as u64 > limits::BLOB_BYTES_MAX {
            return Err(io::Error::other(SplitError::TooLarge));
        }
        let written = self.writer.write(bytes);
        written.map_err(|error| io::Error::other(SplitError::Store(error)))?;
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
