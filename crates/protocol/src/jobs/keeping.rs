//! Which jobs and records survive a restart, and for how long they are kept. specs/jobs.md §2,
//! specs/journal.md §6.

use super::{Jobs, job::Job, reduction::Reduction, releasing::Release, view::JobView};
use crate::{context::Context, input::JobOptions, record::Record, settlement, timers::Timer};
use alloc::{collections::BTreeSet, vec::Vec};
use pocketmesh_types::JobId;
use pocketmesh_wire::envelope;

/// The number of closed and paid jobs that are kept for display: the newest ones.
pub const KEPT_JOBS_MAX: usize = 256;
/// The number of their results, unless a single job has more: some 200 MiB in the journal.
pub const KEPT_TASKS_MAX: u64 = 1 << 20;

impl Jobs {
    /// Replays a record from before the restart. Nothing is sent yet.
    pub fn restore(&mut self, context: &mut Context, record: Record) {
        let job = match &record {
            Record::Submitted {
                job,
                inputs,
                own_slots,
                deadline,
                at,
                reduce,
                level_of,
            } => {
                let id = JobId(envelope::id(&job.clone().into()));
                let options = JobOptions {
                    own_slots: *own_slots,
                    deadline: *deadline,
                };
                self.jobs
                    .insert(id, Job::new(id, job.clone(), *inputs, options, *at));
                let reduction = reduce.clone().map(Reduction::new);
                self.reductions
                    .extend(reduction.map(|reduction| (id, reduction)));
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
                self.note_release(*job, release);
                return;
            }
            other => job_of(other).and_then(|id| self.jobs.get_mut(&id)),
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
        if let Some(job) = job {
            restore_of(job, context, record);
        }
    }

    /// Continues the jobs after the last record was replayed.
    pub fn resume(&mut self, context: &mut Context) {
        for job in self.jobs.values_mut() {
            job.finals().resume(context);
        }
        for (&id, job) in &mut self.jobs {
            if JobView::of(job).is_running() {
                job.watch_deadline(context);
                job.resume_audits(context);
                context.timers.set(Timer::OfferAgain(id), context.now);
                self.running.insert(id);
                self.changed.insert(id);
            }
        }
        self.after(context);
        let reduced: Vec<JobId> = self.reductions.keys().copied().collect();
        for job in reduced {
            self.reduce(context, job);
        }
    }

    /// The jobs that a checkpoint keeps: those that have not ended, are not fully paid or are being
    /// reduced, and the newest of the others, unless their owner has removed them. Levels are kept
    /// with the job that they belong to.
    pub fn kept(&self, credit: &settlement::State) -> BTreeSet<JobId> {
        let (mut over, open): (Vec<JobView<'_>>, Vec<JobView<'_>>) = self
            .iter()
            .partition(|job| job.is_over() && credit.is_settled(&job.id()));
        over.retain(|job| !self.is_removed(&job.id()));
        over.sort_unstable_by_key(|job| core::cmp::Reverse((job.closed_at(), job.id())));
        let mut tasks = 0;
        let newest = over
            .into_iter()
            .take(KEPT_JOBS_MAX)
            .enumerate()
            .take_while(|(at, job)| {
                tasks += u64::from(job.finals().len());
                *at == 0 || tasks <= KEPT_TASKS_MAX
            });
        let mut kept: BTreeSet<JobId> = newest
            .map(|(_, job)| job)
            .chain(open)
            .map(JobView::id)
            .collect();
        for (job, reduction) in &self.reductions {
            // The reduction reads the job's results.
            if kept.contains(job) || self.is_reducing(job) {
                kept.insert(*job);
                kept.extend(reduction.levels());
            }
        }
        kept
    }

    /// Forgets a job that has ended. Returns whether it did.
    pub fn forget(&mut self, id: &JobId) -> bool {
        let is_over = self.get(id).is_some_and(JobView::is_over) && !self.running.contains(id);
        if is_over {
            self.reductions.remove(id);
            self.releases.remove(id);
        }
        is_over && self.jobs.remove(id).is_some()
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
        Record::Closed { end, at, .. } => job.restore_end(end, at),
        Record::Submitted { .. }
        | Record::Reduced { .. }
        | Record::Released { .. }
        | Record::Convicted { .. }
        | Record::Contested { .. }
        | Record::Fleet { .. }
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
        | Record::Reduced { job, .. }
        | Record::Released { job, .. } => Some(*job),
        Record::Contested { .. } | Record::Fleet { .. } | Record::Reputation { .. } => None,
    }
}

/// What a checkpoint keeps of a record, if these jobs are kept. The checkpoint states separately
/// what the record says about other peers and payments: in their reputation, and in the accounts.
pub fn carried(
    record: Record,
    jobs: &BTreeSet<JobId>,
    credit: &settlement::State,
) -> Option<Record> {
    if !jobs.contains(&job_of(&record)?) {
        return None;
    }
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
        other => other,
    })
}
