//! Joins small input files in one blob. A blob for each would cost a request and several syncs.

use crate::submit::{PackedFile, Source};
use pocketmesh_types::BlobId;

/// A longer file is a blob of its own. *Guess*: its bytes then cost about as much as its request.
pub const SMALL_FILE_BYTES_MAX: u64 = 256 << 10;
/// A pack is in memory as a whole, and ends with the file that makes it so long.
const PACK_BYTES: usize = 8 << 20;

/// Consecutive files of an input, and their bytes.
#[derive(Debug, Default)]
pub struct Pack {
    bytes: Vec<u8>,
    files: Vec<PackedFile>,
}

impl Pack {
    pub fn add(&mut self, name: String, bytes: &[u8]) {
        let len = bytes.len() as u64;
        self.files.push(PackedFile { name, len });
        self.bytes.extend_from_slice(bytes);
    }

    pub fn is_full(&self) -> bool {
        self.bytes.len() >= PACK_BYTES
    }

    /// Empties the pack. Returns the source for a job, and the bytes to store for it, unless the
    /// pack has no file.
    pub fn take(&mut self) -> Option<(Source, Vec<u8>)> {
        let Self { bytes, mut files } = std::mem::take(self);
        let name = match files.len() {
            0 => return None,
            1 => files.remove(0).name,
            _ => String::new(),
        };
        let source = Source {
            name,
            blob: BlobId::of(&bytes),
            len: bytes.len() as u64,
            files,
        };
        Some((source, bytes))
    }
}
