//! Checkpoints. A new segment begins with a summary of the old one and replaces it.
//! specs/protocol/journal.md §6.
//!
//! The new segment is written and synced under a temporary name, the old one gets its archive name,
//! and a single rename exchanges the two. A crash finds one or the other, and both hold everything
//! that was acknowledged. After a failure before the rename the old segment stays in use.

use super::{BoxError, FILE_NAME, Failure, random, replay::read_records, segments};
use crate::reserve::{Reserve, WithReserve};
use pocketmesh_io::{
    atomic_file::Access,
    files::{Files, OpenFile, write_all},
};
use pocketmesh_ledger::journal::{Chain, Extent, Header};
use pocketmesh_types::Hash;
use std::{io, path::PathBuf};

/// The name of the next segment until it replaces the old one.
pub(super) const NEXT_NAME: &str = "journal.next";
/// A checkpoint is due after this many records that it would replace by a sum. Each of them costs a
/// start 0.1 to 0.2 ms, because its signatures are verified.
pub const REPLACED_MAX: u64 = 4096;
/// A long checkpoint is expensive to write, so it must replace more records: one for every 4 KiB
/// that it would copy.
const BYTES_PER_REPLACED: u64 = 4 << 10;
/// A checkpoint is also due after this many bytes of records, or as many as it would copy.
const GROWTH_BYTES: u64 = 32 << 20;
/// Size of one write.
const PIECE_BYTES: usize = 1 << 20;

/// Receives a record and its number.
pub type Visitor<'a> = dyn FnMut(u64, &[u8]) -> Result<(), BoxError> + 'a;

/// Passes all records of a segment to a visitor, in order, with their numbers. Can be called more
/// than once.
pub type Records<'a> =
    dyn FnMut(&mut dyn FnMut(u64, &[u8]) -> Result<(), BoxError>) -> Result<(), BoxError> + 'a;

/// Writes the contents of checkpoints. Implemented by the caller, who knows what records mean.
pub trait Condense: Send {
    /// How much the next checkpoint can drop because of this record: 1 if it replaces the record by
    /// a sum, and more if the record makes others obsolete.
    fn obsoletes(&self, payload: &[u8]) -> u64;

    /// How many bytes of this record every checkpoint has to copy, until a later record makes them
    /// obsolete. They postpone the next checkpoint.
    fn lasting_bytes(&self, _payload: &[u8]) -> usize {
        0
    }

    /// Passes to `put` the records of a checkpoint: everything in `records` that later records rely
    /// on. `chain` is the chain value after `records`. The journal is not written in the meantime.
    fn condense(
        &mut self,
        chain: Hash,
        records: &mut Records<'_>,
        put: &mut dyn FnMut(&[u8]) -> Result<(), BoxError>,
    ) -> Result<(), BoxError>;
}

/// How much a segment has grown since its checkpoint.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Growth {
    /// The size of the checkpoint, or that of the segment when the last attempt failed. Lasting
    /// bytes count here, and not in `bytes`.
    pub base: Extent,
    pub bytes: u64,
    /// Records after the checkpoint that the next one would replace.
    pub replaced: u64,
}

impl Growth {
    /// Whether a checkpoint is worth its cost.
    pub(super) fn is_due(&self) -> bool {
        self.replaced >= REPLACED_MAX.max(self.base.bytes / BYTES_PER_REPLACED)
            || self.bytes >= GROWTH_BYTES.max(self.base.bytes)
    }
}

/// Counts the records after a checkpoint while a segment is read.
#[derive(Debug, Default)]
pub(super) struct TailCounter {
    next: Option<u64>,
    is_in_checkpoint: bool,
    replaced: u64,
}

impl TailCounter {
    /// Counts a record. The seal at the end of a checkpoint uses up a sequence number, so the gap
    /// in the numbers marks that end.
    pub(super) fn count(&mut self, sequence: u64, obsoletes: u64) {
        self.is_in_checkpoint = self.next.map_or(sequence > 0, |next| {
            self.is_in_checkpoint && sequence == next
        });
        self.next = Some(sequence + 1);
        if !self.is_in_checkpoint {
            self.replaced += obsoletes;
        }
    }

    /// How many of them the next checkpoint replaces.
    pub(super) fn replaced(&self) -> u64 {
        self.replaced
    }
}

/// A segment that has replaced another.
pub(super) struct Rotated<D> {
    pub disk: D,
    pub chain: Chain,
    pub checkpoint: Extent,
}

/// What the writer knows about checkpoints. This hides the file system.
pub(super) trait Rotate<D>: Send {
    fn obsoletes(&self, payload: &[u8]) -> u64;
    fn lasting_bytes(&self, payload: &[u8]) -> usize;
    /// Takes a checkpoint of a journal that ends at `end`. Returns `None` if that failed and the
    /// old segment stays in use.
    fn rotate(&mut self, end: &Chain) -> Result<Option<Rotated<D>>, Failure>;
}

/// Takes checkpoints in a folder.
pub(super) struct Checkpoints<F, C> {
    pub files: F,
    pub folder: PathBuf,
    pub context: Hash,
    pub condense: C,
}

impl<F: Files + Send, C: Condense> Rotate<F::File> for Checkpoints<F, C> {
    fn obsoletes(&self, payload: &[u8]) -> u64 {
        self.condense.obsoletes(payload)
    }

    fn lasting_bytes(&self, payload: &[u8]) -> usize {
        self.condense.lasting_bytes(payload)
    }

    fn rotate(&mut self, end: &Chain) -> Result<Option<Rotated<F::File>>, Failure> {
        let journal = self.folder.join(FILE_NAME);
        let next = self.folder.join(NEXT_NAME);
        let rotated = match self.write_next(end) {
            Ok(rotated) => rotated,
            Err(error) => {
                tracing::warn!(
                    %error,
                    "failed to take a checkpoint; the journal continues without it"
                );
                // Report the first error, not that of the cleanup.
                let _ = self.files.remove(&next);
                return Ok(None);
            }
        };
        if let Err(error) = self.archive() {
            tracing::warn!(
                %error,
                "failed to archive the records before the checkpoint; their history is lost"
            );
        }
        // A failed rename may or may not have happened. If we continued, we might write to a file
        // that no longer has a name. So this failure is final.
        self.files
            .rename(&next, &journal)
            .map_err(|error| Failure::new("written", &error))?;
        self.files
            .sync_folder(&self.folder)
            .map_err(|error| Failure::new("synced", &error))?;

        Ok(Some(rotated))
    }
}

impl<F: Files, C: Condense> Checkpoints<F, C> {
    /// Writes and syncs the next segment.
    fn write_next(&mut self, end: &Chain) -> Result<Rotated<F::File>, BoxError> {
        let journal = self.folder.join(FILE_NAME);
        let next = self.folder.join(NEXT_NAME);
        if self.files.exists(&next)? {
            self.files.remove(&next)?;
        }
        let context = self.context;
        let first_sequence = end.next_sequence();
        let header = Header {
            context,
            genesis: Hash(random()?),
            first_sequence,
        };
        let mut segment = NewSegment::new(self.files.create(&next, Access::Owner)?, &header);
        let mut read = |visit: &mut Visitor<'_>| -> Result<(), BoxError> {
            let mut file = self.files.open(&journal)?;
            read_records(|piece| file.read(piece), context, visit)?;
            Ok(())
        };
        self.condense
            .condense(end.value(), &mut read, &mut |payload| segment.put(payload))?;
        segment.finish().map_err(BoxError::from)
    }

    /// Gives the journal its archive name in addition. The name remains when the next segment
    /// replaces the journal.
    fn archive(&self) -> Result<(), BoxError> {
        let journal = self.folder.join(FILE_NAME);
        let mut file = self.files.open(&journal)?;
        let first_sequence = segments::first_sequence(|bytes| file.read(bytes), self.context)?;
        let archived = self.folder.join(segments::archived_name(first_sequence));
        // A crash left this name behind. If the folder has been copied since, it is a separate
        // file, not a link.
        if self.files.exists(&archived)? {
            self.files.remove(&archived)?;
        }
        self.files.link(&journal, &archived)?;
        Ok(self.files.sync_folder(&self.folder)?)
    }
}

/// Lets the new segment use the reserve once it has replaced the old one. A checkpoint that is
/// being written does not use it.
pub(super) struct RotateWithReserve<D> {
    pub rotator: Box<dyn Rotate<D>>,
    pub reserve: Reserve,
}

impl<D> Rotate<WithReserve<D>> for RotateWithReserve<D> {
    fn obsoletes(&self, payload: &[u8]) -> u64 {
        self.rotator.obsoletes(payload)
    }

    fn lasting_bytes(&self, payload: &[u8]) -> usize {
        self.rotator.lasting_bytes(payload)
    }

    fn rotate(&mut self, end: &Chain) -> Result<Option<Rotated<WithReserve<D>>>, Failure> {
        let rotated = self.rotator.rotate(end)?;
        Ok(rotated.map(
            |Rotated {
                 disk,
                 chain,
                 checkpoint,
             }| {
                let disk = WithReserve {
                    disk,
                    reserve: self.reserve.clone(),
                };
                Rotated {
                    disk,
                    chain,
                    checkpoint,
                }
            },
        ))
    }
}

/// A new segment that is not in use yet.
struct NewSegment<D> {
    disk: D,
    chain: Chain,
    frames: Vec<u8>,
    written: Extent,
}

impl<D: OpenFile> NewSegment<D> {
    fn new(disk: D, header: &Header) -> Self {
        Self {
            disk,
            chain: Chain::new(header),
            frames: header.encode().to_vec(),
            written: Extent::default(),
        }
    }

    fn put(&mut self, payload: &[u8]) -> Result<(), BoxError> {
        self.chain.append(payload, &mut self.frames)?;
        self.written.records += 1;
        if self.frames.len() >= PIECE_BYTES {
            self.write()?;
        }
        Ok(())
    }

    fn write(&mut self) -> io::Result<()> {
        write_all(&mut self.disk, &self.frames)?;
        self.written.bytes += self.frames.len() as u64;
        self.frames.clear();
        Ok(())
    }

    /// Adds the seal and syncs the file. The seal claims that everything before it is on disk. That
    /// is true whenever anybody reads this file, since it gets its name only after the sync.
    fn finish(mut self) -> io::Result<Rotated<D>> {
        self.chain.mark_synced();
        self.chain.seal(&mut self.frames);
        self.write()?;
        self.disk.sync_all()?;
        self.chain.mark_synced();
        Ok(Rotated {
            disk: self.disk,
            chain: self.chain,
            checkpoint: self.written,
        })
    }
}
