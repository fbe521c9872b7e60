//! The final results that only one worker has computed. specs/protocol/verification.md §6.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{PeerId, RangeSet, TaskIndex};

/// Which final results rest on the word of which worker. If a worker is refuted, its word is worth
/// nothing, and these tasks have to run again.
#[derive(Debug, Default)]
pub struct SingleRuns {
    by_worker: BTreeMap<PeerId, RangeSet>,
    count: u64,
    refuted: BTreeSet<PeerId>,
}

impl SingleRuns {
    /// The number of such results. It outlasts [`clear`](Self::clear).
    pub fn count(&self) -> u64 {
        self.count
    }

    /// A result of this worker is final without a second run.
    pub fn add(&mut self, worker: PeerId, task: TaskIndex) {
        self.count += u64::from(self.by_worker.entry(worker).or_default().insert(task));
    }

    /// Another result has replaced that of a task.
    pub fn replace(&mut self, task: TaskIndex) {
        for tasks in self.by_worker.values_mut() {
            self.count -= u64::from(tasks.remove(task));
        }
    }

    /// These results of a worker are no longer final.
    pub fn remove(&mut self, worker: &PeerId, removed: &RangeSet) {
        if let Some(tasks) = self.by_worker.get_mut(worker) {
            self.count -= removed.iter().filter(|&task| tasks.remove(task)).count() as u64;
        }
    }

    /// Whether any result rests on the word of this worker.
    pub fn has(&self, worker: &PeerId) -> bool {
        self.by_worker.get(worker).is_some_and(|it| !it.is_empty())
    }

    /// A worker is refuted. That also concerns its results that are still on their way to the disk.
    pub fn on_refuted(&mut self, worker: PeerId) {
        self.refuted.insert(worker);
    }

    /// The results of refuted workers.
    pub fn doubted(&self) -> Vec<(PeerId, &RangeSet)> {
        let refuted = self.refuted.iter().filter(|worker| self.has(worker));
        refuted.map(|it| (*it, &self.by_worker[it])).collect()
    }

    /// Forgets the tasks: the job has ended.
    pub fn clear(&mut self) {
        self.by_worker.clear();
        self.refuted.clear();
    }
}
