//! Writes the table that says which bytes are the input of which task. specs/protocol/jobs.md §8.

use super::{Problem, SplitError};
use pocketmesh_blobs::{Durability, Store, store::Writer};
use pocketmesh_types::parts::{Part, ROW_BYTES, SOURCE_BYTES, Sources};
use pocketmesh_types::{BlobId, Hash, Output, TaskIndex, limits};
use std::io::{self, BufRead};

/// The size of the batches in which rows are written.
const ROWS_BYTES: usize = 64 << 10;
/// The largest table, with as many tasks and source blobs as there can be.
const TABLE_BYTES_MAX: u64 = limits::TASKS_PER_JOB_MAX as u64 * ROW_BYTES
    + limits::SOURCES_PER_JOB_MAX as u64 * SOURCE_BYTES
    + 16;

/// The inputs of a job's tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitInput {
    /// The table of all parts, a blob in the store.
    pub table: Output,
    /// The blobs from which the parts are cut.
    pub sources: Sources,
    pub tasks: TaskIndex,
    /// The longest part, in bytes.
    pub longest: u64,
}

/// A table that is being written.
pub struct Table {
    store: Store,
    /// `None` while all of the table is in `rows`. A short one gets no file.
    writer: Option<Writer>,
    rows: Vec<u8>,
    sources: Sources,
    tasks: TaskIndex,
    longest: u64,
    /// The offset of the next part.
    next: u64,
}

impl Table {
    pub fn new(store: &Store, sources: Sources) -> Self {
        Self {
            store: store.clone(),
            writer: None,
            rows: sources.to_bytes(),
            sources,
            tasks: 0,
            longest: 0,
            next: 0,
        }
    }

    /// Adds the part that follows the last one.
    pub fn add(&mut self, id: BlobId, len: u64) -> Result<(), SplitError> {
        if self.tasks == limits::TASKS_PER_JOB_MAX {
            return Err(Problem::TooMany.into());
        }
        if len > limits::BLOB_BYTES_MAX {
            return Err(SplitError::TooLarge);
        }
        let start = self.next;
        self.rows.extend(Part { id, start, len }.to_bytes());
        if self.rows.len() >= ROWS_BYTES {
            self.writer = Some(self.flush()?);
        }
        self.tasks += 1;
        self.longest = self.longest.max(len);
        self.next += len;
        Ok(())
    }

    /// Reads and adds parts with these lengths.
    pub fn add_read(
        &mut self,
        mut bytes: impl BufRead,
        lens: impl Iterator<Item = u64>,
    ) -> Result<(), SplitError> {
        let mut hasher = blake3::Hasher::new();
        for len in lens {
            hasher.reset();
            while hasher.count() < len {
                let piece = bytes.fill_buf()?;
                let taken = (len - hasher.count()).min(piece.len() as u64) as usize;
                if taken == 0 {
                    return Err(SplitError::Read(io::ErrorKind::UnexpectedEof.into()));
                }
                hasher.update(&piece[..taken]);
                bytes.consume(taken);
            }
            self.add(BlobId(Hash(*hasher.finalize().as_bytes())), len)?;
        }
        Ok(())
    }

    /// Empties the rows into the writer, and hands that out.
    fn flush(&mut self) -> Result<Writer, SplitError> {
        let mut writer = match self.writer.take() {
            Some(writer) => writer,
            None => self.store.writer(TABLE_BYTES_MAX)?,
        };
        writer.write(&self.rows)?;
        self.rows.clear();
        Ok(writer)
    }

    pub fn finish(mut self, durability: Durability) -> Result<SplitInput, SplitError> {
        let table = if self.writer.is_none() && durability == Durability::Refetchable {
            Output {
                id: self.store.put_in_memory(&self.rows)?,
                len: self.rows.len() as u64,
            }
        } else {
            let writer = self.flush()?;
            let len = writer.len();
            let id = writer.finish(durability)?;
            Output { id, len }
        };
        Ok(SplitInput {
            table,
            sources: self.sources,
            tasks: self.tasks,
            longest: self.longest,
        })
    }
}
