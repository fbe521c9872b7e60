//! `report.json`: how the result in a result folder was produced.

use crate::{Cost, JobState, Promise, Retracted, Spending, Unchecked, WorkerRow};
use pocketmesh_types::{
    BlobId, Credits, Fuel, JobId, PeerId, ProfileId, UnixTime, outcome::Output,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The report on a finished job, or on one with a provisional result.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Report {
    pub job: JobId,
    /// A name for people.
    pub name: String,
    /// How the job ended; for a provisional result, the job's state at that time.
    pub state: JobState,
    /// One sentence on how the job ended.
    pub message: String,
    pub requester: PeerId,
    /// The device that has run the job for its owner, and has written this report. It is trusted:
    /// nobody has checked it. The command line adds this, and no daemon does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub custodian: Option<PeerId>,
    pub program: BlobId,
    /// The program's arguments, in which `{index}` is not yet replaced.
    pub args: Vec<String>,
    /// The reduce program, if the job has one.
    pub reduce: Option<BlobId>,
    /// The execution profile under which outcomes were compared.
    pub profile: ProfileId,
    /// Whether some results were not yet final when the report was written.
    pub provisional: bool,
    /// The error rate that the owner may rely on.
    pub promise: Promise,
    /// Whose results were accepted on trust.
    #[serde(default)]
    pub unchecked: Vec<Unchecked>,
    /// Absent unless a final result has proved wrong.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retracted: Option<Retracted>,
    pub cost: Cost,
    /// The cost in credits.
    pub spending: Spending,
    pub tasks: u32,
    /// Tasks whose result is final.
    pub done: u32,
    /// Tasks whose result was delivered, but was not yet final.
    pub held: u32,
    pub voided: u32,
    /// Executions by all workers, including voided ones.
    pub executions: u64,
    /// The fuel of all accepted outcomes.
    pub fuel: Fuel,
    /// What all workers have earned with accepted tasks, without the fees that `spending` includes.
    pub owed: Credits,
    pub created: UnixTime,
    /// When the job became final; for a provisional result, when the report was written.
    pub finished: UnixTime,
    /// Hash and length of the result's standard output.
    pub stdout: Output,
    /// How many files all tasks together left under `/out`.
    pub files: u64,
    /// The folder below which a native job wants paths back. Absent if it returns none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub working_folder: Option<String>,
    /// If a sandboxed job returns paths: the time after which a change to one of them is newer than
    /// its task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returns_since: Option<UnixTime>,
    /// Whether the list of files has `lookups` for any task. The daemon has judged these if the
    /// origin of the job's working folder has an `inode`. Otherwise the client has to.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lookups: bool,
    pub workers: Vec<WorkerRow>,
    /// The first thousand tasks that did not succeed.
    pub failed: Vec<FailedTask>,
    /// Whether the concatenated standard output hides the boundaries between tasks. If so, a result
    /// folder also has each task's output separately.
    #[serde(default)]
    pub outputs_apart: bool,
    /// Every task in order, also those without a result. Empty for jobs with more than 20,000
    /// tasks.
    #[serde(default)]
    pub results: Vec<TaskResult>,
    /// The fields that lack what happened before the daemon's last start, such as `workers`. Absent
    /// if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_kept: Vec<String>,
}

/// A task that did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FailedTask {
    /// The value of `{index}` in the task.
    pub index: u64,
    /// How it ended, on one line.
    pub exit: String,
    /// The last 4 KiB of its standard error.
    #[serde(default)]
    pub stderr: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<InputPart>,
    /// The name of the device on which a native task has failed last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
}

impl FailedTask {
    /// How much of the standard error is shown.
    pub const STDERR_BYTES_MAX: u64 = 4 << 10;

    /// The task's standard error byte for byte, unless it may be cut or is not text.
    pub fn whole_stderr(&self) -> Option<&[u8]> {
        let is_short = (self.stderr.len() as u64) < Self::STDERR_BYTES_MAX;
        let is_text = !self.stderr.contains(char::REPLACEMENT_CHARACTER);
        (is_short && is_text).then_some(self.stderr.as_bytes())
    }
}

/// What became of one task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskResult {
    /// The value of `{index}` in the task.
    pub index: u64,
    pub state: TaskState,
    /// `None` if the program did not exit by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// The length of its standard output in bytes.
    pub stdout: u64,
    /// The trusted worker or lender on whose word the result rests. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted: Option<PeerId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub input: Option<InputPart>,
}

/// The state of one task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TaskState {
    /// It succeeded, and its result is final.
    Final,
    /// It succeeded, and its result is held until the audits agree.
    Held,
    /// It did not succeed, or could not be decided.
    Failed,
    /// It has no result.
    Missing,
}

/// The part of an input file that a task read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InputPart {
    /// The file, as its owner named it.
    pub file: String,
    /// The number of its first line, from 1, if the file was split by lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line: Option<u64>,
    /// The position of its first byte in the file. Text counts as tasks read it, after cleaning.
    pub start: u64,
    /// One past the last byte.
    pub end: u64,
}
