//! The tasks that run here once more, because our first run has refuted a claim.
//! specs/protocol/verification.md §7.
//!
//! One run does not prove a worker wrong: our own host may have made the mistake.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{Outcome, PeerId, TaskIndex};

/// The second runs of a job, at most one for each task at a time.
#[derive(Debug, Default)]
pub struct SecondRuns {
    open: BTreeMap<TaskIndex, SecondRun>,
    /// The workers that two runs have refuted. No acquittal of another claim would lift their ban.
    confirmed: BTreeSet<PeerId>,
}

/// A run of ours that has to be repeated.
#[derive(Debug)]
pub struct SecondRun {
    /// The outcome of the first run.
    pub(crate) first: Outcome,
    /// The workers whose claims that run has refuted.
    pub(crate) refuted: Vec<PeerId>,
    is_running: bool,
}

impl SecondRuns {
    /// Our run of a task, with the outcome `first`, has refuted a claim of this worker.
    pub fn request(&mut self, task: TaskIndex, first: Outcome, worker: PeerId) {
        if self.confirmed.contains(&worker) {
            return;
        }
        let run = self.open.entry(task).or_insert(SecondRun {
            first,
            refuted: Vec::new(),
            is_running: false,
        });
        run.refuted.push(worker);
    }

    /// A second run had the outcome of the first. Drops the waiting runs that no longer matter.
    pub fn confirm(&mut self, run: SecondRun) {
        self.confirmed.extend(run.refuted);
        let is_confirmed = |worker: &PeerId| self.confirmed.contains(worker);
        self.open
            .retain(|_, run| run.is_running || !run.refuted.iter().all(is_confirmed));
    }

    /// Whether no second run waits or is under way.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether the second run of this task waits or is under way.
    pub fn contains(&self, task: TaskIndex) -> bool {
        self.open.contains_key(&task)
    }

    /// Gives up the second run of a task. Its refutations stand.
    pub fn withdraw(&mut self, task: TaskIndex) {
        self.open.remove(&task);
    }

    /// The tasks whose second run has not started.
    pub fn waiting(&self) -> impl Iterator<Item = TaskIndex> + '_ {
        let waiting = self.open.iter().filter(|(_, run)| !run.is_running);
        waiting.map(|(&task, _)| task)
    }

    /// Starts the first of these tasks that is ready to run.
    pub fn start(&mut self, is_ready: impl Fn(TaskIndex) -> bool) -> Option<TaskIndex> {
        let task = self.waiting().find(|&task| is_ready(task))?;
        self.open.get_mut(&task)?.is_running = true;
        Some(task)
    }

    /// A run of ours has ended. `None` if it was no second run.
    pub fn finish(&mut self, task: TaskIndex) -> Option<SecondRun> {
        if !self.open.get(&task)?.is_running {
            return None;
        }
        self.open.remove(&task)
    }
}
