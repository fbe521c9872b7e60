//! Writes batches to the disk: frame, write, sync, always in this order.
//! specs/protocol/journal.md §3.

use super::{Failure, writer::BATCH_BYTES_TARGET};
use pocketmesh_io::{
    files::{Disk, write_all},
    is_shortage,
};
use pocketmesh_ledger::journal::Chain;
use std::io;

/// A buffer that grew beyond this for one large record is shrunk.
const BUFFER_KEPT_BYTES: usize = 2 * BATCH_BYTES_TARGET;

/// The writing end of a journal's file. It must not be used after a failure.
pub(super) struct Log<D> {
    disk: D,
    chain: Chain,
    /// The frames of the current batch.
    frames: Vec<u8>,
}

impl<D: Disk> Log<D> {
    pub(super) fn new(disk: D, chain: Chain) -> Self {
        Self {
            disk,
            chain,
            frames: Vec::new(),
        }
    }

    /// Adds a record to the batch. `Journal::append` has checked its length.
    pub(super) fn add(&mut self, payload: &[u8]) {
        self.chain
            .append(payload, &mut self.frames)
            .expect("Journal::append has checked the length");
    }

    /// The chain value and the number of the next record.
    pub(super) fn chain(&self) -> &Chain {
        &self.chain
    }

    /// The length of the batch in bytes.
    pub(super) fn batch_bytes(&self) -> usize {
        self.frames.len()
    }

    /// Writes and syncs the batch. Its records may be acknowledged once this has returned.
    pub(super) fn commit(&mut self) -> Result<(), Failure> {
        write_all(&mut self.disk, &self.frames).map_err(|error| Failure::new("written", &error))?;
        self.disk
            .sync()
            .map_err(|error| Failure::new("synced", &error))?;
        self.chain.mark_synced();
        self.frames.clear();
        self.frames.shrink_to(BUFFER_KEPT_BYTES);
        Ok(())
    }

    /// Marks an orderly end of the journal.
    pub(super) fn seal(&mut self) -> Result<(), Failure> {
        self.chain.seal(&mut self.frames);
        self.commit()
    }
}

impl Failure {
    pub(super) fn new(step: &'static str, error: &io::Error) -> Self {
        Self {
            step,
            reason: error.to_string(),
            // A checkpoint opens files, so a lack of descriptors needs the same restart.
            disk_full: is_shortage(error),
        }
    }
}
