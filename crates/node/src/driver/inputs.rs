//! Reads the inputs of our own tasks and checks, on other threads than the event loop's.

use super::{Driver, LoopError, PartsRead};
use crate::compute::{
    parts::{self, InputsRead},
    results::ResultFilter,
};
use pocketmesh_protocol::{Check, compute::Input};
use pocketmesh_types::{BlobId, JobId, Output, TaskIndex};

impl Driver {
    pub(super) fn read_parts(&self, job: JobId, table: Output, tasks: Vec<TaskIndex>) {
        let reader = self.input_reader.clone();
        self.read_inputs(job, move || reader.read(parts::owner(&job), table, &tasks));
    }

    pub(super) fn release_parts(&self, job: JobId, blobs: Vec<BlobId>) {
        let owner = parts::owner(&job);
        for blob in blobs {
            self.store.unpin(blob, owner);
        }
    }

    pub(super) fn read_checks(&self, job: JobId, table: Output, checks: Vec<Check>) {
        let reader = self.input_reader.clone();
        let results = self.results.filtered(ResultFilter::all());
        self.read_inputs(job, move || {
            reader.read_checks(&job, table, &results, &checks)
        });
    }

    fn read_inputs(&self, job: JobId, read: impl FnOnce() -> InputsRead + Send + 'static) {
        let done = self.parts.clone();
        // Sending fails only when the daemon stops.
        tokio::task::spawn_blocking(move || done.blocking_send((job, read())).ok());
    }

    pub(super) async fn on_parts_read(&mut self, read: PartsRead) -> Result<(), LoopError> {
        let (job, InputsRead { parts, problem }) = read;
        if parts.iter().any(|(_, input)| input.is_none()) && self.is_out_of_space().await? {
            return Ok(());
        }
        if let Some(problem) = problem {
            self.job_notes.note_once(
                job,
                format!("tasks cannot be run, because their input is not available: {problem}"),
            );
        }
        self.tell(Input::PartsRead { job, parts }).await
    }
}
