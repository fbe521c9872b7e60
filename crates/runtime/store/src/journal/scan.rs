//! Reads a journal without changing it. A daemon may be writing at the same time, and a torn tail
//! stays in place.

use super::{BoxError, FILE_NAME, OpenError, Segment};
use pocketmesh_types::Hash;
use std::path::Path;

/// The result of a scan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scanned {
    /// Records passed to the caller.
    pub records: u64,
    /// Bytes after the last complete record: torn by a crash, or being written right now.
    pub torn_bytes: u64,
    /// The number of the next record.
    pub next_sequence: u64,
    /// The chain value after the last record.
    pub chain: Hash,
}

/// Passes the last checkpoint and all records since then to `visit`, in order, with their numbers.
/// Takes no lock and changes nothing, so it also returns records that a daemon has written but not
/// synced yet. Blocks, so do not call it from an async task.
pub fn scan(
    folder: &Path,
    context: Hash,
    visit: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
) -> Result<Scanned, OpenError> {
    Segment::open(folder.join(FILE_NAME), context)?.scan(context, visit)
}
