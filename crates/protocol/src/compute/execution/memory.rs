//! How much memory the tasks of other peers may take together. specs/leases.md §4.

use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Reverse;
use pocketmesh_types::{BlobId, JobSpec};

/// The memory that one task may take, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Footprint {
    limit: u64,
    /// The part of the limit that the job's files take. All tasks with that tree share them.
    shared: u64,
    /// `None` for an empty list. Nobody reads that, so its id could be that of any other tree.
    tree: Option<BlobId>,
}

impl Footprint {
    /// That of a task whose files have not been measured.
    pub fn of(job: &JobSpec) -> Self {
        Self {
            // Nothing holds a command to its limit.
            limit: if job.is_native() {
                0
            } else {
                job.limits.memory
            },
            shared: 0,
            tree: (!job.files.is_empty()).then_some(job.files.id),
        }
    }

    /// The files of some tree have this size together.
    pub fn on_files_measured(&mut self, tree: BlobId, bytes: u64) {
        if self.tree == Some(tree) {
            self.shared = bytes.min(self.limit);
        }
    }
}

/// Whether any `at_once` of these tasks fit into `memory` together. One alone always does, because
/// the owner may have lowered the memory after we accepted its lease.
pub fn fit(tasks: impl Iterator<Item = Footprint> + Clone, at_once: usize, memory: u64) -> bool {
    let even_share = memory / at_once.max(1) as u64;
    if tasks.clone().all(|task| task.limit <= even_share) || tasks.clone().count() == 1 {
        return true;
    }
    // A lease may not have learned yet what another one knows of the same tree.
    let mut trees = BTreeMap::new();
    for task in tasks.clone() {
        let shared = trees.entry(task.tree).or_insert(0);
        *shared = task.shared.max(*shared);
    }
    let mut own = Vec::from_iter(tasks.map(|task| task.limit - task.shared));
    own.sort_unstable_by_key(|&bytes| Reverse(bytes));
    own.iter().take(at_once).chain(trees.values()).sum::<u64>() <= memory
}
