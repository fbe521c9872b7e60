//! The blobs of one upload: read as one stream, and replaced if tasks are to read other bytes.

use super::SplitError;
use pocketmesh_api::submit::SEGMENT_BYTES;
use pocketmesh_blobs::{Durability, Store, store::Writer};
use pocketmesh_types::{Hash, Output, limits};
use std::{
    fs::File,
    io::{self, BufReader, Read},
    mem, slice,
};

/// The size of the pieces in which an input is written, and of parts that are worth a thread.
pub const PIECE_BYTES: usize = 256 << 10;

/// Reads blobs one after the other.
pub struct Joined<'a> {
    store: &'a Store,
    later: slice::Iter<'a, Output>,
    file: Option<File>,
}

impl<'a> Joined<'a> {
    pub fn open(store: &'a Store, blobs: &'a [Output]) -> BufReader<Self> {
        let joined = Self {
            store,
            later: blobs.iter(),
            file: None,
        };
        BufReader::with_capacity(64 << 10, joined)
    }
}

impl Read for Joined<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            if let Some(file) = &mut self.file
                && let read @ 1.. = file.read(buffer)?
            {
                return Ok(read);
            }
            let Some(blob) = self.later.next() else {
                return Ok(0);
            };
            let (file, _) = self.store.open_file(blob.id).map_err(io::Error::other)?;
            self.file = Some(file);
        }
    }
}

/// Collects the parts of files in blobs, each of which ends where a part ends. As long as the
/// parts repeat the uploaded blobs byte for byte, it uses those and writes nothing.
pub struct Rewriter<'a> {
    store: &'a Store,
    /// New blobs are pinned for it, so that later ones cannot evict them.
    owner: Hash,
    /// The uploaded blobs from the current one on, and their bytes. `None` once the parts differ.
    same: Option<(&'a [Output], BufReader<Joined<'a>>)>,
    writer: Option<Writer>,
    /// The uploaded bytes that are being compared, or else the bytes that wait for the writer.
    buffer: Vec<u8>,
    /// The length of the current blob so far.
    len: u64,
    blobs: Vec<Output>,
}

impl<'a> Rewriter<'a> {
    pub fn new(store: &'a Store, owner: Hash, uploaded: &'a [Output]) -> Self {
        Self {
            store,
            owner,
            same: Some((uploaded, Joined::open(store, uploaded))),
            writer: None,
            buffer: Vec::new(),
            len: 0,
            blobs: Vec::new(),
        }
    }

    /// Appends to the current part.
    pub fn write(&mut self, bytes: &[u8]) -> Result<(), SplitError> {
        let len = self.len + bytes.len() as u64;
        if !self.is_repeated(bytes, len)? {
            self.diverge()?;
            self.buffer.extend_from_slice(bytes);
            if self.buffer.len() >= PIECE_BYTES {
                self.writer = Some(self.flush()?);
            }
        }
        self.len = len;
        Ok(())
    }

    /// Whether the current blob still has room for these bytes.
    pub fn has_room(&self, bytes: &[u8]) -> bool {
        self.len + bytes.len() as u64 <= limits::BLOB_BYTES_MAX
    }

    pub fn end_part(&mut self) -> Result<(), SplitError> {
        match &mut self.same {
            Some((uploaded, _)) if uploaded[0].len == self.len => {
                self.blobs.extend(uploaded.split_off_first());
                self.len = 0;
                Ok(())
            }
            None if self.len >= SEGMENT_BYTES => self.end_blob(),
            _ => Ok(()),
        }
    }

    /// Returns the blobs that hold all parts.
    pub fn finish(mut self) -> Result<Vec<Output>, SplitError> {
        if self.len > 0 {
            self.diverge()?;
            self.end_blob()?;
        }
        Ok(self.blobs)
    }

    /// Whether the current uploaded blob goes on with `bytes`, which end at `end`.
    fn is_repeated(&mut self, bytes: &[u8], end: u64) -> io::Result<bool> {
        match &mut self.same {
            Some(([current, ..], uploaded)) if end <= current.len => {
                self.buffer.resize(bytes.len(), 0);
                uploaded.read_exact(&mut self.buffer)?;
                Ok(self.buffer == bytes)
            }
            _ => Ok(false),
        }
    }

    /// Stops comparing, and copies what the current blob has in common with the uploaded one.
    fn diverge(&mut self) -> Result<(), SplitError> {
        let Some((uploaded, _)) = self.same.take() else {
            return Ok(());
        };
        self.buffer.clear();
        let mut common = Joined::open(self.store, uploaded).take(self.len);
        loop {
            let mut piece = common.by_ref().take(PIECE_BYTES as u64);
            if piece.read_to_end(&mut self.buffer)? == 0 {
                return Ok(());
            }
            self.writer = Some(self.flush()?);
        }
    }

    /// Empties the buffer into the writer of the current blob, and hands that out.
    fn flush(&mut self) -> Result<Writer, SplitError> {
        let mut writer = match self.writer.take() {
            Some(writer) => writer,
            None => self.store.writer(limits::BLOB_BYTES_MAX)?,
        };
        writer.write(&self.buffer)?;
        self.buffer.clear();
        Ok(writer)
    }

    fn end_blob(&mut self) -> Result<(), SplitError> {
        let id = self.flush()?.finish(Durability::Refetchable)?;
        self.store.pin(id, self.owner);
        let len = mem::take(&mut self.len);
        self.blobs.push(Output { id, len });
        Ok(())
    }
}
