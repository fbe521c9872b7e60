//! The requests for what a job has produced: its output, its files, its report and its receipts.

use crate::client::{Outgoing, Reply};
use crate::endpoint::{ClientInput, Endpoint, Input, Job, Lines, Raw};
use crate::server::{Incoming, Operation};
use crate::{Answer, Report, TaskFiles};
use pocketmesh_types::PeerId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::ops::Range;

/// That of all tasks in task order, or that of the reduce program.
pub const GET_STDOUT: Endpoint<(Job, ResultScope), Raw> =
    Endpoint::get("/v1/jobs/{id}/stdout", "Download a job's standard output");

/// The outputs come in task order, each as soon as it is final, until the job ends. The stream of a
/// job with a reduce program is empty.
///
/// It ends with an error if a result that it has sent is [retracted](crate::Retracted).
/// Nothing behind a task without a result is sent, so the bytes are complete only if they have the
/// report's length.
pub const FOLLOW_STDOUT: Endpoint<Job, Raw> = Endpoint::get(
    "/v1/jobs/{id}/stdout/live",
    "Download a job's standard output while it runs",
);

/// For a job with [`stream`](crate::SubmitJob::stream): specs/protocol/leases.md §6. The stream
/// ends after the job. Its bytes are the final output only if it ends without an error.
pub const FOLLOW_PROVISIONAL: Endpoint<Job, Raw> = Endpoint::get(
    "/v1/jobs/{id}/stdout/provisional",
    "Download unchecked output as the task writes it; breaks off if it was wrong",
);

/// For each task with an outcome, in task order: a line of JSON, and then its standard output. A job
/// whose outputs a reduce program has merged is refused. specs/protocol/api.md has the fields of
/// the line.
pub const GET_OUTPUTS: Endpoint<(Job, ResultScope), Raw> = Endpoint::get(
    "/v1/jobs/{id}/outputs",
    "Download the standard output of each task, with the name of its input",
);

/// In task order, without the tasks that left no files under `/out`. The files' bytes are blobs.
pub const LIST_FILES: Endpoint<(Job, ResultScope), Lines<TaskFiles, LINE_BYTES_MAX>> =
    Endpoint::get(
        "/v1/jobs/{id}/files",
        "List the files that a job's tasks wrote",
    );

pub const GET_REPORT: Endpoint<(Job, ResultScope), Report> =
    Endpoint::get("/v1/jobs/{id}/report", "Get a job's report");

/// The file shows what was paid for the job: specs/protocol/ledger.md §8. If a finished job is not
/// yet fully paid, the answer waits up to 3 s for its last payments.
pub const GET_RECEIPTS: Endpoint<Job, Raw> =
    Endpoint::get("/v1/jobs/{id}/receipts", "Download a job's receipts");

pub const MARK_FETCHED: Endpoint<Job, ()> =
    Endpoint::post("/v1/jobs/{id}/fetched", "Mark a job's result as fetched");

/// The longest list of one task's files. The list itself has at most 1 MiB; JSON adds keys and may
/// have to escape every path.
const LINE_BYTES_MAX: usize = 4 << 20;

/// The line before each output in [`GET_OUTPUTS`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputHead {
    /// The value of `{index}` in the task.
    pub index: u64,
    /// The number of bytes that follow the line.
    pub len: u64,
    /// The task's input file, as its owner named it. `None` if it has none.
    pub path: Option<String>,
    /// The values of `{index}` in all tasks that read this file; without a file, in this task.
    pub parts: Range<u64>,
    /// The trusted worker or lender on whose word the result rests. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trusted: Option<PeerId>,
}

/// Selects the results that a request for a job's output returns.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ResultScope {
    /// The results of a finished job, all of them final.
    #[default]
    Final,
    /// All results, once every task has one. This includes results that are held until their audits
    /// agree.
    Provisional,
    /// The results that are final now, while other tasks may still have none.
    SoFar,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Scope {
    results: ResultScope,
}

impl Input for ResultScope {
    type Read = Self;

    fn describe(operation: &mut Operation<'_>) {
        operation.parameters::<Scope>("query");
    }

    async fn read(request: &mut Incoming) -> Answer<Self> {
        request.query().map(|Scope { results }| results)
    }
}

impl ClientInput for ResultScope {
    type Given<'a> = Self;

    fn write(scope: Self, request: &mut Outgoing) -> Reply<()> {
        match scope {
            Self::Final => Ok(()),
            Self::Provisional => request.query(&json!({ "results": "provisional" })),
            Self::SoFar => request.query(&json!({ "results": "so-far" })),
        }
    }
}
