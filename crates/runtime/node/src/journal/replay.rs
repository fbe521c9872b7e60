//! Reads a journal for the rest of the daemon. A visitor sees each entry in its present form,
//! whichever version of the data folder has written it.

use super::{Entry, condense::Condenser, version_1::translating};
use pocketmesh_store::{
    FolderLock, Journal,
    journal::{self, BoxError, OpenError, Opened, Scanned, Segment},
};
use pocketmesh_types::Hash;
use std::path::Path;

/// Calls `look` with each entry since the last checkpoint in the data folder `dir`. Takes no lock.
pub fn entries(dir: &Path, context: Hash, mut look: impl FnMut(Entry)) -> Result<(), OpenError> {
    let visit = translating(|_, payload| {
        look(Entry::decode(payload)?);
        Ok(())
    });
    journal::scan(dir, context, visit).map(drop)
}

/// Calls `visit` with the number and the bytes of each entry of one segment.
pub fn segment(
    segment: &mut Segment,
    context: Hash,
    visit: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
) -> Result<Scanned, OpenError> {
    segment.scan(context, translating(visit))
}

/// The same for the newest segment, which it then opens for appending.
pub fn open(
    lock: &FolderLock,
    context: Hash,
    condenser: Condenser,
    visit: impl FnMut(u64, &[u8]) -> Result<(), BoxError>,
) -> Result<Opened, OpenError> {
    Journal::open_with_checkpoints(lock, context, translating(visit), condenser)
}
