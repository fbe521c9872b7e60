//! Decides which tasks run now. specs/protocol/leases.md §4.
//!
//! Requesters share the slots of this device. The one that is furthest behind its
//! [share](super::shares) goes first, and equals take turns. If a long run blocks a requester that
//! should go first, it is suspended. So nobody keeps a slot while others wait, and no computed work
//! is lost.

use super::{
    earning,
    lease::WorkerLease,
    leases::Leases,
    shares::{Contenders, QUANTUM, Rank, Ranks, Tier},
    slots::{self, SandboxRun, Slots},
};
use crate::{
    compute::{Effect, RunId, Timer, effect::Start},
    context::Context,
    settlement::Begin,
};
use alloc::{collections::BTreeSet, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{Instant, LeaseId, PeerId, TaskIndex};

/// What this worker can no longer do.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Lost {
    /// Tasks to return to their requesters.
    pub tasks: Vec<(LeaseId, TaskIndex)>,
    /// Leases whose requesters have no credit left.
    pub leases: BTreeSet<LeaseId>,
}

/// Shares the slots of this device among its requesters.
///
/// [`start_runs`](Self::start_runs) does all the work. It is called whenever something may have
/// changed: a task is ready, a run has ended, a payment has arrived, or the timer [`Timer::Share`]
/// has fired.
#[derive(Debug, Default)]
pub struct Scheduler {
    slots: Slots,
    /// The lease whose turn it is among those of equal rank.
    turn: LeaseId,
}

impl Scheduler {
    /// The runs that the sandbox has.
    pub fn slots(&self) -> &Slots {
        &self.slots
    }

    /// Brings the times of the runs up to date.
    pub fn count(&mut self, now: Instant) {
        self.slots.advance(now);
    }

    /// A run has ended. Returns it, unless it is not one of these or was cancelled.
    pub fn on_ended(&mut self, now: Instant, run: RunId) -> Option<SandboxRun> {
        self.slots.remove(now, run)
    }

    /// A run has received this much processor time since it began. Returns its lease, and how much
    /// of that is new.
    pub fn on_processor_time(
        &mut self,
        run: RunId,
        received: Duration,
    ) -> Option<(LeaseId, Duration)> {
        self.slots.on_processor_time(run, received)
    }

    /// Cancels the runs for which `which` holds.
    pub fn cancel(&mut self, context: &mut Context, which: impl Fn(&SandboxRun) -> bool) {
        for given in self.slots.take_where(context.now, which) {
            context.emit(Effect::Cancel(given.run));
        }
    }

    /// The device has lost all its slots. If it may get them back soon, long runs wait for that.
    /// Otherwise no run stays.
    pub fn pause(&mut self, context: &mut Context) {
        if !(context.config.suspends && context.capacity.may_return_soon()) {
            return self.cancel(context, |_| true);
        }
        for run in self.slots.worth_suspending(context.now) {
            self.slots.suspend(context.now, run);
            context.emit(Effect::Suspend(run));
        }
    }

    /// Gives the sandbox the tasks that should run now, and those that follow. Returns what
    /// this worker can no longer do.
    pub fn start_runs(&mut self, context: &mut Context, leases: &mut Leases) -> Lost {
        let slots = usize::from(context.capacity.slots());
        self.slots.count(context.now, slots);
        let mut contenders = Contenders::new(context, leases.values().map(WorkerLease::terms));
        let ranks = self.slots.ranks(&contenders);
        let mut lost = Lost::default();
        self.take_back_passed(context, leases, &ranks);
        self.fill(context, leases, &ranks, &mut lost);
        // Each round frees one slot. The run that takes it has just begun, or precedes the
        // preempted one, so this ends after at most two rounds for each slot.
        for _ in 0..2 * slots {
            if !self.preempt(context, leases, &ranks, &mut lost) {
                break;
            }
            self.fill(context, leases, &ranks, &mut lost);
        }
        let limit = match slots {
            0 => context.capacity.short_pause(),
            _ => Duration::MAX,
        };
        for given in self.slots.take_suspended_too_long(context.now, limit) {
            give_back(context, given, &mut lost);
        }
        let mut others_wait = false;
        if ranks.are_several() {
            for requester in self.waiting(context, leases) {
                contenders.set_waiting(&requester);
                others_wait = true;
            }
        }
        self.slots.set_contenders(contenders);
        let is_in_the_way =
            self.slots.in_line() > 0 && (others_wait || self.own_runs_wait(context));
        if self.slots.suspended() > 0 || is_in_the_way {
            context
                .timers
                .set_sooner(Timer::Share, context.now + QUANTUM);
        }
        lost
    }

    /// Fills free slots and the queue behind them.
    fn fill(&mut self, context: &mut Context, leases: &mut Leases, ranks: &Ranks, lost: &mut Lost) {
        let slots = usize::from(context.capacity.slots());
        let memory = context.config.memory_max;
        let mut unpaid = BTreeSet::new();
        let queued = queue_len(leases, slots);
        while self.slots.in_line() < slots + queued {
            let may_begin = |id: &LeaseId| !unpaid.contains(id) && !lost.leases.contains(id);
            // After a pause or an exchange, suspended runs may hold more than their part.
            let next = self
                .next_to_begin(leases, ranks, may_begin)
                .filter(|_| self.slots.suspended_fit(None, None, memory));
            if let Some(suspended) = self.slots.first_suspended(ranks)
                && next.is_none_or(|(rank, _)| !rank.precedes(ranks.of(&suspended.requester)))
            {
                // A suspended run continues before another one of its rank begins. If no slot is
                // free, the next free one is reserved for it.
                if self.slots.in_line() + context.capacity.own_runs() >= slots
                    || !self.slots.line_fits(suspended.footprint, memory)
                {
                    return;
                }
                let run = suspended.run;
                self.slots.resume(run);
                context.emit(Effect::Resume(run));
                continue;
            }
            let Some((_, id)) = next else { return };
            let Some(lease) = leases.get_mut(&id) else {
                return;
            };
            let Some(task) = lease.backlog().next_ready() else {
                return;
            };
            // The sandbox may have other processes for members than for strangers. So a task would
            // not wait there behind those of the other kind, but run at once, beyond our slots.
            if self.slots.in_line() >= slots && self.slots.has_other_kind(lease.terms()) {
                return;
            }
            // No smaller task passes this one, which might otherwise wait for ever. But one that
            // waits for a payment reserves nothing.
            if earning::may_begin(context, &id, lease)
                && !self.slots.line_fits(lease.footprint(), memory)
            {
                return;
            }
            match earning::begin(context, &id, lease, task) {
                Begin::Now => self.begin(context, id, lease),
                Begin::Wait => drop(unpaid.insert(id)),
                Begin::Never => drop(lost.leases.insert(id)),
            }
        }
    }

    /// The lease whose turn it is to begin a task.
    fn next_to_begin(
        &self,
        leases: &Leases,
        ranks: &Ranks,
        may_begin: impl Fn(&LeaseId) -> bool,
    ) -> Option<(Rank, LeaseId)> {
        let ready = leases
            .iter()
            .filter(|(id, lease)| lease.backlog().next_ready().is_some() && may_begin(id));
        let ranked = ready.map(|(&id, lease)| (ranks.of(&lease.terms().requester()), id));
        ranked.min_by_key(|&(rank, id)| (rank.key(), id < self.turn, id))
    }

    /// Gives the next task of a lease to the sandbox.
    fn begin(&mut self, context: &mut Context, id: LeaseId, lease: &mut WorkerLease) {
        self.turn = next_after(id);
        let run = RunId(context.next_number());
        let Some((task, effect)) = lease.start(run) else {
            return;
        };
        self.slots.add(SandboxRun {
            run,
            lease: id,
            task,
            requester: lease.terms().requester(),
            is_for_member: lease.terms().is_for_member(),
            strategy: lease.terms().strategy(),
            footprint: lease.footprint(),
            wall: Duration::from_millis(effect.limits.wall_ms),
            since: context.now,
            ran: Duration::ZERO,
            received: None,
        });
        let terms = lease.terms();
        context.emit(Effect::of_task(
            context,
            effect,
            terms.job(),
            terms.job_id(),
            terms.requester(),
            Start {
                task,
                checkpoint: lease.backlog().checkpoint_of(task),
            },
        ));
    }

    /// The requesters of the tasks that lack only a slot. Some occur more than once.
    fn waiting(&self, context: &Context, leases: &Leases) -> impl Iterator<Item = PeerId> {
        let ready = leases.iter().filter(move |(id, lease)| {
            lease.backlog().next_ready().is_some() && earning::may_begin(context, id, lease)
        });
        let ready = ready.map(|(_, lease)| lease.terms().requester());
        let begun = self.slots.queued().iter().chain(self.slots.all_suspended());
        ready.chain(begun.map(|given| given.requester))
    }

    /// The best rank among the requesters that wait for a slot.
    fn first_waiting(&self, context: &Context, leases: &Leases, ranks: &Ranks) -> Option<Rank> {
        self.waiting(context, leases)
            .map(|requester| ranks.of(&requester))
            .min_by_key(|rank| rank.key())
    }

    /// Whether our own jobs lack a slot. They always go first.
    fn own_runs_wait(&self, context: &Context) -> bool {
        let slots = usize::from(context.capacity.slots());
        context.capacity.own_runs() > 0
            && context.capacity.own_runs() + self.slots.in_line().min(slots) > slots
    }

    /// Takes back tasks that the sandbox has not begun, if another requester should go first.
    fn take_back_passed(&mut self, context: &mut Context, leases: &mut Leases, ranks: &Ranks) {
        if !ranks.are_several() || self.slots.queued().is_empty() {
            return;
        }
        if let Some(first) = self.first_waiting(context, leases, ranks) {
            self.take_back(context, leases, |given| {
                first.precedes(ranks.of(&given.requester))
            });
        }
    }

    /// Takes back the queued tasks for which `which` holds.
    fn take_back(
        &mut self,
        context: &mut Context,
        leases: &mut Leases,
        which: impl Fn(&SandboxRun) -> bool,
    ) {
        let queued: Vec<SandboxRun> = self
            .slots
            .queued()
            .iter()
            .filter(|given| which(given))
            .cloned()
            .collect();
        // Each task goes back to the front of its lease's queue. So the last one goes first, to
        // keep their order.
        for SandboxRun {
            run,
            lease: id,
            task,
            ..
        } in queued.into_iter().rev()
        {
            self.slots.remove(context.now, run);
            context.emit(Effect::Cancel(run));
            context.settlement.on_abandoned(&id, task);
            if let Some(lease) = leases.get_mut(&id) {
                lease.take_back(task);
            }
        }
    }

    /// Frees the slot of a long run for a requester that should go first. Returns whether there was
    /// one.
    ///
    /// The long run is suspended. If the suspended runs would exceed the slots or the memory, one
    /// of them is returned to its requester instead.
    fn preempt(
        &mut self,
        context: &mut Context,
        leases: &mut Leases,
        ranks: &Ranks,
        lost: &mut Lost,
    ) -> bool {
        let own_runs_wait = self.own_runs_wait(context);
        if !(ranks.are_several() || own_runs_wait) {
            return false;
        }
        let first = self.first_waiting(context, leases, ranks);
        let others_go_first =
            |rank| own_runs_wait || first.is_some_and(|first| first.precedes(rank));
        let Some(last) = self.slots.last_running(ranks, others_go_first).cloned() else {
            return false;
        };
        if own_runs_wait {
            // The sandbox would begin the queued tasks before ours.
            self.take_back(context, leases, |_| true);
        }
        let resumed = self.slots.first_suspended(ranks);
        let suspended = resumed.map(|given| ranks.of(&given.requester));
        // If a suspended run gets the slot, the two change places, and no more are suspended than
        // before.
        let is_exchange = !own_runs_wait && suspended == first && self.slots.queued().is_empty();
        let room = usize::from(context.capacity.slots()) + usize::from(is_exchange);
        let resumed = resumed.filter(|_| is_exchange).map(|given| given.run);
        let fits =
            self.slots
                .suspended_fit(Some(last.footprint), resumed, context.config.memory_max);
        if context.config.suspends && self.slots.suspended() < room && fits {
            self.slots.suspend(context.now, last.run);
            context.emit(Effect::Suspend(last.run));
            return true;
        }
        let is_for_owner = own_runs_wait
            || first.is_some_and(|first| first.always_precedes(ranks.of(&last.requester)));
        // A project's run and a native one stay, however long. Others get their time after it.
        let may_go = |given: &&SandboxRun| {
            let is_given = ranks.of(&given.requester).tier() == Tier::Project
                || !given.strategy.is_preemptible;
            is_for_owner
                || (context.config.suspends && given.ran >= slots::GUARANTEED_RUN && !is_given)
        };
        // The run that has had most time is returned.
        let runs = self.slots.all_suspended().iter().chain([&last]);
        let Some(given_back) = runs.filter(may_go).max_by_key(|given| given.ran).cloned() else {
            return false;
        };
        self.slots.remove(context.now, given_back.run);
        give_back(context, given_back, lost);
        true
    }
}

/// The number of tasks to queue in the sandbox: one for each slot, so that none waits for this
/// event loop, and more while the tasks of all leases are short.
fn queue_len(leases: &Leases, slots: usize) -> usize {
    let busy = leases.values().filter(|lease| !lease.backlog().is_empty());
    let depth = busy.map(|lease| lease.queue_depth().behind(slots)).min();
    depth.unwrap_or(0).max(slots)
}

/// Cancels a run. Its task is returned to the requester.
fn give_back(context: &mut Context, given: SandboxRun, lost: &mut Lost) {
    context.emit(Effect::Cancel(given.run));
    lost.tasks.push((given.lease, given.task));
}

/// The next greater id; after the greatest, the smallest.
fn next_after(id: LeaseId) -> LeaseId {
    let mut bytes = id.0.0;
    for byte in bytes.iter_mut().rev() {
        let (next, carried) = byte.overflowing_add(1);
        *byte = next;
        if !carried {
            break;
        }
    }
    LeaseId(pocketmesh_types::Hash(bytes))
}

#[cfg(test)]
mod tests {
    use super::next_after;
    use pocketmesh_types::{Hash, LeaseId};

    #[test]
    fn after_the_last_lease_comes_the_first_again() {
        let lease = |last: u8, before: u8| {
            let mut bytes = [0; 32];
            (bytes[31], bytes[30]) = (last, before);
            LeaseId(Hash(bytes))
        };
        assert_eq!(next_after(lease(7, 0)), lease(8, 0));
        assert_eq!(next_after(lease(255, 3)), lease(0, 4));
        assert_eq!(next_after(LeaseId(Hash([255; 32]))), lease(0, 0));
    }
}
