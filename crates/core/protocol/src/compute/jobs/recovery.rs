//! Which jobs and records survive a restart, and for how long they are kept.
//! specs/protocol/jobs.md §2, specs/protocol/journal.md §6.

use super::Jobs;
use crate::{
    compute::{
        Record, ReduceError,
        job::{Job, view::JobView},
        options::JobOptions,
        status::Release,
        verification::audit::pending::{Agreement, Draw},
    },
    context::Context,
    settlement,
};
use alloc::{collections::BTreeSet, vec::Vec};
use pocketmesh_types::{JobId, RangeSet};
use pocketmesh_wire::envelope;

impl Jobs {
    /// Replays a record from before the restart. Nothing is sent yet.
    pub fn restore(&mut self, context: &mut Context, record: Record) {
        self.revision += 1;
        let job = match &record {
            Record::Submitted {
                job,
                inputs,
                own_slots,
                fleet_only,
                trust,
                require,
                placement,
                answer_risk,
                deadline,
                origins,
                at,
                reduce,
                level_of,
                ..
            } => {
                let id = JobId(envelope::id(&job.clone().into()));
                let options = JobOptions {
                    own_slots: *own_slots,
                    fleet_only: *fleet_only,
                    trust: *trust,
                    require: **require,
                    answer_risk: *answer_risk,
                    deadline: *deadline,
                    origins: *origins,
                    // A record of its own says so.
                    paused: false,
                };
                let options = (options, placement.clone());
                let mut job = Job::new(id, job.clone(), *inputs, options, *at);
                job.restore();
                self.table.insert(job);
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
            Record::Acquitted { worker, .. } => context.reputation.acquitted(*worker),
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
            } else {
                // As before the restart, it forgets the results that never became final.
                self.table.with(&id, Job::is_finished);
            }
        }
        self.after(context);
        for id in ids {
            self.reductions.step(context, &self.table, id);
        }
    }

    /// The jobs that a checkpoint keeps: all but those that were removed and are paid. A checkpoint
    /// never decides that a result goes.
    pub fn kept(&self, credit: &settlement::State) -> BTreeSet<JobId> {
        self.kept_among(credit, |_| true)
    }

    /// The same, if a job that has ended and is paid stays only where `stays` holds. Levels are
    /// kept with the job that they belong to.
    pub fn kept_among(
        &self,
        credit: &settlement::State,
        stays: impl Fn(&JobId) -> bool,
    ) -> BTreeSet<JobId> {
        let is_kept = |job: &JobView<'_>| {
            let id = job.id();
            let is_done = job.is_over() && credit.is_settled(&id);
            !is_done || (stays(&id) && !self.releases.is_removed(&id))
        };
        let mut kept: BTreeSet<JobId> = self.iter().filter(is_kept).map(JobView::id).collect();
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
            | Record::Reopened { .. }
                if is_compacted =>
            {
                return None;
            }
            Record::Checkpointed {
                task, checkpoint, ..
            } if self.get(&id).and_then(|job| job.checkpoints().of(task)) != Some(checkpoint) => {
                return None;
            }
            other => other,
        })
    }

    /// The driver keeps the results of a job that [is compactable](is_compactable).
    /// specs/protocol/housekeeping.md §2.
    pub fn compact(&mut self, context: &mut Context, id: JobId, bytes: u64) {
        let job = self.get(&id);
        let Some(job) = job.filter(|&job| is_compactable(job, &context.settlement)) else {
            return;
        };
        let record = Record::Compacted {
            job: id,
            finals: job.finals().ranges().collect(),
            counts: job.counts(),
            summary: Some(job.summary(&context.reputation)),
            mean_fuel: job.expected_fuel(),
            unchecked: job.unchecked().clone().into_iter().collect(),
            bytes,
        };
        // Only checkpoints rely on this, and they read the disk. So we need not wait for it.
        context.store(record.clone());
        self.restore(context, record);
    }

    /// The disk has lost results of a finished job. Nothing is stored: each start looks at the disk
    /// again, so a file that is restored counts again.
    pub fn lose(&mut self, id: JobId, tasks: &RangeSet, is_merged_lost: bool) {
        // While a worker may still be paid, its results have to stay final.
        if !self.get(&id).is_some_and(JobView::is_over) || self.table.is_open(&id) {
            return;
        }
        self.table.with(&id, |job| job.finals().lose(tasks));
        if is_merged_lost && let Some(reduction) = self.reductions.get_mut(&id) {
            let lost = ReduceError::Failed("the disk has lost its output".into());
            reduction.end(Err(lost));
            self.revision += 1;
        }
    }

    /// Forgets a job that has ended. Returns whether it did.
    pub fn forget(&mut self, id: &JobId) -> bool {
        let is_forgotten = self.table.remove(id);
        if is_forgotten {
            self.revision += 1;
            self.reductions.remove(id);
            self.releases.remove(id);
        }
        is_forgotten
    }
}

/// Whether a job's results are in the journal, although it has ended and is paid.
pub fn is_compactable(job: JobView<'_>, credit: &settlement::State) -> bool {
    job.is_over() && !job.is_compacted() && credit.is_settled(&job.id())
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
            round,
            level,
            ..
        } => job.auditing().restore_draw(
            context,
            &Draw {
                window,
                tasks: audits,
                is_own: own,
                is_last: !fills,
                round,
                level,
            },
        ),
        Record::Agreed {
            window,
            tasks,
            checkers,
            ..
        } => job.auditing().restore_agreed(
            context,
            &Agreement {
                window,
                checkers,
                tasks,
            },
        ),
        Record::Checkpointed {
            task, checkpoint, ..
        } => job.finals().restore_checkpoint(task, checkpoint),
        Record::WindowFinal { window, .. } => job.finals().restore_batch(context, window),
        Record::Refuted {
            task,
            worker,
            outcome,
            ..
        } => {
            job.restore_refuted(context, worker);
            job.finals()
                .restore_first_run(context, task, outcome, worker);
        }
        Record::Acquitted { task, .. } => job.finals().restore_contradiction(task),
        Record::BrokeOff { worker, .. } => job.exclude(context, worker),
        Record::Reopened { worker, tasks, .. } => {
            job.finals().reopen(&worker, &RangeSet::from_ranges(&tasks));
        }
        Record::Compacted {
            finals,
            counts,
            summary,
            mean_fuel,
            unchecked,
            ..
        } => {
            let finals = RangeSet::from_ranges(&finals);
            job.finals().restore_compacted(finals, mean_fuel, unchecked);
            job.restore_figures(counts, summary);
        }
        Record::Closed {
            end, at, figures, ..
        } => {
            job.restore_end(end, at);
            if let Some((counts, summary)) = figures {
                job.restore_figures(counts, Some(summary));
            }
        }
        Record::Steered { course, budget, .. } => job.restore_course(course, budget),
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
        | Record::Checkpointed { job, .. }
        | Record::Delivered { job, .. }
        | Record::Drawn { job, .. }
        | Record::Agreed { job, .. }
        | Record::WindowFinal { job, .. }
        | Record::Refuted { job, .. }
        | Record::Acquitted { job, .. }
        | Record::Convicted { job, .. }
        | Record::BrokeOff { job, .. }
        | Record::Reopened { job, .. }
        | Record::Steered { job, .. }
        | Record::Closed { job, .. }
        | Record::Expired { job, .. }
        | Record::Reduced { job, .. }
        | Record::Compacted { job, .. }
        | Record::Released { job, .. } => Some(*job),
        Record::Contested { .. } | Record::Reputation { .. } => None,
    }
}
