//! The workers on whose word each final result rests. specs/protocol/verification.md §6.

use alloc::collections::{BTreeMap, BTreeSet};
use pocketmesh_types::{PeerId, RangeSet, TaskIndex};

/// Who has computed the final results that this device has not computed itself.
///
/// The word of a refuted worker is worth nothing. So a result is *doubted* once all workers that
/// have computed it are refuted, and its task has to run again.
#[derive(Debug, Default)]
pub struct Reliance {
    by_worker: BTreeMap<PeerId, RangeSet>,
    /// The results that only one worker has computed.
    single: RangeSet,
    ran_once: u64,
    refuted: BTreeSet<PeerId>,
    /// Each result is listed under one of its workers. No set is empty.
    doubted: BTreeMap<PeerId, RangeSet>,
}

impl Reliance {
    /// The number of results that ran only once. It outlasts [`clear`](Self::clear).
    pub fn ran_once(&self) -> u64 {
        self.ran_once
    }

    /// A result is final on the word of these workers.
    pub fn add(&mut self, task: TaskIndex, workers: &[PeerId]) {
        let Some(&first) = workers.first() else {
            return;
        };
        for &worker in workers {
            self.by_worker.entry(worker).or_default().insert(task);
        }
        if workers.len() == 1 && self.single.insert(task) {
            self.ran_once += 1;
        }
        if workers.iter().all(|worker| self.refuted.contains(worker)) {
            self.doubted.entry(first).or_default().insert(task);
        }
    }

    /// One more worker agrees with a final result, such as one whose copy came late.
    pub fn confirm(&mut self, task: TaskIndex, worker: PeerId) {
        let has = |tasks: &RangeSet| tasks.contains(task);
        // A result that this device has computed rests on nobody.
        if self.by_worker.get(&worker).is_some_and(has) || !self.by_worker.values().any(has) {
            return;
        }
        self.by_worker.entry(worker).or_default().insert(task);
        if !self.refuted.contains(&worker) {
            self.end_doubt(task);
        }
    }

    /// A result is no longer final, or another has replaced it.
    pub fn remove(&mut self, task: TaskIndex) {
        for tasks in self.by_worker.values_mut() {
            tasks.remove(task);
        }
        if self.single.remove(task) {
            self.ran_once -= 1;
        }
        self.end_doubt(task);
    }

    fn end_doubt(&mut self, task: TaskIndex) {
        self.doubted.retain(|_, tasks| {
            tasks.remove(task);
            !tasks.is_empty()
        });
    }

    /// Whether any result rests on the word of this worker, alone or with others.
    pub fn has(&self, worker: &PeerId) -> bool {
        let tasks = self.by_worker.get(worker);
        tasks.is_some_and(|tasks| !tasks.is_empty())
    }

    /// A worker is refuted. That also concerns its results that are still on their way to the disk.
    pub fn on_refuted(&mut self, worker: PeerId) {
        if !self.refuted.insert(worker) {
            return;
        }
        let tasks = self.by_worker.get(&worker).into_iter();
        let tasks = tasks.flat_map(RangeSet::iter);
        let doubted: RangeSet = tasks.filter(|&task| !self.is_backed(task)).collect();
        if !doubted.is_empty() {
            self.doubted.insert(worker, doubted);
        }
    }

    /// Whether a worker that is not refuted has computed a result.
    fn is_backed(&self, task: TaskIndex) -> bool {
        let mut workers = self.by_worker.iter();
        workers.any(|(worker, tasks)| tasks.contains(task) && !self.refuted.contains(worker))
    }

    /// The results that only refuted workers have computed, each under one of these workers.
    pub fn doubted(&self) -> &BTreeMap<PeerId, RangeSet> {
        &self.doubted
    }

    /// Forgets the tasks: the job has ended.
    pub fn clear(&mut self) {
        *self = Self {
            ran_once: self.ran_once,
            ..Self::default()
        };
    }
}
