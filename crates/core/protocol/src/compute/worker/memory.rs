//! How much memory and how many cores the tasks of other peers may take together. specs/protocol/leases.md §4.

use crate::context::Context;
use alloc::{collections::BTreeMap, vec::Vec};
use core::cmp::Reverse;
use pocketmesh_types::{BlobId, JobSpec, Native, PeerId};

/// The memory that one task may take, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Footprint {
    limit: u64,
    /// A native task may need several.
    cores: u16,
    /// The part of the limit that the job's files take. All tasks with that tree share them.
    shared: u64,
    /// `None` for an empty list. Nobody reads that, so its id could be that of any other tree.
    tree: Option<BlobId>,
}

impl Footprint {
    /// That of a task whose files have not been measured.
    pub fn of(context: &Context, requester: &PeerId, job: &JobSpec) -> Self {
        match &job.native {
            // Its files are on disk.
            Some(native) => Self {
                limit: limit_of(context, requester, native).unwrap_or(0),
                cores: native.needs.cores(),
                shared: 0,
                tree: None,
            },
            None => Self {
                limit: job.limits.memory,
                cores: 1,
                shared: 0,
                tree: (!job.files.is_empty()).then_some(job.files.id),
            },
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

/// Whether these tasks have enough `cores`. Tasks of one core each can queue instead.
pub fn have_cores(tasks: impl Iterator<Item = Footprint> + Clone, cores: usize) -> bool {
    let count = tasks.clone().count();
    let needed: usize = tasks.map(|task| usize::from(task.cores)).sum();
    count == 1 || needed == count || needed <= cores
}

/// The most memory for a native task. A borrower that states none gets the share of its cores.
pub fn limit_of(context: &Context, requester: &PeerId, native: &Native) -> Option<u64> {
    let cores = native.needs.cores();
    let each = context.config.memory_max / u64::from(context.capacity.slots().max(cores));
    let share = context
        .consent
        .lends_to(requester)
        .then_some(each * u64::from(cores));
    native.needs.memory.or(share)
}
