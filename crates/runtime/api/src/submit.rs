//! A job as a tool describes it, before the daemon splits, signs and offers it.

use crate::endpoint::{COMPILE, Endpoint, Json, SUBMIT};
use crate::{Chance, InputFile, Promise, Spending, verification::PolicyJson};
use pocketmesh_types::factors::Requirements;
use pocketmesh_types::{
    BlobId, Credits, Fuel, JobId, Native, PerGib, Policy, Price, WorkingFolder, job::TaskLimits,
    limits,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

/// A file continues in another blob at the first boundary between parts after this many bytes, well
/// below the largest blob allowed.
pub const SEGMENT_BYTES: u64 = 512 << 20;

/// The daemon holds the paths of all tasks in memory while it lists their files.
pub const INDEXED_TASKS_MAX: u32 = 100_000;

/// A program that breaks a rule is refused with a [`Refusal`](crate::Refusal).
pub const CHECK_PROGRAMS: Endpoint<Json<JobPrograms>, CheckedPrograms> = Endpoint::post(
    "/v1/programs/check",
    "Check programs without compiling them",
)
.within(COMPILE);

pub const COMPILE_PROGRAMS: Endpoint<Json<JobPrograms>, ()> =
    Endpoint::post("/v1/programs/compile", "Compile programs").within(COMPILE);

pub const LIST_COMPILING: Endpoint<(), Vec<Compiling>> = Endpoint::get(
    "/v1/programs/compiling",
    "List the programs that are being compiled",
);

/// The job is on disk when the answer comes. One that breaks a rule is refused with a
/// [`Refusal`](crate::Refusal).
pub const SUBMIT_JOB: Endpoint<Json<SubmitJob>, Submitted> =
    Endpoint::post("/v1/jobs", "Submit a job").within(SUBMIT);

/// A request to run a program over an input. The client uploads the program and the files first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubmitJob {
    /// A name for people.
    pub name: String,
    /// A WASI preview 1 command. A native job leaves it out, and all others need it.
    #[serde(default)]
    pub program: BlobId,
    /// Makes `args` a whole command, which runs outside the sandbox on those devices of the fleet
    /// that allow it. Nobody checks the results, whatever `verification` says.
    /// specs/protocol/native.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub native: Option<Box<Native>>,
    /// Makes sandboxed tasks start among `files`, and gives them rows and paths to return. The
    /// list of a task's files then says what it has looked for in vain, which the client has to
    /// judge. specs/protocol/working-folder.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<Box<WorkingFolder>>,
    /// The arguments after the program's name. `{index}` becomes the task's index. If `input_name`
    /// is set, `{input}` becomes the path of the task's input. `{{index}}` becomes `{index}`: see
    /// [`placeholder`](pocketmesh_types::placeholder). If the job has sources, `{input.path}`
    /// becomes the name of the task's source, `{input.name}` its part after the last `/`, and
    /// `{input.stem}` that part without its extension. Any other `{input.…}` is refused.
    #[serde(default)]
    pub args: Vec<String>,
    /// Environment variables, in this order.
    #[serde(default)]
    pub env: Vec<(String, String)>,
    #[serde(default)]
    pub input: Input,
    /// The files that every task finds under `/in`, in any order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<InputFile>,
    /// The name under which each task also finds its part of the input in `/in`. If it is empty,
    /// the part is on standard input only.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub input_name: String,
    /// The program that merges the tasks' standard output into one. It reads the outputs in task
    /// order, concatenated, on its standard input.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reduce: Option<Reduce>,
    /// A checking program, which auditors run instead of the program. It reads a task's input and
    /// its claimed output, and exits with 0 if the output is right:
    /// specs/protocol/verification.md §11.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<BlobId>,
    /// The exit codes that count as success. By default only 0 does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ok_codes: Vec<i32>,
    /// Whether the standard output can be read before it is checked, while the task runs. Only for
    /// jobs with one task.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stream: bool,
    /// How results are checked. The default is audits after delivery, with the default target.
    #[serde(default, with = "PolicyJson")]
    pub verification: Policy,
    /// Checks the job as a whole: every result of a stranger runs at least twice, and colluders
    /// change any with at most this chance, from 0 to 1. It needs audits. With `reduce`, the default
    /// is 0.01. Otherwise only the share of wrong results is bounded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<f64>", range(min = 0, max = 1))]
    pub answer_risk: Option<Chance>,
    /// Makes the job one of several steps, each of which may read the results of those before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<Step>,
    /// The highest price of a seat, in nano-credits per gigafuel. The default is the daemon's own
    /// limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_price: Option<Price>,
    /// The pay for each GiB that a task moves, in nano-credits. The default is the daemon's own
    /// rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub per_gib: Option<PerGib>,
    /// The most that the whole job may cost, in atto-credits. By default there is no budget.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Credits>,
    #[serde(default)]
    pub limits: Limits,
    /// Whether other peers run all tasks. By default this device takes part, and finishes alone
    /// what it can within a minute.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mesh: bool,
    /// Whether only this device and its fleet may run tasks, so that no stranger sees the job. The
    /// default is the setting `jobs.fleet_only`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "bool")]
    pub fleet_only: Option<bool>,
    /// Whether only this device, its fleet and the devices that it trusts may run tasks. It overrides
    /// the setting `jobs.fleet_only`. A native job reaches lenders only with this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub trusted_only: bool,
    /// Whether the results of trusted devices are checked like those of strangers. Two or more
    /// replicas, a target other than the default, `answer_risk` and a checking program imply this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub check_trusted: bool,
    /// Whether workers at one address count as independent, and so check each other. One person may
    /// own them all, so this suits only a trial.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub assume_independent: bool,
    /// The requirements for workers that belong to strangers.
    #[serde(default, skip_serializing_if = "Requirements::is_empty")]
    pub require: Requirements,
    /// How often a native task that has failed runs again, on another device if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<u16>,
    /// The devices that get no task of a native job: names, peer ids, or `self`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exclude: Vec<String>,
    /// How long the job may take, in milliseconds. It then ends with the results that are final. By
    /// default it may take any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<u64>,
    /// The job ends when so many tasks have failed, with the results that are final. By default
    /// all tasks run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_failures: Option<NonZeroU32>,
}

impl SubmitJob {
    /// The programs that it names.
    pub fn programs(&self) -> JobPrograms {
        JobPrograms {
            program: self.program,
            reduce: self.reduce.as_ref().map(|reduce| reduce.program),
            check: self.check,
            limits: self.limits,
        }
    }
}

/// A job's place among several steps. It is checked as a whole, as one with `reduce` is. Its
/// `promise.answer_risk` and `cost.ran_once` include the steps before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The number of all steps. They share the default of `answer_risk` equally.
    pub count: u32,
    /// The highest chance that colluders have changed a result of an earlier step: 0 for the first
    /// one. Absent if there is no such bound.
    #[schemars(with = "Option<f64>", range(min = 0, max = 1))]
    pub earlier_risk: Option<Chance>,
    /// How many results of earlier steps ran only once.
    #[serde(default)]
    pub earlier_ran_once: u32,
}

/// The programs of a job that is about to be submitted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobPrograms {
    pub program: BlobId,
    /// The program of [`Reduce`], if the job has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reduce: Option<BlobId>,
    /// The checking program, if the job has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<BlobId>,
    #[serde(default)]
    pub limits: Limits,
}

/// The state of programs that can run, as far as their bytes show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckedPrograms {
    /// Whether all of them are compiled. Otherwise a job starts only after seconds or minutes.
    pub compiled: bool,
}

/// A program of this device's jobs that is being compiled.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Compiling {
    pub program: BlobId,
    /// The share of its functions that are done.
    pub percent: u8,
}

/// The input, which the daemon divides into tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Input {
    /// No input: one task with an empty standard input.
    #[default]
    None,
    /// One task for each number in `start..end`, which replaces `{index}`.
    Range {
        start: u64,
        /// One past the last index.
        end: u64,
    },
    /// One task for each part of the sources, in order. The part is the task's standard input.
    Split {
        /// The files to cut, in order.
        sources: Vec<Source>,
        split: Split,
        /// Whether each part begins with the header of its file. For `records`, `raw_lines` and
        /// `block` the daemon repeats it. For `lines` the client has done so, and counts it: the
        /// daemon then changes no byte. Reports leave it out when they say where a part is in its
        /// file.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        header: bool,
    },
}

/// One input file, or several small ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Source {
    /// A name for people. Empty if the blob continues the file of the one before.
    pub name: String,
    pub blob: BlobId,
    pub len: u64,
    /// The whole files that the blob consists of, in order. Each counts as a source of its own, and
    /// `name` is ignored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<PackedFile>,
}

/// One of several files in a source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PackedFile {
    /// A name for people.
    pub name: String,
    pub len: u64,
}

/// How the sources are cut. specs/guides/text.md has the rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Split {
    /// Parts of this many lines. Tasks read text as UTF-8 whose lines end in LF.
    Lines(u64),
    /// Parts of this many bytes. A part may end in the middle of a line.
    Bytes(u64),
    /// One part for each source.
    File,
    /// Parts of this many records of CSV, with any separator. A quoted cell stays whole.
    Records(u64),
    /// Parts of this many lines, each of which ends at an LF. No byte changes.
    RawLines(u64),
    /// Parts that end with the line in which they reach this many bytes; with `header`, with the
    /// record. Tasks read text as for `lines`.
    Block(u64),
    /// Parts of this many whole texts, joined. Tasks read them as for `lines`. With `header`, a part
    /// has the header once, and a table with another one begins a new part.
    Files(u64),
    /// Parts of this many whole files, as a tar archive with their names. No byte of them changes.
    Tar(u64),
}

impl Split {
    /// Whether a part may have several files.
    pub fn joins_files(self) -> bool {
        matches!(self, Self::Files(_) | Self::Tar(_))
    }
}

/// The program that merges many outputs into one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reduce {
    /// A WASI preview 1 command.
    pub program: BlobId,
    /// The arguments after the program's name. They have no placeholders.
    #[serde(default)]
    pub args: Vec<String>,
    /// Merges large outputs in a tree, in which a run reads this many, at least 2. The program must
    /// then merge its own outputs too. With 0, the requester merges all outputs in a single run.
    /// That is the default for every program but the built-in `wordmerge`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fan_in: Option<u32>,
    /// Whether outputs are merged even if some tasks failed or have no result. Otherwise they stay
    /// as they are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// The resources a task may use. Missing values have the defaults of
/// `pocketmesh_types::job::TaskLimits`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fuel: Option<u64>,
    /// Memory in bytes, including the task's files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<u64>,
    /// Standard output, standard error and the files under `/out` together, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<u64>,
    /// Processor time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wall_ms: Option<u64>,
}

impl Limits {
    /// Fills in the defaults of a native job, or those of the sandbox.
    pub fn resolve_for(self, is_native: bool) -> TaskLimits {
        if is_native {
            self.over(Native::default_limits())
        } else {
            self.resolve()
        }
    }

    /// Fills in the defaults.
    pub fn resolve(self) -> TaskLimits {
        self.over(TaskLimits::default())
    }

    /// Without a limit on fuel, a longer time than that of `others` raises their fuel as much.
    /// Otherwise a task would run out of fuel long before its time is up.
    pub fn with_fuel_for_time(self, others: TaskLimits) -> Self {
        let longer = self.wall_ms.filter(|&wall_ms| wall_ms > others.wall_ms);
        // Fuel that the owner has chosen for an earlier job stays.
        let is_default = others.fuel.0 == default_fuel(others.wall_ms);
        let raised = longer.filter(|_| is_default).map(default_fuel);
        Self {
            fuel: self.fuel.or(raised),
            ..self
        }
    }

    /// Returns other limits with those changed that are given here.
    pub fn over(self, others: TaskLimits) -> TaskLimits {
        TaskLimits {
            fuel: self.fuel.map_or(others.fuel, Fuel),
            memory: self.memory.unwrap_or(others.memory),
            output: self.output.unwrap_or(others.output),
            wall_ms: self.wall_ms.unwrap_or(others.wall_ms),
        }
    }
}

/// The fuel that goes with a time limit.
fn default_fuel(wall_ms: u64) -> u64 {
    let wall_ms = wall_ms.clamp(limits::DEFAULT_TASK_WALL_MS, limits::TASK_WALL_MS_MAX);
    limits::DEFAULT_TASK_FUEL * (wall_ms / 1_000) / (limits::DEFAULT_TASK_WALL_MS / 1_000)
}

/// The answer to a submission: the job is on disk, and survives a restart.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Submitted {
    pub id: JobId,
    pub tasks: u32,
    /// The error rate that the owner may rely on, as far as it is known before any worker has
    /// started.
    pub promise: Promise,
    /// The expected cost in credits, as far as it is known.
    pub spending: Spending,
    /// Sentences for people about input files that may not be what their owner expects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}
