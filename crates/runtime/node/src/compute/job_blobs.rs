//! Makes the programs and inputs of a job survive a power cut. specs/protocol/jobs.md §2.
//!
//! Syncing a blob takes two syncs: of its file, and of its folder. The job's record is synced in
//! any case. So small blobs go into that record instead, and a start restores them from there.

use crate::compute::parts::{InputReader, PartError};
use crate::compute::pins;
use pocketmesh_blobs::{Store, store::PutError};
use pocketmesh_protocol::compute::job::view::JobView;
use pocketmesh_types::{BlobId, Bytes, JobSpec};

/// The bytes of all blobs in one record. They stay in the journal for as long as the job. *Guess*.
const RECORDED_BYTES_MAX: u64 = 4 << 10;

/// Syncs the blobs of a job, except for some small ones, which it returns for the job's record.
/// Blocks on the disk.
pub fn secure(
    store: &Store,
    job: &JobSpec,
    reduce: Option<BlobId>,
) -> Result<Vec<Bytes>, PartError> {
    let programs = job.programs().map(|program| program.id);
    let mut ids: Vec<BlobId> = reduce.into_iter().chain(programs).collect();
    if job.has_inputs() {
        let (_, sources) = InputReader::new(store.clone()).open(job.inputs)?;
        ids.push(job.inputs.id);
        ids.extend(sources.blobs().iter().map(|source| source.id));
    }
    let mut room = RECORDED_BYTES_MAX;
    let mut recorded = Vec::new();
    for id in ids.into_iter().filter(|&id| !store.is_durable(id)) {
        match store.len(id).filter(|len| (1..=room).contains(len)) {
            Some(len) => {
                recorded.push(Bytes(store.get(id, len)?));
                room -= len;
            }
            None => store.sync(id)?,
        }
    }
    Ok(recorded)
}

/// Stores and pins the blobs from the record of a job that continues.
pub fn restore(store: &Store, job: JobView<'_>, recorded: &[Bytes]) -> Result<(), PutError> {
    for blob in recorded {
        store.put(&blob.0)?;
    }
    // Without the table, the replay could not pin the sources.
    pins::pin_inputs(store, job.spec(), &job.id());
    Ok(())
}
