//! What a worker keeps for requesters that have vanished. specs/protocol/leases.md §3.
//!
//! They may never come back, and then pay nothing. So their leases get only what no other needs.

use super::{lease::WorkerLease, leases::Leases};
use alloc::vec::Vec;
use pocketmesh_types::{LeaseId, TaskIndex, limits};

/// The outputs that all such leases may hold together. Small ones are in memory, also on a phone.
/// *Guess*.
const KEPT_BYTES_MAX: u64 = 64 << 20;

/// The kept lease that holds the least, if there is no room for a new one.
pub fn in_the_way(leases: &Leases) -> Option<LeaseId> {
    if leases.count() < limits::LEASES_PER_WORKER_MAX {
        return None;
    }
    kept_by_bytes(leases).first().map(|&(_, id)| id)
}

/// The kept lease that holds the most, if all together hold too much.
pub fn too_large(leases: &Leases) -> Option<LeaseId> {
    let kept = kept_by_bytes(leases);
    let &(_, largest) = kept.last()?;
    let bytes: u64 = kept.iter().map(|(bytes, _)| bytes).sum();
    (bytes > KEPT_BYTES_MAX).then_some(largest)
}

/// Tasks of a kept lease, if those of another may have to wait for one of the `slots`. Tasks that
/// have not begun yield first.
pub fn yielding(leases: &Leases, slots: u16) -> Option<(LeaseId, Vec<TaskIndex>)> {
    let busy = || leases.iter().filter(|(_, it)| !it.backlog().is_empty());
    let tasks: usize = busy().map(|(_, it)| it.backlog().count()).sum();
    if tasks <= slots.into() || busy().all(|(_, it)| it.is_kept()) {
        return None;
    }
    let first = |tasks_of: fn(&WorkerLease) -> Vec<TaskIndex>| {
        let kept = busy().filter(|(_, it)| it.is_kept());
        kept.map(|(&id, it)| (id, tasks_of(it)))
            .find(|(_, tasks)| !tasks.is_empty())
    };
    first(|it| it.backlog().not_begun()).or_else(|| first(|it| it.backlog().tasks()))
}

/// The kept leases with the bytes of their undelivered outputs, the smallest first.
fn kept_by_bytes(leases: &Leases) -> Vec<(u64, LeaseId)> {
    let kept = leases.iter().filter(|(_, it)| it.is_kept());
    let mut kept = Vec::from_iter(kept.map(|(&id, it)| (it.results().bytes(), id)));
    kept.sort_unstable();
    kept
}
