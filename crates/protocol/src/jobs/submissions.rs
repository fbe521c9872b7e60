//! How a job begins: it is checked, and written to the journal. specs/jobs.md §2.

use super::{
    job::{Job, view::JobView},
    table::Table,
};
use crate::{
    context::Context,
    input::{CommandId, RecordId, Submission},
    options::{Inputs, ReduceSpec},
    record::Record,
};
use alloc::{collections::BTreeMap, format, string::String};
use pocketmesh_types::{JobId, JobSpec};
use pocketmesh_wire::envelope;

/// The jobs that are on their way to the disk. A job exists only when it is there.
#[derive(Debug, Default)]
pub struct Submissions(BTreeMap<RecordId, Submitted>);

/// A job that this peer has accepted.
#[derive(Debug)]
pub struct Submitted {
    pub(super) job: Job,
    pub(super) reduce: Option<ReduceSpec>,
    pub(super) origin: Origin,
}

/// Who has submitted a job.
#[derive(Debug, Clone, Copy)]
pub enum Origin {
    /// The owner, who waits for a reply.
    Command(CommandId),
    /// The reduction of this job, as its next level.
    LevelOf(JobId),
}

impl Submissions {
    /// Writes a new job to the journal. An error says why this peer refuses it.
    pub fn store(
        &mut self,
        context: &mut Context,
        table: &Table,
        submission: Submission,
        origin: Origin,
    ) -> Result<(), String> {
        let Submission {
            job,
            inputs,
            reduce,
            options,
            results,
            blobs,
        } = submission;
        let id = JobId(envelope::id(&job.clone().into()));
        let is_same = |other: &Submitted| JobView::of(&other.job).id() == id;
        if table.get(&id).is_some() || self.0.values().any(is_same) {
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
            fleet_only: options.fleet_only,
            deadline: options.deadline,
            at,
            reduce: reduce.clone(),
            level_of: match origin {
                Origin::Command(_) => None,
                Origin::LevelOf(parent) => Some(parent),
            },
            blobs,
        });
        let mut job = Job::new(id, job, inputs, options, at);
        job.finals().adopt(results);
        let submitted = Submitted {
            job,
            reduce,
            origin,
        };
        self.0.insert(record, submitted);
        Ok(())
    }

    /// A record is on disk. Returns the job that may begin now, if it was a submission.
    pub fn on_stored(&mut self, record: RecordId) -> Option<Submitted> {
        self.0.remove(&record)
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
