//! The reduction of a job: one program merges the outputs of all tasks. specs/protocol/jobs.md §9.
//!
//! A single run on this device merges them. Only a program that can merge its own outputs may run
//! in a tree. Each level of the tree is a job of its own, whose tasks merge groups of outputs of the
//! level before.

use crate::compute::{Groups, ReduceError, Run, RunId, options::ReduceSpec};
use alloc::{format, string::String, vec::Vec};
use pocketmesh_types::{
    Credits, Hash, JobId, JobSpec, Outcome, Placeholder, TaskInput, placeholder::fill,
};

/// The reduction of one job, from its submission to the merged output.
///
/// It takes one step at a time. The next one begins when the job or its last level
/// has ended:
///
/// ```text
/// Waiting → Gathering ┬→ Busy: the program runs on this device, and its outcome is stored → Over
///    ↑                ├→ Busy: the single output of the last level is stored → Over
///    └──── Busy ←─────┴─ Ready: the next level is stored
/// ```
///
/// Only the levels and the result are on disk. A restart repeats the step that it interrupted. This
/// type neither reads outputs nor submits levels: it remembers how far the reduction is, and
/// describes the jobs and the run that it consists of.
#[derive(Debug)]
pub struct Reduction {
    spec: ReduceSpec,
    /// The levels that are on disk, from the bottom up.
    levels: Vec<JobId>,
    step: Step,
}

/// How far a reduction is.
#[derive(Debug)]
enum Step {
    /// The job, or the last level, has not ended.
    Waiting,
    /// The driver gathers outputs.
    Gathering,
    /// The inputs of the next level are here.
    Ready(Groups),
    /// The program runs on this device, or the next level or the result is on its way to the disk.
    Busy,
    Over(Result<Outcome, ReduceError>),
}

impl Reduction {
    /// The reduction of a job that was just submitted, or is restored from the journal.
    pub fn new(spec: ReduceSpec) -> Self {
        Self {
            spec,
            levels: Vec::new(),
            step: Step::Waiting,
        }
    }

    /// What the owner asked for.
    pub fn spec(&self) -> &ReduceSpec {
        &self.spec
    }

    /// The jobs that are the levels of the tree so far, from the bottom up.
    pub fn levels(&self) -> &[JobId] {
        &self.levels
    }

    /// The result, once it is on disk. If there is an outcome, its standard output is a blob in our
    /// store.
    pub fn outcome(&self) -> Option<&Result<Outcome, ReduceError>> {
        match &self.step {
            Step::Over(outcome) => Some(outcome),
            _ => None,
        }
    }

    /// Whether the next step begins when the job, or its last level, has ended.
    pub fn is_waiting(&self) -> bool {
        matches!(self.step, Step::Waiting)
    }

    /// Whether the driver gathers outputs.
    pub fn is_gathering(&self) -> bool {
        matches!(self.step, Step::Gathering)
    }

    /// The inputs of the next level, if it is to be submitted.
    pub fn ready(&self) -> Option<&Groups> {
        match &self.step {
            Step::Ready(groups) => Some(groups),
            _ => None,
        }
    }

    /// The driver gathers outputs from now on.
    pub fn gather(&mut self) {
        self.step = Step::Gathering;
    }

    /// The driver has gathered the inputs of the next level.
    pub fn prepare(&mut self, groups: Groups) {
        self.step = Step::Ready(groups);
    }

    /// The program runs on this device from now on, or a record is being written.
    pub fn set_busy(&mut self) {
        self.step = Step::Busy;
    }

    /// The next level is on disk.
    pub fn add_level(&mut self, level: JobId) {
        self.levels.push(level);
        self.step = Step::Waiting;
    }

    /// The result is on disk.
    pub fn end(&mut self, outcome: Result<Outcome, ReduceError>) {
        self.step = Step::Over(outcome);
    }

    /// The run of the program that merges everything on this device. Its arguments are those of the
    /// first task of a level.
    pub fn run_of(&self, run: RunId, job: &JobSpec, id: &JobId, stdin: TaskInput) -> Run {
        let value_of = |placeholder| match placeholder {
            Placeholder::Index => "0",
            Placeholder::Input => "{input}",
        };
        let args = self.spec.args.iter();
        let job = job.for_reduction();
        let Hash(seed) = Hash::of_parts("pocketmesh reduce seed 1", &[id.as_bytes()]);
        Run {
            run,
            program: self.spec.program,
            name: format!("{}-reduce", job.name),
            args: args.map(|arg| fill(arg, value_of)).collect(),
            named_input: None,
            env: job.env.clone(),
            stdin,
            files: job.files,
            input_name: String::new(),
            folder: (job.folder.as_ref()).map(|folder| folder.plan_for_reduction().into()),
            limits: job.limits,
            epoch: job.epoch,
            clock_offset: Run::clock_offset(&job, 0, &seed),
            seed,
            stream: false,
            is_reduction: true,
        }
    }

    /// The next level, described as a job. It has the terms of the original job, and each of its
    /// tasks merges one of the groups.
    ///
    /// The nonce follows from the job and the number of the level. So a level that a crash kept
    /// from the disk is submitted again as the same job.
    pub fn level_of(
        &self,
        job: &JobSpec,
        id: &JobId,
        groups: &Groups,
        budget: Option<Credits>,
    ) -> JobSpec {
        let number = self.levels.len() as u64 + 1;
        let hash = Hash::of_parts(
            "pocketmesh reduce level 1",
            &[id.as_bytes(), &number.to_le_bytes()],
        );
        let mut nonce = [0; 16];
        nonce.copy_from_slice(&hash.0[..16]);
        JobSpec {
            program: self.spec.program,
            program_len: self.spec.program_len,
            check: None,
            name: format!("{}-reduce-{number}", job.name),
            args: self.spec.args.clone(),
            inputs: groups.table,
            input_name: String::new(),
            tasks: groups.tasks,
            first_index: 0,
            stream: false,
            ok_codes: Vec::new(),
            budget,
            nonce,
            ..job.for_reduction()
        }
    }
}
