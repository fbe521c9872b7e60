//! How a job begins: it is checked, and written to the journal. specs/protocol/jobs.md §2.

use super::table::Table;
use crate::{
    compute::{
        AnswerRisk, Course, Record, Submission,
        job::{Job, view::JobView},
        options::Inputs,
    },
    context::Context,
    input::CommandId,
    record::RecordId,
};
use alloc::{boxed::Box, collections::BTreeMap, format, string::String};
use pocketmesh_types::{JobId, JobSpec};
use pocketmesh_wire::envelope;

/// The jobs that are on their way to the disk.
#[derive(Debug, Default)]
pub struct Submissions(BTreeMap<RecordId, Submitted>);

/// A job that this peer has accepted.
#[derive(Debug)]
pub enum Submitted {
    /// A job of the owner. It is in the table already, so that this device runs its first tasks
    /// during the sync.
    Command(CommandId, JobId),
    /// The next level in the reduction of this job. It exists only when it is on disk.
    LevelOf(JobId, Box<Job>),
}

/// Who has submitted a job.
#[derive(Debug, Clone, Copy)]
pub enum Origin {
    /// The owner, who waits for a reply.
    Command(CommandId),
    /// The reduction of this job, as its next level.
    LevelOf(JobId),
}

impl Submitted {
    fn id(&self) -> JobId {
        match self {
            Self::Command(_, id) => *id,
            Self::LevelOf(_, level) => JobView::of(level).id(),
        }
    }
}

impl Submissions {
    /// Writes a new job to the journal. An error says why this peer refuses it.
    pub fn store(
        &mut self,
        context: &mut Context,
        table: &mut Table,
        submission: Submission,
        origin: Origin,
    ) -> Result<JobId, String> {
        let Submission {
            job,
            inputs,
            reduce,
            mut options,
            placement,
            checkpoints,
            results,
            blobs,
        } = submission;
        let id = JobId(envelope::id(&job.clone().into()));
        if table.get(&id).is_some() || self.contains(id) {
            return Err("the job was submitted before".into());
        }
        if let Some(reason) = refusal_of(context, &job, inputs) {
            return Err(reason);
        }
        options.answer_risk = AnswerRisk::of(job.policy, options.answer_risk, reduce.is_some());
        let at = context.wall();
        let record = context.store(Record::Submitted {
            job: job.clone(),
            inputs,
            own_slots: options.own_slots,
            fleet_only: options.fleet_only,
            trust: options.trust,
            require: options.require.into(),
            placement: placement.clone(),
            answer_risk: options.answer_risk,
            deadline: options.deadline,
            origins: options.origins,
            at,
            reduce,
            level_of: match origin {
                Origin::Command(_) => None,
                Origin::LevelOf(parent) => Some(parent),
            },
            blobs,
        });
        let mut job = Job::new(id, job, inputs, (options, placement), at);
        job.finals().adopt_checkpoints(context, checkpoints);
        if options.paused {
            job.steer(context, Course::Paused, None);
        }
        job.finals().adopt(results);
        let submitted = match origin {
            Origin::Command(command) => {
                table.insert(job);
                Submitted::Command(command, id)
            }
            Origin::LevelOf(parent) => Submitted::LevelOf(parent, Box::new(job)),
        };
        self.0.insert(record, submitted);
        Ok(id)
    }

    /// Whether this job is still on its way to the disk.
    pub fn contains(&self, id: JobId) -> bool {
        self.0.values().any(|submitted| submitted.id() == id)
    }

    /// A record is on disk. Returns the job, if it was a submission.
    pub fn on_stored(&mut self, record: RecordId) -> Option<Submitted> {
        self.0.remove(&record)
    }
}

/// Why this peer refuses such a job. `None` if it accepts it.
fn refusal_of(context: &Context, job: &JobSpec, inputs: Inputs) -> Option<String> {
    if let Err(invalid) = job.check() {
        return Some(format!("{invalid}"));
    }
    if !context.config.profile.covers(job.profile) {
        return Some("the job is for another profile".into());
    }
    let has_inputs = inputs != Inputs::None;
    (has_inputs != job.has_inputs())
        .then(|| "the job's inputs and its table of inputs do not match".into())
}
