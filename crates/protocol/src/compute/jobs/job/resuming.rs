//! Takes up native tasks that workers have kept running without us. specs/protocol/native.md §5.
//!
//! The journal does not say who has which task. Workers report that, and where a task has been
//! given out again, the run that is further ahead stays.

use super::Job;
use crate::{
    compute::{
        jobs::{
            heartbeats::HEARTBEAT,
            lease::{GrantedLease, Holder, Relation},
        },
        verification::Ballot,
    },
    context::Context,
};
use alloc::{collections::BTreeSet, vec, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{Instant, LeaseId, Output, PeerId, TaskIndex};
use pocketmesh_wire::message::{HeldTask, NativeReport, Recall};

/// How long tasks wait for workers that we have just begun to miss, perhaps because this device was
/// asleep or off. Each worker dials once in a heartbeat.
pub const REPORTS_WITHIN: Duration = HEARTBEAT.saturating_mul(2);

/// A member or a trusted lender says which tasks it holds. Returns those that it takes over from
/// this device.
pub fn on_report(
    job: &mut Job,
    context: &mut Context,
    worker: PeerId,
    relation: Relation,
    report: &NativeReport,
) -> Vec<TaskIndex> {
    let lease = report.lease;
    let holder = Holder::unpaid(worker, relation, report.slots);
    if !resume_lease(job, context, lease, holder) {
        return Vec::new();
    }
    let mut assigned = missed_tasks(job, context.now, report);
    let mut recalled = Vec::new();
    let mut taken_over = Vec::new();
    for held in &report.tasks {
        let task = held.task;
        if job.tally.seat(task, &lease).is_none() {
            if !is_ahead(job, context.now, held) {
                recalled.push(task);
                continue;
            }
            if job.tally.get(task).is_some_and(Ballot::is_checking) {
                taken_over.push(task);
            }
            end_other_run(job, context, task);
            job.seating().sit(context.now, task, lease);
            assigned.push(task);
        }
        let checkpoint = held
            .checkpoint
            .filter(|it| it.bytes <= job.spec.limits.output);
        if let Some(mut checkpoint) = checkpoint.filter(|_| job.spec.has_checkpoints()) {
            if relation == Relation::Lender {
                checkpoint.lender = Some(worker);
            }
            job.checkpoints
                .on_reported(context, worker, task, checkpoint);
        }
    }
    if !recalled.is_empty() {
        let tasks = recalled;
        context.send(worker, Recall { lease, tasks });
    }
    // The worker goes on with a task that it has, and claims a finished one again.
    job.seating().give(context, lease, &assigned);
    taken_over
}

/// A run on this device was cancelled, because a worker has taken its task over.
pub fn on_cancelled(job: &mut Job, now: Instant) {
    job.own_runs.finish(now);
}

/// A run on this device has saved a checkpoint.
pub fn on_checkpoint(
    job: &mut Job,
    context: &mut Context,
    task: TaskIndex,
    files: Output,
    bytes: u64,
) {
    job.checkpoints.on_saved_here(context, task, files, bytes);
}

/// Returns whether the lease is live now.
fn resume_lease(job: &mut Job, context: &mut Context, lease: LeaseId, holder: Holder) -> bool {
    let worker = holder.worker;
    let may_work = !job.roster.is_excluded(&worker)
        && context.may_hire(&worker)
        && (holder.relation == Relation::Member || !job.fleet_only);
    if !(job.spec.is_native() && job.life.is_running() && may_work) {
        return false;
    }
    if job.roster.holds(&lease, &worker) {
        return true;
    }
    match job.roster.get(&lease) {
        None if job.life.is_restored() => {
            let granted = GrantedLease::new(context.now, holder, true)
                .with_inputs_of(job.parts.mean_bytes(job.spec.tasks));
            job.roster.add(lease, granted);
        }
        Some(granted) if granted.worker() == worker && granted.was_lost() => {
            job.roster.revive(context.now, lease);
        }
        Some(_) | None => return false,
    }
    job.watch(context);
    true
}

/// The tasks whose assignment or claim was lost. A time limit of weeks would not find them.
fn missed_tasks(job: &Job, now: Instant, report: &NativeReport) -> Vec<TaskIndex> {
    let under_way = report.tasks.iter().filter(|it| it.progress_ms.is_some());
    let under_way = BTreeSet::from_iter(under_way.map(|held| held.task));
    let is_old = |task: &TaskIndex| {
        let seat = job.tally.seat(*task, &report.lease);
        seat.is_some_and(|seat| now.since(seat.assigned) > HEARTBEAT)
    };
    let granted = job.roster.get(&report.lease).into_iter();
    let missed = granted.flat_map(|granted| granted.running().difference(&under_way));
    missed.copied().filter(is_old).collect()
}

/// Whether a task has no result, and has come no further anywhere else.
fn is_ahead(job: &Job, now: Instant, held: &HeldTask) -> bool {
    let task = held.task;
    let ballot = job.tally.get(task);
    let is_done = job.tasks.is_final(task)
        || job.tasks.is_storing(task)
        || ballot.is_some_and(|ballot| ballot.decided().is_some());
    if is_done || task >= job.spec.tasks {
        return false;
    }
    let elsewhere = ballot.and_then(|ballot| match ballot.running_since() {
        Some(since) => Some(now.since(since)),
        None if ballot.is_checking() => job.checkpoints.progress_here(now, task),
        None => None,
    });
    let furthest = job
        .checkpoints
        .progress_of(task)
        .max(elsewhere.unwrap_or_default());
    held.progress_ms
        .is_none_or(|millis| Duration::from_millis(millis) >= furthest)
}

/// Two runs of a command may differ, so a task never has two.
fn end_other_run(job: &mut Job, context: &mut Context, task: TaskIndex) {
    let ballot = job.tally.open(task);
    ballot.cancel_own_run();
    ballot.release_here();
    job.own_runs.withdraw(task);
    for lease in Vec::from_iter(ballot.seats().keys().copied()) {
        if let Some(seat) = job.unseat(task, &lease) {
            let tasks = vec![task];
            context.send(seat.worker, Recall { lease, tasks });
        }
    }
}
