//! What a worker keeps for a requester that has vanished. specs/protocol/leases.md §3.
//!
//! That requester may never come back, and then pays nothing. So its leases get only what no other
//! lease needs.

use super::{Execution, lease::WorkerLease};
use crate::{compute::Timer, context::Context};
use alloc::vec::Vec;
use pocketmesh_types::{LeaseId, TaskIndex, limits};

/// The outputs that all such leases may hold together. Small ones are in memory, also on a phone.
/// *Guess*.
const KEPT_BYTES_MAX: u64 = 64 << 20;

impl Execution {
    /// A requester did not come back in time. The first time, a sandboxed lease is kept for it.
    pub fn on_requester_gone(&mut self, context: &mut Context, id: LeaseId) {
        match self.leases.get_mut(&id) {
            Some(lease) if !lease.is_kept() && !lease.terms().job().is_native() => {
                lease.keep();
                let until = context.now + limits::ABSENCE_MAX;
                context.timers.set(Timer::RequesterGone(id), until);
            }
            _ => self.drop_lease(context, id),
        }
        self.start_runs(context);
    }

    /// Drops the kept lease that holds the least, if there is no room for a new one.
    pub(super) fn make_room_for_lease(&mut self, context: &mut Context) {
        if self.leases.count() >= limits::LEASES_PER_WORKER_MAX
            && let Some(&(_, id)) = self.kept_by_bytes().first()
        {
            self.drop_lease(context, id);
        }
    }

    /// Keeps these leases within their bytes, and out of the slots that others wait for.
    pub(super) fn bound_kept(&mut self, context: &mut Context) {
        let mut kept = self.kept_by_bytes();
        while kept.iter().map(|(bytes, _)| bytes).sum::<u64>() > KEPT_BYTES_MAX
            && let Some((_, largest)) = kept.pop()
        {
            self.drop_lease(context, largest);
        }
        let not_begun: fn(&WorkerLease) -> Vec<TaskIndex> = |it| it.backlog().not_begun();
        for tasks_of in [not_begun, |it| it.backlog().tasks()] {
            for &(_, id) in &kept {
                if self.is_crowded(context)
                    && let Some(tasks) = self.leases.get(&id).map(tasks_of)
                {
                    // The requester assigns them again when it is back.
                    self.forget_tasks(context, id, &tasks);
                }
            }
        }
    }

    /// Whether tasks of a requester that is here may have to wait for a slot.
    fn is_crowded(&self, context: &Context) -> bool {
        let mut leases = self.leases.values();
        let tasks: usize = self.leases.values().map(|it| it.backlog().count()).sum();
        tasks > context.capacity.slots().into()
            && leases.any(|it| !it.is_kept() && !it.backlog().is_empty())
    }

    /// The kept leases with the bytes of their undelivered outputs, the smallest first.
    fn kept_by_bytes(&self) -> Vec<(u64, LeaseId)> {
        let kept = self.leases.iter().filter(|(_, it)| it.is_kept());
        let mut kept = Vec::from_iter(kept.map(|(&id, it)| (it.results().bytes(), id)));
        kept.sort_unstable();
        kept
    }
}
