//! Makes the programs and inputs of a job survive a power cut. specs/protocol/jobs.md §2.
//!
//! Syncing a blob takes two syncs: of its file, and of its folder. The job's record is synced in
//! any case. So small blobs go into that record instead. They need no file: the store has them in
//! memory for as long as the job, and a start reads them from the record.

use crate::compute::parts::{InputReader, PartError};
use pocketmesh_blobs::{Store, store::PutError};
use pocketmesh_types::{BlobId, Bytes, JobId, JobSpec, Output};

/// The bytes of all blobs in one record. They stay in the journal for as long as the job. *Guess*.
const RECORDED_BYTES_MAX: u64 = 4 << 10;

/// Syncs the blobs of a job, except for some small ones, which it returns for the job's record.
/// Blocks on the disk.
pub fn secure(
    store: &Store,
    job: &JobSpec,
    reduce: Option<BlobId>,
    names: Output,
) -> Result<Vec<Bytes>, PartError> {
    let programs = job.programs().map(|program| program.id);
    let mut ids: Vec<BlobId> = reduce.into_iter().chain(programs).collect();
    if job.has_inputs() {
        let (_, sources) = InputReader::new(store.clone()).open(job.inputs)?;
        ids.push(job.inputs.id);
        ids.extend(sources.blobs().iter().map(|source| source.id));
    }
    // The names only explain. Those of a job that runs again may be gone.
    if store.readable_len(names.id).is_some() {
        ids.push(names.id);
    }
    let mut room = RECORDED_BYTES_MAX;
    let mut recorded = Vec::new();
    for id in ids.into_iter().filter(|&id| !store.is_durable(id)) {
        match store
            .readable_len(id)
            .filter(|len| (1..=room).contains(len))
        {
            Some(len) => {
                recorded.push(Bytes(store.get(id, len)?));
                room -= len;
            }
            None => store.sync(id)?,
        }
    }
    Ok(recorded)
}

/// Makes the blobs in a job's record readable, until the job is removed.
pub fn keep(store: &Store, job: &JobId, recorded: &[Bytes]) {
    for blob in recorded {
        store.keep_in_memory(&blob.0, job.0);
    }
}

/// Gives those of a job that continues files again, from which workers can fetch a program.
pub fn restore(store: &Store, recorded: &[Bytes]) -> Result<(), PutError> {
    recorded
        .iter()
        .try_for_each(|blob| store.put(&blob.0).map(drop))
}
