//! Keeps the blobs with which native tasks outlast an absence: their checkpoints, and outputs that
//! wait for their requester. specs/protocol/native.md §5.

use crate::blobs::{access::for_requesters, trees};
use pocketmesh_blobs::Store;
use pocketmesh_io::spawn_blocking;
use pocketmesh_protocol::{
    Peer,
    compute::{job::view::JobView, jobs::Jobs},
};
use pocketmesh_types::{BlobId, Checkpoint, Hash, JobId, Outcome, Output, TaskIndex};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

/// How long a peer may go on downloading a checkpoint that a newer one has replaced. *Guess*.
const DOWNLOAD_MAX: Duration = Duration::from_secs(600);
/// A large one gets more time, for a quarter of a DSL line. Otherwise none would ever arrive.
const SLOWEST_BYTES_PER_SECOND: u64 = 32 << 10;

/// Pins the newest checkpoint of each task, and discards the others.
pub struct CheckpointBlobs {
    store: Store,
    known: Vec<Known>,
    undelivered: Undelivered,
}

/// A checkpoint that is not discarded yet.
struct Known {
    files: Output,
    bytes: u64,
    needed: Instant,
}

/// What this device holds for the requesters of native tasks.
#[derive(Default, PartialEq)]
struct Undelivered {
    checkpoints: Vec<Output>,
    outcomes: Vec<Outcome>,
}

impl CheckpointBlobs {
    /// Pins the checkpoints of the jobs that continue after a start, or may be run again.
    pub fn new(store: Store, jobs: &Jobs) -> Self {
        let mut this = Self {
            store,
            known: Vec::new(),
            undelivered: Undelivered::default(),
        };
        for job in jobs.iter() {
            if job.is_running() {
                for (&task, checkpoint) in job.checkpoints().saved() {
                    this.keep(&job.id(), task, checkpoint);
                }
            } else if jobs.releases().get(&job.id()).is_none() {
                this.keep_for_rerun(job);
            }
        }
        this
    }

    /// A checkpoint has entered the store.
    pub fn on_saved(&mut self, files: Output, bytes: u64) {
        self.known.push(Known {
            files,
            bytes,
            needed: Instant::now(),
        });
    }

    /// Keeps this checkpoint of a task of our own in place of the last, also through a power cut.
    pub fn keep(&mut self, job: &JobId, task: TaskIndex, checkpoint: &Checkpoint) {
        let files = checkpoint.files;
        if files.is_empty() {
            return self.release(job, task);
        }
        self.pin_only(owner(job, task), &blobs_of(&self.store, files));
        self.on_saved(files, checkpoint.bytes);
        let store = self.store.clone();
        spawn_blocking(move || {
            let mut blobs = blobs_of(&store, files).into_iter();
            if let Err(error) = blobs.try_for_each(|id| store.sync(id)) {
                tracing::warn!(%error, "failed to sync a checkpoint");
            }
        });
    }

    /// A job has ended. What its tasks have saved stays for as long as its outputs.
    pub fn keep_for_rerun(&mut self, job: JobView<'_>) {
        for (&task, checkpoint) in job.checkpoints().saved() {
            trees::pin(&self.store, checkpoint.files, job.id().0);
            self.release(&job.id(), task);
            self.known.retain(|known| known.files != checkpoint.files);
        }
    }

    pub fn release(&self, job: &JobId, task: TaskIndex) {
        self.store.unpin_all(owner(job, task));
    }

    /// Pins what requesters have yet to fetch. Until then, it is the last that the store evicts.
    pub fn pin_undelivered(&mut self, peer: &Peer) {
        let undelivered = Undelivered::of(peer);
        if undelivered != self.undelivered {
            self.pin_only(for_requesters(), &undelivered.blobs(&self.store));
            self.undelivered = undelivered;
        }
    }

    /// Discards the checkpoints that are no longer pinned. They would push useful blobs out.
    pub fn sweep(&mut self, is_serving: bool) {
        let outdated = self.known.extract_if(.., |known| {
            if self.store.is_pinned(known.files.id) {
                known.needed = Instant::now();
                return false;
            }
            let transfer = Duration::from_secs(known.bytes / SLOWEST_BYTES_PER_SECOND);
            !is_serving || known.needed.elapsed() > DOWNLOAD_MAX.max(transfer)
        });
        for Known { files, .. } in outdated {
            let store = self.store.clone();
            spawn_blocking(move || {
                let mut blobs = blobs_of(&store, files).into_iter();
                if let Err(error) = blobs.try_for_each(|id| store.discard(id)) {
                    tracing::warn!(%error, "failed to remove an old checkpoint");
                }
            });
        }
    }

    /// A blob that stays is never without its pin.
    fn pin_only(&self, owner: Hash, blobs: &BTreeSet<BlobId>) {
        blobs.iter().for_each(|&id| self.store.pin(id, owner));
        for id in self.store.pinned_by(owner) {
            if !blobs.contains(&id) {
                self.store.unpin(id, owner);
            }
        }
    }
}

impl Undelivered {
    fn of(peer: &Peer) -> Self {
        let mut all = Self::default();
        let leases = peer.taken_leases().map(|(_, lease)| lease);
        for lease in leases.filter(|lease| lease.terms().job().is_native()) {
            all.checkpoints
                .extend(lease.backlog().checkpoints().map(|it| it.files));
            for task in lease.results().undelivered_tasks() {
                let result = lease.results().claimed(task);
                all.outcomes.extend(result.map(|it| it.outcome));
            }
        }
        all
    }

    fn blobs(&self, store: &Store) -> BTreeSet<BlobId> {
        let streams = self
            .outcomes
            .iter()
            .flat_map(|it| [it.stdout.id, it.stderr.id]);
        let lists = self
            .outcomes
            .iter()
            .map(|it| &it.files)
            .chain(&self.checkpoints);
        lists
            .flat_map(|&list| blobs_of(store, list))
            .chain(streams)
            .collect()
    }
}

/// A list, and the files that it names.
fn blobs_of(store: &Store, list: Output) -> BTreeSet<BlobId> {
    let files = trees::contents(store, list).into_iter().map(|it| it.id);
    files.chain([list.id]).collect()
}

fn owner(job: &JobId, task: TaskIndex) -> Hash {
    Hash::of_parts(
        "pocketmesh checkpoint of a task 1",
        &[job.as_bytes(), &task.to_le_bytes()],
    )
}
