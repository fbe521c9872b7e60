//! The audit windows, as the journals of requesters have them: which results each window holds, and
//! when they become final.
//!
//! Checkers judge the protocol by this code, so it is written from specs/protocol/verification.md
//! and shares nothing with the protocol.

use pocketmesh_protocol::{
    FinalTask,
    compute::{Record, verification::audit::batches::BatchId},
};
use pocketmesh_types::{JobId, PeerId, TaskIndex};
use std::collections::{BTreeMap, BTreeSet};

/// A window that is neither final nor void.
#[derive(Debug, Clone, Default)]
struct Window {
    owner: Option<PeerId>,
    results: BTreeMap<TaskIndex, FinalTask>,
}

/// The windows of all jobs.
#[derive(Debug, Default)]
pub struct Journal {
    windows: BTreeMap<JobId, BTreeMap<BatchId, Window>>,
}

impl Journal {
    /// Applies a record that is now on disk. Returns the results that it makes final.
    pub fn take(&mut self, record: &Record) -> Option<(JobId, Vec<FinalTask>)> {
        match record {
            Record::Final { job, tasks } => {
                let windows = self.windows.entry(*job).or_default();
                for task in tasks {
                    windows
                        .values_mut()
                        .for_each(|held| drop(held.results.remove(&task.task)));
                }
                Some((*job, tasks.clone()))
            }
            Record::Delivered {
                job,
                window,
                worker,
                tasks,
                ..
            } => {
                let held = self
                    .windows
                    .entry(*job)
                    .or_default()
                    .entry(*window)
                    .or_default();
                held.owner = Some(*worker);
                held.results
                    .extend(tasks.iter().map(|task| (task.task, task.clone())));
                None
            }
            Record::WindowFinal { job, window } => {
                let held = self.windows.get_mut(job)?.remove(window)?;
                Some((*job, held.results.into_values().collect()))
            }
            Record::Refuted { job, worker, .. } | Record::BrokeOff { job, worker } => {
                let windows = self.windows.entry(*job).or_default();
                windows.retain(|_, held| held.owner != Some(*worker));
                None
            }
            Record::Closed { job, .. } => {
                self.windows.remove(job);
                None
            }
            _ => None,
        }
    }

    /// Forgets the windows of these jobs.
    pub fn forget(&mut self, jobs: &BTreeSet<JobId>) {
        self.windows.retain(|job, _| !jobs.contains(job));
    }

    /// How many results a window holds.
    pub fn len_of(&self, job: &JobId, window: BatchId) -> usize {
        self.windows
            .get(job)
            .and_then(|windows| windows.get(&window))
            .map_or(0, |held| held.results.len())
    }

    /// The worker whose results a window holds.
    pub fn owner_of(&self, job: &JobId, window: BatchId) -> Option<PeerId> {
        self.windows.get(job)?.get(&window)?.owner
    }
}
