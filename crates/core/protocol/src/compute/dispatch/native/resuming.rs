//! Takes up native tasks that workers have kept running without us. specs/protocol/native.md §5.
//!
//! The journal does not say who has which task. Workers report that, and where a task has been
//! given out again, the run that is further ahead stays.

use super::checkpoints::Checkpoints;
use crate::{
    compute::{
        dispatch::{
            assigning::{assign, unassign},
            leases::{
                heartbeats::HEARTBEAT,
                lease::{GrantedLease, Lessee, Relation},
                roster::Roster,
            },
            own_runs::OwnRuns,
            parts::Parts,
            tasks::Tasks,
        },
        lifecycle::life::Life,
        strategy::Strategy,
        verification::{tally::Tally, task_state::TaskState},
    },
    context::Context,
};
use alloc::{collections::BTreeSet, vec, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{Instant, JobSpec, LeaseId, PeerId, TaskIndex};
use pocketmesh_wire::message::{HeldTask, NativeReport, Recall};

/// How long tasks wait for workers that we have just begun to miss, perhaps because this device was
/// asleep or off. Each worker dials once in a heartbeat.
pub const REPORTS_WITHIN: Duration = HEARTBEAT.saturating_mul(2);

/// What follows from the report of a worker.
#[derive(Debug)]
pub struct Resumed {
    /// The tasks that the job has to assign to it again.
    pub assigned: Vec<TaskIndex>,
    /// Those that it takes over from this device.
    pub taken_over: Vec<TaskIndex>,
}

/// The part of a job that takes up native tasks, borrowed for one step.
#[derive(Debug)]
pub struct Resuming<'a> {
    pub(crate) spec: &'a JobSpec,
    pub(crate) fleet_only: bool,
    pub(crate) checkpoints: &'a mut Checkpoints,
    pub(crate) life: &'a Life,
    pub(crate) own_runs: &'a mut OwnRuns,
    pub(crate) parts: &'a Parts,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a mut Tally,
    pub(crate) tasks: &'a Tasks,
}

impl Resuming<'_> {
    /// Whether a member or a trusted lender may go on with the tasks that it holds.
    pub fn may_go_on(&self, context: &Context, holder: &Lessee) -> bool {
        let may_work = !self.roster.is_excluded(&holder.worker)
            && context.may_hire(&holder.worker)
            && (holder.relation == Relation::Member || !self.fleet_only);
        Strategy::of(self.spec).is_resumable && self.life.is_running() && may_work
    }

    /// Takes up a lease that was lost in a restart or with its connection. Returns whether it was.
    pub fn resume_lease(&mut self, now: Instant, lease: LeaseId, holder: Lessee) -> bool {
        match self.roster.get(&lease) {
            None if self.life.is_restored() => {
                let granted = GrantedLease::new(now, holder, true)
                    .with_inputs_of(self.parts.mean_bytes(self.spec.tasks));
                self.roster.add(lease, granted);
            }
            Some(granted) if granted.worker() == holder.worker && granted.was_lost() => {
                self.roster.revive(now, lease);
            }
            Some(_) | None => return false,
        }
        true
    }

    /// Assigns the worker of a live lease the tasks where it is ahead, and recalls its
    /// others.
    pub fn on_report(
        &mut self,
        context: &mut Context,
        worker: PeerId,
        relation: Relation,
        report: &NativeReport,
    ) -> Resumed {
        let lease = report.lease;
        let mut assigned = self.missed_tasks(context.now, report);
        let mut recalled = Vec::new();
        let mut taken_over = Vec::new();
        for held in &report.tasks {
            let task = held.task;
            if self.tally.assignment(task, &lease).is_none() {
                if !self.is_ahead(context.now, held) {
                    recalled.push(task);
                    continue;
                }
                if self.tally.get(task).is_some_and(TaskState::is_checking) {
                    taken_over.push(task);
                }
                self.end_other_run(context, task);
                assign(self.roster, self.tally, context.now, task, lease);
                assigned.push(task);
            }
            let checkpoint = held
                .checkpoint
                .filter(|it| it.bytes <= self.spec.files_bytes_max());
            if let Some(mut checkpoint) = checkpoint.filter(|_| self.spec.has_checkpoints()) {
                if relation == Relation::Lender {
                    checkpoint.lender = Some(worker);
                }
                self.checkpoints
                    .on_reported(context, worker, task, checkpoint);
            }
        }
        if !recalled.is_empty() {
            let tasks = recalled;
            context.send(worker, Recall { lease, tasks });
        }
        Resumed {
            assigned,
            taken_over,
        }
    }

    /// The tasks whose assignment or claim was lost. A time limit of weeks would not find them.
    fn missed_tasks(&self, now: Instant, report: &NativeReport) -> Vec<TaskIndex> {
        let under_way = report.tasks.iter().filter(|it| it.progress_ms.is_some());
        let under_way = BTreeSet::from_iter(under_way.map(|held| held.task));
        let is_old = |task: &TaskIndex| {
            let seat = self.tally.assignment(*task, &report.lease);
            seat.is_some_and(|seat| now.since(seat.assigned) > HEARTBEAT)
        };
        let granted = self.roster.get(&report.lease).into_iter();
        let missed = granted.flat_map(|granted| granted.running().difference(&under_way));
        missed.copied().filter(is_old).collect()
    }

    /// Whether a task has no result, and has come no further anywhere else.
    fn is_ahead(&self, now: Instant, held: &HeldTask) -> bool {
        let task = held.task;
        let ballot = self.tally.get(task);
        let is_done = self.tasks.is_final(task)
            || self.tasks.is_storing(task)
            || ballot.is_some_and(|ballot| ballot.decided().is_some());
        if is_done || task >= self.spec.tasks {
            return false;
        }
        let elsewhere = ballot.and_then(|ballot| match ballot.running_since() {
            Some(since) => Some(now.since(since)),
            None if ballot.is_checking() => self.checkpoints.progress_here(now, task),
            None => None,
        });
        let furthest = self
            .checkpoints
            .progress_of(task)
            .max(elsewhere.unwrap_or_default());
        held.progress_ms
            .is_none_or(|millis| Duration::from_millis(millis) >= furthest)
    }

    /// Two runs of a command may differ, so a task never has two.
    fn end_other_run(&mut self, context: &mut Context, task: TaskIndex) {
        let ballot = self.tally.open(task);
        ballot.cancel_own_run();
        ballot.release_here();
        self.own_runs.withdraw(task);
        for lease in Vec::from_iter(ballot.assignments().keys().copied()) {
            if let Some(seat) = unassign(self.roster, self.tally, task, &lease) {
                let tasks = vec![task];
                context.send(seat.worker, Recall { lease, tasks });
            }
        }
    }
}
