//! Chooses the native tasks for the devices that the [queue](super::queue) names.
//! specs/protocol/native.md §6.

use super::{attempts::Attempts, checkpoints::Checkpoints};
use crate::{
    compute::{
        FinalTask,
        dispatch::{
            assigning::{assign, unassign},
            leases::{lease::GrantedLease, roster::Roster},
            own_runs::{Fitness, OwnRuns},
            tasks::Tasks,
        },
        verification::tally::Tally,
    },
    context::Context,
};
use alloc::vec::Vec;
use core::time::Duration;
use pocketmesh_types::{Instant, LeaseId, PeerId, TaskIndex};
use pocketmesh_wire::message::Recall;

/// If a worker has finished nothing for so long, its tasks are no longer short.
const SHORT_TASK_MAX: Duration = Duration::from_secs(1);

/// The part of a native job that chooses the task for a free core. It is borrowed for one step.
///
/// It sends no task: it returns those that workers have to get.
#[derive(Debug)]
pub struct Placing<'a> {
    pub(crate) attempts: &'a mut Attempts,
    pub(crate) checkpoints: &'a Checkpoints,
    pub(crate) own_runs: &'a mut OwnRuns,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a mut Tally,
    pub(crate) tasks: &'a mut Tasks,
}

impl Placing<'_> {
    /// The next task for one of the `usable` devices: one that has been tried, or else a new one.
    pub(crate) fn next_for(
        &mut self,
        context: &Context,
        device: PeerId,
        usable: &[PeerId],
    ) -> Option<TaskIndex> {
        let mut wanting = self.tally.wanting().iter().copied();
        wanting
            .find(|&task| {
                self.attempts.suits(task, &device, usable)
                    && self.can_run(context, task, device, usable)
            })
            .or_else(|| {
                let takes_new = self.attempts.takes_new(&device);
                takes_new.then(|| self.tasks.peek(|task| self.tally.contains(task)))?
            })
            .filter(|&task| self.can_run(context, task, device, usable))
    }

    fn can_run(
        &self,
        context: &Context,
        task: TaskIndex,
        device: PeerId,
        usable: &[PeerId],
    ) -> bool {
        let me = context.config.me;
        let ballot = self.tally.get(task);
        if device == me {
            // A task with a lender's checkpoint needs confinement.
            let can_confine = self.own_runs.fitness() == Fitness::All;
            return (can_confine || self.checkpoints.lender_of(task).is_none())
                && ballot.is_none_or(|it| it.own_failures() == 0);
        }
        let is_other_choice = |other: &PeerId| {
            ![me, device].contains(other) && self.attempts.suits(task, other, usable)
        };
        !(self.attempts.has_returned(task, &device) && usable.iter().any(is_other_choice))
    }

    /// This device takes at most so many tasks. Returns their number.
    pub(crate) fn place_here(
        &mut self,
        context: &mut Context,
        most: usize,
        usable: &[PeerId],
    ) -> usize {
        let me = context.config.me;
        let room = usize::from(self.own_runs.slots()).saturating_sub(self.own_runs.taken());
        let most = most.min(room);
        for taken in 0..most {
            let Some(task) = self.take_next(context, me, usable) else {
                return taken;
            };
            self.tally.take_here(task);
            self.own_runs.request(task);
        }
        most
    }

    /// Chooses at most so many tasks for the worker of a lease.
    pub(crate) fn place_with(
        &mut self,
        context: &mut Context,
        lease: LeaseId,
        most: usize,
        usable: &[PeerId],
    ) -> Vec<TaskIndex> {
        let Some(granted) = self.roster.get(&lease) else {
            return Vec::new();
        };
        let worker = granted.worker();
        // Outputs that wait for a slow line would otherwise fill the worker's disk.
        let open = granted.open_max().max(granted.slots().into());
        let most = most.min(open.saturating_sub(granted.assignments().len()));
        let mut tasks = Vec::new();
        while tasks.len() < most
            && let Some(task) = self.take_next(context, worker, usable)
        {
            assign(self.roster, self.tally, context.now, task, lease);
            tasks.push(task);
        }
        tasks
    }

    fn take_next(
        &mut self,
        context: &mut Context,
        device: PeerId,
        usable: &[PeerId],
    ) -> Option<TaskIndex> {
        let task = self.next_for(context, device, usable)?;
        if !self.tally.contains(task) {
            self.tasks.begin();
        }
        self.attempts.on_placed(context, task, device);
        Some(task)
    }

    /// Chooses further tasks for workers that finish several a second. Their cores would otherwise
    /// spend much of their time waiting for the next one.
    pub(crate) fn queue_ahead(
        &mut self,
        context: &mut Context,
        usable: &[PeerId],
    ) -> Vec<(LeaseId, Vec<TaskIndex>)> {
        let mut queued = Vec::new();
        // Near the end, a task that waits at one worker could run at another.
        let share = self.tally.assignments_left(self.tasks.untouched()) / (2 * usable.len().max(1));
        for lease in self.roster.live_ids() {
            let Some(granted) = self.roster.get_mut(&lease) else {
                continue;
            };
            let worker = granted.worker();
            let slots = usize::from(granted.slots());
            let most = granted.quota().min(slots + share);
            let room = most.saturating_sub(granted.running().len());
            let is_fast = granted.is_outpacing_slots()
                && !has_slowed(context.now, granted)
                && self.attempts.has_last_succeeded(&worker);
            let is_full = granted.running().len() >= slots;
            if is_fast && is_full && usable.contains(&worker) && room >= granted.refill_min() {
                granted.set_queued_ahead(true);
                queued.push((lease, self.place_with(context, lease, room, usable)));
            }
        }
        queued
    }

    /// The failures after which none of the `usable` devices could try again. In a job that stops,
    /// there is no such list, and none tries again.
    pub(crate) fn last_failures(&mut self, usable: Option<&[PeerId]>) -> Vec<FinalTask> {
        let waiting = self.attempts.repeated();
        let waiting = Vec::from_iter(waiting.filter(|task| self.tally.wanting().contains(task)));
        let results = waiting.into_iter().filter_map(|task| match usable {
            Some(usable) => self.attempts.unless_placeable(task, usable),
            None => self.attempts.give_up(task),
        });
        results.collect()
    }

    /// Takes back the tasks that wait at a worker behind long ones.
    pub(crate) fn recall_queued(&mut self, context: &mut Context) {
        for lease in self.roster.live_ids() {
            let granted = self.roster.get_mut(&lease);
            let Some(granted) = granted.filter(|it| it.has_queued() && has_slowed(context.now, it))
            else {
                continue;
            };
            let worker = granted.worker();
            let slots = usize::from(granted.slots());
            granted.set_queued_ahead(false);
            // A worker begins its tasks in the order in which it has got them.
            let mut tasks = Vec::from_iter(granted.running().iter().copied());
            tasks.sort_by_key(|&task| {
                self.tally
                    .assignment(task, &lease)
                    .map(|seat| seat.assigned)
            });
            let tasks = tasks.split_off(slots);
            for &task in &tasks {
                unassign(self.roster, self.tally, task, &lease);
                self.tally.rate(task);
            }
            context.send(worker, Recall { lease, tasks });
        }
    }
}

fn has_slowed(now: Instant, granted: &GrantedLease) -> bool {
    now.since(granted.last_done()) >= SHORT_TASK_MAX
}
