//! The daemon's executor and blobs, for a service that runs tasks outside jobs.

use futures::future::BoxFuture;
use pocketmesh_api::{Answer, SubmitJob};
use pocketmesh_blobs::Store;
use pocketmesh_types::{BlobId, Hash};
use pocketmesh_wire::task_receipt::Execution;

/// Runs single tasks where the files of jobs are loaded already. Nothing reaches the journal.
pub trait Runner: Send + Sync {
    /// Runs a compiled program with kernels, within what the owner gives to others. Dropping the
    /// future stops the task. It fails as `busy` if it gets hardly any processor time.
    fn run(&self, task: Task) -> BoxFuture<'_, Answer<Ran>>;

    /// Frees the memory of a loaded file, or of all. It frees that of one file again after the
    /// running jobs, whose next tasks load it anew.
    fn unload(&self, file: Option<BlobId>) -> BoxFuture<'_, Answer<()>>;

    /// The blobs that tasks read.
    fn store(&self) -> &Store;
}

/// Pins the blobs that the owner has named. A neighbour may learn that this device has them.
pub fn owner_of_named_blobs() -> Hash {
    Hash::of(b"pocketmesh all named blobs")
}

/// Takes a piece of standard output with its offset. If the task begins again, so do the offsets.
type OnOutput = Box<dyn Fn(usize, &[u8]) + Send + Sync>;

/// A job of one task.
pub struct Task {
    pub job: SubmitJob,
    pub input: Vec<u8>,
    pub is_for_fleet: bool,
    pub on_output: OnOutput,
}

/// A task that has an outcome.
pub struct Ran {
    pub execution: Execution,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}
