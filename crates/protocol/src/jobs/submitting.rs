//! How a job begins: it is checked, written to the journal, and then offered. specs/jobs.md §2.

use super::{Jobs, Storing, job::Job, reduction::Reduction, store_finals, view::JobView};
use crate::{
    context::Context,
    effect::{Effect, Reply},
    input::{CommandId, Inputs, JobOptions, RecordId, ReduceSpec},
    record::Record,
    timers::Timer,
};
use alloc::{boxed::Box, format, string::String};
use pocketmesh_types::{JobId, JobSpec};
use pocketmesh_wire::envelope;

impl Jobs {
    /// The owner submits a job. Returns it, unless it is refused. It begins once it is on disk.
    pub fn submit(
        &mut self,
        context: &mut Context,
        command: CommandId,
        job: JobSpec,
        inputs: Inputs,
        options: JobOptions,
        reduce: Option<ReduceSpec>,
    ) -> Option<&mut Job> {
        match self.store_job(context, job, inputs, options, reduce.clone(), None) {
            Ok((record, job)) => {
                let submission = Storing::Submission(command, job, reduce);
                match self.storing.entry(record).or_insert(submission) {
                    Storing::Submission(_, job, _) => Some(job.as_mut()),
                    _ => None,
                }
            }
            Err(reason) => {
                let reply = Reply::Refused(reason);
                context.emit(Effect::Reply { command, reply });
                None
            }
        }
    }

    /// Writes a new job to the journal. An error says why this peer refuses it.
    pub(super) fn store_job(
        &self,
        context: &mut Context,
        job: JobSpec,
        inputs: Inputs,
        options: JobOptions,
        reduce: Option<ReduceSpec>,
        level_of: Option<JobId>,
    ) -> Result<(RecordId, Box<Job>), String> {
        let id = JobId(envelope::id(&job.clone().into()));
        let is_same = |what: &Storing| {
            matches!(what, Storing::Submission(_, job, _) | Storing::Level(_, job)
                if JobView::of(job).id() == id)
        };
        if self.jobs.contains_key(&id) || self.storing.values().any(is_same) {
            return Err("the job was submitted before".into());
        }
        if let Some(reason) = refusal_of(context, &job, inputs) {
            return Err(reason);
        }
        let at = context.wall();
        let record = context.store(Record::Submitted {
            job: job.clone(),
            inputs,
            own_slots: options.own_slots,
            deadline: options.deadline,
            at,
            reduce,
            level_of,
        });
        Ok((record, Box::new(Job::new(id, job, inputs, options, at))))
    }

    /// The owner's job is on disk.
    pub(super) fn on_submitted(
        &mut self,
        context: &mut Context,
        command: CommandId,
        job: Job,
        reduce: Option<ReduceSpec>,
    ) {
        let id = self.add(context, job);
        // Results of an earlier job are on their way to the disk before any task is handed out.
        if let Some(job) = self.jobs.get_mut(&id) {
            store_finals(context, id, job, &mut self.storing);
        }
        if let Some(spec) = reduce {
            self.reductions.insert(id, Reduction::new(spec));
        }
        let reply = Reply::Submitted(id);
        context.emit(Effect::Reply { command, reply });
    }

    /// A submitted job is on disk.
    pub(super) fn add(&mut self, context: &mut Context, job: Job) -> JobId {
        let id = JobView::of(&job).id();
        job.watch_deadline(context);
        self.jobs.insert(id, job);
        self.running.insert(id);
        self.changed.insert(id);
        context.timers.set(Timer::OfferAgain(id), context.now);
        id
    }
}

/// Why this peer refuses such a job. `None` if it accepts it.
fn refusal_of(context: &Context, job: &JobSpec, inputs: Inputs) -> Option<String> {
    if let Err(invalid) = job.check() {
        return Some(format!("{invalid}"));
    }
    if job.profile != context.config.profile {
        return Some("the job is for another profile".into());
    }
    let has_inputs = inputs != Inputs::None;
    (has_inputs != job.has_inputs())
        .then(|| "the job's inputs and its table of inputs do not match".into())
}
