//! The daemon's executor and blobs, for a service that runs tasks outside jobs.

use futures::future::BoxFuture;
use pocketmesh_api::{Answer, SubmitJob};
use pocketmesh_wire::task_receipt::Execution;

/// Runs single tasks where the files of jobs are loaded already. Nothing reaches the journal.
pub trait Runner: Send + Sync {
    /// Runs a compiled program with kernels, within what the owner gives to others. Dropping the
    /// future stops the task. It fails as `busy` if it gets hardly any processor time.
    fn run(&self, task: Task) -> BoxFuture<'_, Answer<Ran>>;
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
