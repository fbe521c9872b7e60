//! The hash of as much of a job's joined output as was streamed. The report at the job's end need
//! not read that part again.

use crate::compute::results::FilteredResults;
use blake3::Hasher;
use pocketmesh_protocol::FinalTask;
use pocketmesh_types::JobId;
use std::io;

/// The first results of a job, as they were when they were read.
#[derive(Debug, Clone, Default)]
pub struct Prefix {
    /// The number of results.
    pub tasks: usize,
    /// Has been fed the hashes of their standard outputs.
    ids: Hasher,
    /// Has been fed those outputs.
    pub bytes: Hasher,
}

impl Prefix {
    /// Counts the next result. The caller adds its output to `bytes`.
    pub fn note(&mut self, result: &FinalTask) {
        let stdout = result.outcome.map(|outcome| outcome.stdout);
        self.ids.update(stdout.unwrap_or_default().id.as_bytes());
        self.tasks += 1;
    }

    /// Whether `results` begin with the same outputs. They do not if one was corrected since.
    pub fn begins(&self, results: &FilteredResults, job: &JobId) -> io::Result<bool> {
        let mut now = Self::default();
        for result in results.of_job(job).take(self.tasks) {
            now.note(&result?);
        }
        Ok(now.ids.finalize() == self.ids.finalize())
    }
}
