//! Reads a journal when it is opened, and cuts off a torn tail.

use super::{BoxError, OpenError, Recovered, checkpoint::Growth};
use pocketmesh_io::files::OpenFile;
use pocketmesh_ledger::journal::{Chain, End, ReadError, Reader};
use pocketmesh_types::Hash;
use std::{io, path::Path};

/// Size of one read: large enough for sequential speed, small enough for a phone.
const PIECE_BYTES: usize = 256 << 10;

/// An [`OpenError`] without its path.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReplayError {
    #[error(transparent)]
    Io(io::Error),
    #[error(transparent)]
    Unreadable(ReadError),
    #[error("record {0}: {1}")]
    Rejected(u64, BoxError),
}

impl ReplayError {
    pub(super) fn at(self, path: &Path) -> OpenError {
        let path = path.to_owned();
        match self {
            Self::Io(source) => OpenError::Io { path, source },
            Self::Unreadable(source) => OpenError::Unreadable { path, source },
            Self::Rejected(sequence, source) => OpenError::Rejected {
                path,
                sequence,
                source,
            },
        }
    }
}

impl From<io::Error> for ReplayError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl From<ReadError> for ReplayError {
    fn from(error: ReadError) -> Self {
        Self::Unreadable(error)
    }
}

/// Passes every record of a journal to `visit`, in order, with its number. Returns how many there
/// were and where they end.
pub(super) fn read_records(
    mut read: impl FnMut(&mut [u8]) -> io::Result<usize>,
    context: Hash,
    mut visit: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
) -> Result<(u64, End), ReplayError> {
    let mut reader = Reader::new(context);
    let mut records = 0;
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let count = read(&mut piece)?;
        if count == 0 {
            return Ok((records, reader.finish()?));
        }
        reader.feed(&piece[..count]);
        while let Some(record) = reader.next()? {
            visit(record.sequence, &record.payload)
                .map_err(|source| ReplayError::Rejected(record.sequence, source))?;
            records += 1;
        }
    }
}

/// Passes every record to `replay`, cuts off a torn tail, and positions the file for the next
/// frame.
pub(super) fn replay(
    file: &mut impl OpenFile,
    context: Hash,
    replay: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
) -> Result<(Recovered, Chain, Growth), ReplayError> {
    file.sync_and_drop_cache()?;
    let (records, end) = read_records(|piece| file.read(piece), context, replay)?;
    let End {
        chain,
        good_bytes,
        torn_bytes,
        checkpoint,
        ..
    } = end;
    if torn_bytes > 0 {
        tracing::warn!(
            good_bytes,
            torn_bytes,
            "cut off a batch that was being written when the daemon stopped"
        );
        file.truncate(good_bytes)?;
        file.sync_all()?;
    }
    file.seek(good_bytes)?;
    let next_sequence = chain.next_sequence();
    let value = chain.value();
    let recovered = Recovered {
        records,
        truncated_bytes: torn_bytes,
        next_sequence,
        chain: value,
        created: false,
    };
    let growth = Growth {
        base: checkpoint,
        bytes: good_bytes - checkpoint.bytes,
        replaced: 0,
    };
    Ok((recovered, chain, growth))
}
