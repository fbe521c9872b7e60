//! Hashes a job's joined output while it is streamed. The report at the job's end then need not
//! read all of it again.

use crate::results::{self, FilteredResults};
use blake3::Hasher;
use parking_lot::Mutex;
use pocketmesh_blobs::Store;
use pocketmesh_protocol::FinalTask;
use pocketmesh_types::JobId;
use std::{
    io::{self, Read},
    sync::Arc,
};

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
    fn note(&mut self, result: &FinalTask) {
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

/// What one stream has sent of a job's output. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Follower(Arc<Mutex<Prefix>>);

impl Follower {
    /// Reads the output of the next results. All of it must be passed to [`hash`](Self::hash)
    /// before the next call.
    pub fn read(&self, results: &FilteredResults, job: &JobId, store: Store) -> impl Read + use<> {
        let prefix = Arc::clone(&self.0);
        let note = move |result: io::Result<_>| result.inspect(|read| prefix.lock().note(read));
        results::join(results.of_job(job).map(note), store)
    }

    /// Takes the next bytes that were read. Long pieces are hashed faster than single outputs.
    pub fn hash(&self, piece: &[u8]) {
        self.0.lock().bytes.update(piece);
    }

    /// What has been sent. It is valid only between two readers.
    pub fn prefix(&self) -> Prefix {
        self.0.lock().clone()
    }
}
