//! Reads a journal for the rest of the daemon. A visitor sees each entry in its present form,
//! whichever version of the data folder has written it.

use super::{Entry, condense::Condenser, version_1::translating};
use pocketmesh_store::{
    FolderLock, Journal,
    journal::{self, BoxError, OpenError, Opened, Replayed, Scanned, Segment},
};
use pocketmesh_types::Hash;
use std::{
    mem,
    panic::resume_unwind,
    path::Path,
    sync::mpsc::{self, SyncSender},
    thread,
};

/// Entries pass between two threads in batches of this size, so that neither wakes up for each.
const BATCH_BYTES: usize = 64 << 10;

/// An entry with its number and its bytes.
pub struct Decoded {
    pub sequence: u64,
    pub entry: Entry,
    pub payload: Vec<u8>,
}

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

/// Calls `take` with each entry of the newest segment, which it then opens for appending.
///
/// Decoding is half of the work, so another thread reads ahead.
pub fn open(
    lock: &FolderLock,
    context: Hash,
    condenser: Condenser,
    take: impl FnMut(Decoded),
) -> Result<Opened, OpenError> {
    let (batches, decoded) = mpsc::sync_channel(1);
    let replayed = thread::scope(|scope| {
        let read = move || read_in_batches(lock, context, condenser, &batches);
        let reader = thread::Builder::new().spawn_scoped(scope, read);
        let reader = reader.map_err(|source| OpenError::Io {
            path: lock.path().to_owned(),
            source,
        })?;
        decoded.into_iter().flatten().for_each(take);
        reader.join().unwrap_or_else(|panic| resume_unwind(panic))
    })?;
    replayed.start()
}

fn read_in_batches(
    lock: &FolderLock,
    context: Hash,
    condenser: Condenser,
    batches: &SyncSender<Vec<Decoded>>,
) -> Result<Replayed, OpenError> {
    // The receiver leaves early only if it panics.
    let send = |batch| drop(batches.send(batch));
    let (mut batch, mut bytes) = (Vec::new(), 0);
    let decode = translating(|sequence, payload| {
        batch.push(Decoded {
            sequence,
            entry: Entry::decode(payload)?,
            payload: payload.to_vec(),
        });
        bytes += payload.len();
        if bytes >= BATCH_BYTES {
            send(mem::take(&mut batch));
            bytes = 0;
        }
        Ok(())
    });
    let replayed = Journal::replay(lock, context, decode, condenser);
    send(batch);
    replayed
}
