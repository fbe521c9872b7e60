//! Which jobs and records survive a restart, and for how long they are kept. specs/jobs.md §2,
//! specs/journal.md §6.

use super::{Jobs, job::Job, view::JobView};
use crate::{
    compute::{Record, options::JobOptions, status::Release},
    context::Context,
    settlement,
};
use alloc::{collections::BTreeSet, vec::Vec};
use pocketmesh_types::{JobId, RangeSet};
use pocketmesh_wire::envelope;

/// The number of closed and paid jobs that are kept for display: the newest ones.
pub const KEPT_JOBS_MAX: usize = 256;
/// The number of their results in the journal, unless a single job has more.
pub const KEPT_TASKS_MAX: u64 = 1 << 20;

impl Jobs {
    /// Replays a record from before the restart. Nothing is sent yet.
    pub fn restore(&mut self, context: &mut Context, record: Record) {
        let job = match &record {
            Record::Submitted {
                job,
                inputs,
                own_slots,
                fleet_only,
                deadline,
                at,
                reduce,
                level_of,
                ..
            } => {
                let id = JobId(envelope::id(&job.clone().into()));
                let options = JobOptions {
                    own_slots: *own_slots,
                    fleet_only: *fleet_only,
                    deadline: *deadline,
                };
                self.table
                    .insert(Job::new(id, job.clone(), *inputs, options, *at));
                self.reductions.insert(id, reduce.clone());
                if let Some(reduction) = level_of.and_then(|of| self.reductions.get_mut(&of)) {
                    reduction.add_level(id);
                }
                return;
            }
            Record::Reduced { job, outcome } => {
                if let Some(reduction) = self.reductions.get_mut(job) {
                    reduction.end(outcome.clone());
                }
                return;
            }
            Record::Released { job, at, removed } => {
                let release = Release {
                    at: *at,
                    is_removed: *removed,
                };
                self.releases.insert(&self.table, *job, release);
                return;
            }
            other => job_of(other),
        };
        // What a record says about other peers remains true even if the job is forgotten.
        match &record {
            Record::Final { tasks, .. } => {
                for worker in tasks.iter().flat_map(|task| &task.workers) {
                    context.reputation.accepted(*worker, 1, false);
                }
            }
            Record::Refuted { worker, .. } => context.reputation.refuted(*worker),
            Record::Convicted { worker, .. } => context.reputation.convicted(*worker),
            Record::Contested { requester, .. } => context.reputation.contested(*requester),
            Record::Reputation { windows, peers } => context.reputation.restore(*windows, peers),
            _ => {}
        }
        if let Some(id) = job {
            self.table.with(&id, |job| restore_of(job, context, record));
        }
    }

    /// Continues the jobs after the last record was replayed.
    pub fn resume(&mut self, context: &mut Context) {
        let ids: Vec<JobId> = self.iter().map(JobView::id).collect();
        for id in &ids {
            self.table.with(id, |job| job.finals().resume(context));
        }
        for &id in &ids {
            if self.get(&id).is_some_and(JobView::is_running) {
                self.table.begin(context, id);
            }
        }
        self.after(context);
        for id in ids {
            self.reductions.step(context, &self.table, id);
        }
    }

    /// The jobs that a checkpoint keeps: those that have not ended, are not fully paid or are being
    /// reduced, and the newest of the others, unless their owner has removed them. Levels are kept
    /// with the job that they belong to.
    pub fn kept(&self, credit: &settlement::State) -> BTreeSet<JobId> {
        let (mut over, open): (Vec<JobView<'_>>, Vec<JobView<'_>>) = self
            .iter()
            .partition(|job| job.is_over() && credit.is_settled(&job.id()));
        over.retain(|job| !self.releases.is_removed(&job.id()));
        // Otherwise the turns of a chat would displace results that nobody has fetched yet.
        let is_unfetched = |id| self.releases.get(&id).is_none();
        over.sort_unstable_by_key(|job| {
            core::cmp::Reverse((is_unfetched(job.id()), job.closed_at(), job.id()))
        });
        let mut tasks = 0;
        let newest = over
            .into_iter()
            .take(KEPT_JOBS_MAX)
            .enumerate()
            .filter(|(at, job)| {
                if !job.is_compacted() {
                    tasks += u64::from(job.finals().len());
                }
                *at == 0 || job.is_compacted() || tasks <= KEPT_TASKS_MAX
            });
        let mut kept: BTreeSet<JobId> = newest
            .map(|(_, job)| job)
            .chain(open)
            .map(JobView::id)
            .collect();
        for (job, reduction) in self.reductions.iter() {
            // The reduction reads the job's results.
            if kept.contains(job) || self.is_reducing(job) {
                kept.insert(*job);
                kept.extend(reduction.levels());
            }
        }
        kept
    }

    /// What a checkpoint keeps of a record, if these jobs are kept. The checkpoint states
    /// separately what the record says about other peers and payments: in their reputation, and in
    /// the accounts.
    pub fn carried(
        &self,
        record: Record,
        jobs: &BTreeSet<JobId>,
        credit: &settlement::State,
    ) -> Option<Record> {
        let id = job_of(&record).filter(|id| jobs.contains(id))?;
        // What we still owe follows from the records of results.
        let is_compacted =
            self.get(&id).is_some_and(JobView::is_compacted) && credit.is_settled(&id);
        Some(match record {
            // A fee that is paid is not due again.
            Record::Granted {
                job,
                lease,
                worker,
                price,
                ..
            } => Record::Granted {
                job,
                lease,
                worker,
                price,
                fee: credit.fee_due(&lease),
            },
            Record::Final { .. }
            | Record::Delivered { .. }
            | Record::Drawn { .. }
            | Record::Agreed { .. }
            | Record::WindowFinal { .. }
                if is_compacted =>
            {
                return None;
            }
            other => other,
        })
    }

    /// The jobs whose results are in the journal, although they have ended and are paid.
    pub fn compactable(&self, credit: &settlement::State) -> impl Iterator<Item = JobView<'_>> {
        self.iter()
            .filter(|job| job.is_over() && !job.is_compacted() && credit.is_settled(&job.id()))
    }

    /// The driver keeps the results of such a job. specs/housekeeping.md §2.
    pub fn compact(&mut self, context: &mut Context, id: JobId, bytes: u64) {
        let Some(job) = self
            .compactable(&context.settlement)
            .find(|job| job.id() == id)
        else {
            return;
        };
        let record = Record::Compacted {
            job: id,
            finals: job.finals().ranges().collect(),
            counts: job.counts(),
            mean_fuel: job.expected_fuel(),
            bytes,
        };
        // Only checkpoints rely on this, and they read the disk. So we need not wait for it.
        context.store(record.clone());
        self.restore(context, record);
    }

    /// Forgets a job that has ended. Returns whether it did.
    pub fn forget(&mut self, id: &JobId) -> bool {
        let is_forgotten = self.table.remove(id);
        if is_forgotten {
            self.reductions.remove(id);
            self.releases.remove(id);
        }
        is_forgotten
    }
}

/// Applies a record from before the restart to its job.
fn restore_of(job: &mut Job, context: &mut Context, record: Record) {
    match record {
        Record::Granted {
            lease,
            worker,
            price,
            fee,
            ..
        } => job
            .finals()
            .restore_lease(context, lease, worker, price, fee),
        Record::Final { tasks, .. } => {
            for task in &tasks {
                job.finals().restore_final(context, task);
            }
        }
        Record::Delivered {
            window,
            worker,
            claim,
            tasks,
            ..
        } => {
            for task in &tasks {
                job.finals()
                    .restore_delivered(context, window, worker, claim, task);
            }
        }
        Record::Drawn {
            window,
            audits,
            own,
            fills,
            ..
        } => job
            .auditing()
            .restore_draw(context, window, &audits, own, !fills),
        Record::Agreed { window, tasks, .. } => {
            for task in tasks {
                job.auditing().restore_agreed(context, window, task);
            }
        }
        Record::WindowFinal { window, .. } => job.finals().restore_window(context, window),
        Record::Refuted { worker, .. } => job.restore_refuted(context, worker),
        Record::BrokeOff { worker, .. } => job.exclude(context, worker),
        Record::Compacted {
            finals,
            counts,
            mean_fuel,
            ..
        } => job
            .finals()
            .restore_compacted(RangeSet::from_ranges(&finals), counts, mean_fuel),
        Record::Closed { end, at, .. } => job.restore_end(end, at),
        Record::Expired { why, .. } => job.explain_expiry(why),
        Record::Submitted { .. }
        | Record::Reduced { .. }
        | Record::Released { .. }
        | Record::Convicted { .. }
        | Record::Contested { .. }
        | Record::Reputation { .. } => {}
    }
}

/// The job that a record is about.
fn job_of(record: &Record) -> Option<JobId> {
    match record {
        Record::Submitted { job, .. } => Some(JobId(envelope::id(&job.clone().into()))),
        Record::Granted { job, .. }
        | Record::Final { job, .. }
        | Record::Delivered { job, .. }
        | Record::Drawn { job, .. }
        | Record::Agreed { job, .. }
        | Record::WindowFinal { job, .. }
        | Record::Refuted { job, .. }
        | Record::Convicted { job, .. }
        | Record::BrokeOff { job, .. }
        | Record::Closed { job, .. }
        | Record::Expired { job, .. }
        | Record::Reduced { job, .. }
        | Record::Compacted { job, .. }
        | Record::Released { job, .. } => Some(*job),
        Record::Contested { .. } | Record::Reputation { .. } => None,
    }
}
