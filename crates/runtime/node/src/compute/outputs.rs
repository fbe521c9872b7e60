//! Keeps the results of jobs together with the blobs that they name, and removes both.

use super::{
    attempts::file::AttemptFile,
    pins,
    results::{Results, pin_outputs},
};
use crate::blobs::trees;
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_protocol::{FinalTask, Item};
use pocketmesh_types::{JobId, Output};
use std::io;

/// The outputs of tasks. A job may have a million, so they are removed on other threads.
#[derive(Clone)]
pub struct Outputs {
    store: Store,
    results: Results,
}

impl Outputs {
    pub fn new(store: Store, results: Results) -> Self {
        Self { store, results }
    }

    pub fn results(&self) -> &Results {
        &self.results
    }

    /// Writes results to their files, and pins their blobs.
    pub fn keep(&self, job: &JobId, tasks: &[FinalTask]) -> io::Result<()> {
        pin_outputs(&self.store, job, tasks);
        self.results.put(job, tasks)
    }

    /// The outputs of a job need not be kept any more. Those of a job that its owner has fetched
    /// stay until their space is needed. Those of a removed job go now.
    pub fn release(&self, job: JobId, is_removed: bool) {
        let this = self.clone();
        spawn_blocking(move || {
            // On disk first: a start that finds outputs missing would otherwise drop their results,
            // and their workers would not be paid.
            if let Err(error) = this.results.release_blobs(&job) {
                tracing::warn!(%error, "failed to note that a job's outputs can go");
            }
            if is_removed {
                this.remove(&job);
            } else {
                this.store.unpin_all(job.0);
            }
        });
    }

    /// Removes everything that is stored because of a job, and that nobody else needs. Blocks.
    pub fn remove(&self, job: &JobId) {
        // The outputs of a job that its owner has fetched are not pinned, but may still be here.
        self.results.pin_readable(&self.store, job);
        let attempts = AttemptFile::of(&self.results, job);
        attempts.pin_failed(&self.store, job);
        if let Err(error) = attempts.remove() {
            tracing::warn!(%error, "failed to remove the attempts of a job");
        }
        self.store.forget_in_memory(job.0);
        for owner in pins::owners_of(job) {
            if let Err(error) = self.store.drop_all_of(owner) {
                tracing::warn!(%error, "failed to remove the blobs of a job");
            }
        }
        if let Err(error) = self.results.clear(job) {
            tracing::warn!(%error, "failed to remove the results of a job");
        }
    }

    /// Unpins the blobs of jobs that the journal has dropped, and removes their results.
    pub fn forget(&self, jobs: Vec<JobId>) {
        for owner in jobs.iter().flat_map(pins::owners_of) {
            self.store.unpin_all(owner);
        }
        let results = self.results.clone();
        spawn_blocking(move || {
            for job in &jobs {
                if let Err(error) = results.forget(job) {
                    tracing::warn!(%error, "failed to remove the results of an old job");
                }
            }
        });
    }

    /// Gives up the input or an output of a task that ran for another peer.
    pub fn discard(&self, item: Item, len: u64) {
        let store = self.store.clone();
        spawn_blocking(move || {
            let discarded = match item {
                Item::Blob(id) => store.discard(id),
                Item::Tree(id) => {
                    let mut contents = trees::contents(&store, Output { id, len }).into_iter();
                    contents.try_for_each(|content| store.discard(content.id))
                }
            };
            if let Err(error) = discarded {
                tracing::warn!(%error, "failed to remove the data of a finished task");
            }
        });
    }
}
