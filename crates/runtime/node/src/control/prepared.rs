//! A job that is ready to be quoted or submitted.

use crate::compute::results::inherited::Inherited;
use pocketmesh_api::Refusal;
use pocketmesh_protocol::{FinalTask, Inputs, JobOptions, ReduceSpec, compute::Placement};
use pocketmesh_types::{Checkpoint, JobId, JobSpec, TaskIndex};
use pocketmesh_wire::envelope;

/// A job whose programs, files and inputs are checked, and in the store.
pub struct PreparedJob {
    pub job: JobSpec,
    pub inputs: Inputs,
    pub reduce: Option<ReduceSpec>,
    pub options: JobOptions,
    pub placement: Placement,
    /// What native tasks of an earlier job have saved.
    pub checkpoints: Vec<(TaskIndex, Checkpoint)>,
    /// Results of an earlier job that count for this one too.
    pub results: Vec<FinalTask>,
    /// How these, and the results of earlier steps, were checked.
    pub inherited: Option<Inherited>,
    /// What the owner should know about the input.
    pub notes: Vec<String>,
    /// Whether the caller waits for the result, and not only for the job's id.
    pub is_awaited: bool,
}

impl PreparedJob {
    pub fn id(&self) -> JobId {
        JobId(envelope::id(&self.job.clone().into()))
    }

    /// Whether all devices that may work for it do so without pay.
    pub fn is_free(&self) -> bool {
        self.options.fleet_only || self.job.is_native()
    }

    /// Checks the job, and that each level of its reduction can be a job too.
    pub fn check(&self) -> Result<(), Refusal> {
        self.job.check().map_err(Refusal::Bounds)?;
        let Some(reduce) = &self.reduce else {
            return Ok(());
        };
        let level = JobSpec {
            name: format!("{}-reduce-99", self.job.name),
            args: reduce.args.clone(),
            program: reduce.program,
            program_len: reduce.program_len,
            ..self.job.for_reduction()
        };
        level.check().map_err(Refusal::Bounds)
    }
}
