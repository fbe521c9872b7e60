//! Which leases end before their job, and what becomes of their assignments.
//! specs/protocol/leases.md.

use super::{
    faults::{Fault, fault_of},
    lease::GrantedLease,
    roster::Roster,
};
use crate::{
    compute::{
        dispatch::{
            assigning::{QUEUED_TASK_MAX, unassign},
            native::resuming::REPORTS_WITHIN,
            upload::Upload,
        },
        status::Counts,
        verification::{
            tally::Tally,
            task_state::{Stage, TaskState},
        },
    },
    context::Context,
};
use alloc::vec::Vec;
use pocketmesh_types::{Instant, JobId, JobSpec, LeaseId, TaskIndex};

/// The part of a job that watches its leases, borrowed for one step.
///
/// It says which lease has to end, and the job ends it. It sends no message.
#[derive(Debug)]
pub struct Dismissing<'a> {
    pub(crate) job: JobId,
    pub(crate) spec: &'a JobSpec,
    pub(crate) counts: &'a mut Counts,
    pub(crate) roster: &'a mut Roster,
    pub(crate) tally: &'a mut Tally,
    pub(crate) upload: &'a mut Upload,
}

impl Dismissing<'_> {
    /// Times the upload. Returns whether the first copy of the job's files is still on its way.
    pub fn time_upload(&mut self, context: &Context) -> bool {
        let has_source = self.roster.live().any(|(_, it)| it.service().done > 0);
        self.upload
            .set_files_spreading(has_source && self.spec.files.len > 0);
        if !self.roster.is_transferring(context) {
            return false;
        }
        self.upload.on_moving(context.now);
        let upload = context.mesh.upload(context.now, &self.job);
        if has_source || upload.is_none_or(|upload| upload.file_bytes_left == 0) {
            return false;
        }
        self.upload.on_files_moving(context.now);
        true
    }

    /// What is wrong with a lease, if anything is.
    pub fn fault(&self, context: &Context, lease: &LeaseId) -> Option<Fault> {
        let granted = self.roster.get(lease)?;
        let seats = granted.assignments().iter();
        let seats = seats.filter_map(|&task| self.tally.assignment(task, lease));
        fault_of(context, granted, seats, self.spec.wall(), self.upload)
    }

    /// Whether a job that has ended still needs the worker of a lease for one of its assignments.
    pub fn needs(&self, now: Instant, lease: &LeaseId) -> bool {
        let Some(granted) = self.roster.get(lease) else {
            return false;
        };
        let seats = granted.assignments().iter();
        let mut ballots = seats.filter_map(|&task| self.tally.get(task));
        if !self.roster.is_too_late(now) {
            return ballots.any(TaskState::is_open);
        }
        // specs/protocol/jobs.md §5: only the end of its lease stops a worker. One that is idle may
        // stay until we know who was right.
        let is_judged = |ballot: &TaskState| ballot.is_checking() && ballot.is_disputed();
        granted.running().is_empty() && ballots.any(is_judged)
    }

    /// The worker of a native lease is gone or silent. Returns whether its tasks wait no longer.
    pub fn miss(&mut self, now: Instant, lease: &LeaseId) -> bool {
        let Some(granted) = self.roster.get_mut(lease) else {
            return false;
        };
        let are_short = granted.usual().is_some_and(|usual| usual < QUEUED_TASK_MAX);
        are_short || granted.running().is_empty() || granted.miss(now) >= REPORTS_WITHIN
    }

    /// Avoids the worker of a lease for a while, unless it `was_cut_off` by its line or ours.
    pub fn avoid(&mut self, now: Instant, lease: &LeaseId, was_cut_off: bool) {
        let is_live = self.roster.is_live(lease);
        if let Some(worker) = self.roster.get(lease).map(GrantedLease::worker)
            && !(was_cut_off && (!is_live || self.roster.excuse(now, worker)))
        {
            self.roster.avoid(now, worker);
        }
    }

    /// The audits for which a lease was drawn wait for it no longer. They run on this device, unless
    /// its worker `is_refuted`.
    pub fn release_audits(&mut self, lease: &LeaseId, is_refuted: bool) {
        if is_refuted {
            let seats = self
                .roster
                .get(lease)
                .into_iter()
                .flat_map(|it| it.assignments());
            let queued = self.tally.auditors().queue_of(lease);
            for task in Vec::from_iter(queued.chain(seats.copied())) {
                if let Some(ballot) = self.tally.get_mut(task) {
                    ballot.undraw(lease);
                }
            }
        }
        self.tally.auditors_mut().release(lease);
    }

    /// Removes the assignments of a lease that has ended, and returns their tasks. Its claims
    /// remain valid, unless `is_void` and nothing final relies on them.
    pub fn vacate_all(&mut self, lease: &LeaseId, is_void: bool) -> Vec<TaskIndex> {
        let granted = self.roster.get(lease).into_iter();
        let mut tasks: Vec<TaskIndex> = granted
            .flat_map(GrantedLease::assignments)
            .copied()
            .collect();
        tasks.retain(|&task| self.vacate(task, lease, is_void));
        tasks
    }

    /// Removes an assignment of a lease that has ended, unless its claim remains valid.
    fn vacate(&mut self, task: TaskIndex, lease: &LeaseId, is_void: bool) -> bool {
        let Some(ballot) = self.tally.get_mut(task) else {
            return false;
        };
        let seat = ballot.assignments().get(lease);
        let has_claimed = seat.is_some_and(|seat| matches!(seat.stage, Stage::Claimed(..)));
        if has_claimed && (!is_void || ballot.is_settled()) {
            return false;
        }
        if has_claimed {
            // The decision may rely on this claim, so the rule must decide again without it.
            ballot.invalidate_decision();
            self.counts.dropped += 1;
            // Nobody has refuted the claims of a worker that is just no longer believed.
            let granted = self.roster.get_mut(lease);
            if let Some(granted) = granted.filter(|granted| !granted.is_believed()) {
                granted.add_invalidated();
            }
        }
        unassign(self.roster, self.tally, task, lease);
        true
    }
}
