//! Which inputs of a lease to request now, so that no slot waits for its next one.
//! specs/protocol/leases.md §3.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use pocketmesh_types::{BlobId, TaskIndex};

/// Inputs requested ahead of the running tasks, for each slot: the next task's, and one more.
const AHEAD_PER_SLOT: usize = 2;
/// The most inputs requested ahead, however short the tasks are. A requester that delivers none of
/// them occupies no more of our fetches. Guess.
const AHEAD_MAX: usize = 256;

/// The input of a task, before we request it.
#[derive(Debug)]
struct Unrequested {
    task: TaskIndex,
    blob: BlobId,
    /// In bytes.
    len: u64,
}

/// An input that is being fetched.
#[derive(Debug, Default)]
struct Awaited {
    /// The tasks that need it.
    tasks: Vec<TaskIndex>,
    /// The number of the lease's finished tasks when it was requested.
    finished: usize,
}

/// The inputs of a lease that are not here yet.
#[derive(Debug, Default)]
pub struct Prefetch {
    /// In the order of their tasks.
    unrequested: VecDeque<Unrequested>,
    awaited: BTreeMap<BlobId, Awaited>,
    /// The number of the lease's finished tasks.
    finished: usize,
    /// How many tasks have recently finished while one input was being fetched.
    finished_per_fetch: usize,
}

impl Prefetch {
    /// Adds the input of a task. It has `len` bytes.
    pub fn add(&mut self, task: TaskIndex, blob: BlobId, len: u64) {
        self.unrequested.push_back(Unrequested { task, blob, len });
    }

    /// The inputs to request now, with their lengths, if `ready` tasks have theirs. These are as
    /// many as the slots need, and twice as many as tasks finish while one input is being fetched.
    pub fn next(&mut self, ready: usize, slots: usize) -> Vec<(BlobId, u64)> {
        let ahead = (AHEAD_PER_SLOT * slots + 2 * self.finished_per_fetch)
            .min(AHEAD_MAX.max(AHEAD_PER_SLOT * slots));
        let mut fetches = Vec::new();
        while ready + self.awaited.len() < ahead
            && let Some(Unrequested { task, blob, len }) = self.unrequested.pop_front()
        {
            let awaited = self.awaited.entry(blob).or_default();
            if awaited.tasks.is_empty() {
                awaited.finished = self.finished;
                fetches.push((blob, len));
            }
            awaited.tasks.push(task);
        }
        fetches
    }

    /// The inputs that we have requested.
    pub fn awaited(&self) -> impl Iterator<Item = BlobId> {
        self.awaited.keys().copied()
    }

    /// An input has arrived. Returns the tasks that need it.
    pub fn on_arrived(&mut self, blob: &BlobId) -> Vec<TaskIndex> {
        let Some(awaited) = self.awaited.remove(blob) else {
            return Vec::new();
        };
        // The average falls slowly. An input that was already here says nothing about how long the
        // next one takes.
        let finished_per_fetch = self.finished - awaited.finished;
        self.finished_per_fetch =
            finished_per_fetch.max(self.finished_per_fetch - self.finished_per_fetch.div_ceil(16));
        awaited.tasks
    }

    /// An input could not be found. Returns the tasks that need it.
    pub fn on_unavailable(&mut self, blob: &BlobId) -> Vec<TaskIndex> {
        self.awaited.remove(blob).unwrap_or_default().tasks
    }

    /// A task of the lease has finished, with or without an input.
    pub fn on_task_finished(&mut self) {
        self.finished += 1;
    }

    /// Forgets the inputs that only these tasks need.
    pub fn forget(&mut self, tasks: &BTreeSet<TaskIndex>) {
        self.unrequested
            .retain(|input| !tasks.contains(&input.task));
        self.awaited.retain(|_, awaited| {
            awaited.tasks.retain(|task| !tasks.contains(task));
            !awaited.tasks.is_empty()
        });
    }
}
