//! What running jobs have decided, on its way to the disk. specs/protocol/jobs.md §2.

use super::table::Table;
use crate::{
    compute::{
        End, Record,
        job::{Job, view::JobView},
        verification::audit::batches::{AuditBatch, BatchId},
    },
    context::Context,
    effect::Reply,
    input::CommandId,
    record::RecordId,
};
use alloc::{boxed::Box, collections::BTreeMap, vec::Vec};
use pocketmesh_types::{JobId, TaskIndex, UnixTime, limits};

/// Turns the decisions of jobs into records, and tells each job when it may rely on them.
#[derive(Debug, Default)]
pub struct Decisions(BTreeMap<RecordId, Decision>);

/// A decision for whose record a job waits.
#[derive(Debug)]
enum Decision {
    Finals(JobId, Vec<TaskIndex>),
    Draw {
        job: JobId,
        window: BatchId,
        is_own: bool,
    },
    AuditBatch(JobId, BatchId, Box<AuditBatch>),
    End(JobId, End, UnixTime),
    Course(CommandId),
}

impl Decisions {
    /// Stores what a job has decided. Returns whether that has reopened any of its tasks.
    pub fn store(&mut self, context: &mut Context, id: JobId, job: &mut Job) -> bool {
        // This comes first, because the end decides the tasks that wait for another attempt.
        if JobView::of(job).has_failed_too_often() {
            job.wind_up(context, End::FailedTooOften);
        }
        self.store_finals(context, id, job);
        let had_doubted = job.reopen_doubted(context);
        // Nothing waits for these records. A later one says whether the results are final.
        let delivered = job.take_delivered(context);
        for batch in delivered.batches {
            context.store(Record::Delivered {
                job: id,
                window: batch.window,
                worker: batch.worker,
                claim: batch.claim,
                tasks: batch.tasks,
            });
        }
        for draw in job.take_draws(context) {
            let record = context.store(Record::Drawn {
                job: id,
                window: draw.window,
                audits: draw.tasks,
                own: draw.is_own,
                fills: !draw.is_last,
                round: draw.round,
                level: draw.level,
            });
            let draw = Decision::Draw {
                job: id,
                window: draw.window,
                is_own: draw.is_own,
            };
            self.0.insert(record, draw);
        }
        // These precede the end of their audit batches, so a restart knows who has confirmed a
        // result.
        for agreement in job.auditing().take_agreed() {
            context.store(Record::Agreed {
                job: id,
                window: agreement.window,
                tasks: agreement.tasks,
                checkers: agreement.checkers,
            });
        }
        for (number, window) in job.auditing().take_passed() {
            let record = context.store(Record::WindowFinal {
                job: id,
                window: number,
            });
            self.0
                .insert(record, Decision::AuditBatch(id, number, Box::new(window)));
        }
        had_doubted || delivered.has_reopened
    }

    /// Stores the results that a job has decided. Results of an earlier job may be many, and a
    /// record has a limited length.
    pub fn store_finals(&mut self, context: &mut Context, id: JobId, job: &mut Job) {
        let mut decided = job.finals().take_decided();
        while !decided.is_empty() {
            let rest = decided.split_off(decided.len().min(limits::TASKS_PER_MESSAGE_MAX));
            let finals = decided.iter().map(|task| task.task).collect();
            let record = context.store(Record::Final {
                job: id,
                tasks: decided,
            });
            self.0.insert(record, Decision::Finals(id, finals));
            decided = rest;
        }
    }

    /// Stores the end of a job, if it ends now.
    pub fn store_end(&mut self, context: &mut Context, id: JobId, job: &mut Job) {
        if let Some(end) = job.take_end(context) {
            let at = context.wall();
            let view = JobView::of(job);
            let figures = Some((view.counts(), view.summary(&context.reputation)));
            let record = context.store(Record::Closed {
                job: id,
                end,
                at,
                figures,
            });
            self.0.insert(record, Decision::End(id, end, at));
        }
    }

    /// Answers the owner when this record of a job's course is on disk.
    pub fn reply_after(&mut self, record: RecordId, command: CommandId) {
        self.0.insert(record, Decision::Course(command));
    }

    /// A record is on disk, so the job that waits for it goes on. Returns that job if it has ended.
    pub fn on_stored(
        &mut self,
        context: &mut Context,
        table: &mut Table,
        record: RecordId,
    ) -> Option<JobId> {
        match self.0.remove(&record)? {
            Decision::Finals(id, tasks) => table.change(context, id, |job, context| {
                job.on_finals_stored(context, &tasks);
            }),
            Decision::Draw {
                job,
                window,
                is_own,
            } => table.change(context, job, |job, context| {
                job.on_draw_stored(context, window, is_own);
            }),
            Decision::AuditBatch(id, number, window) => {
                table.change(context, id, |job, context| {
                    job.finals().on_batch_stored(context, number, &window);
                })
            }
            Decision::Course(command) => context.reply(command, Reply::Steered),
            Decision::End(id, end, at) => {
                table.change(context, id, |job, context| {
                    job.on_end_stored(context, end, at);
                });
                return Some(id);
            }
        }
        None
    }
}
