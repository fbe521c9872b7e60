//! The rows of a job's tables: its workers, results, offers and events.

use pocketmesh_types::{Credits, PeerId, Price, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One worker's part in a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WorkerRow {
    pub peer: PeerId,
    /// The price of its lease, in nano-credits per gigafuel.
    pub price: Price,
    /// Tasks for which it delivered an outcome.
    pub done: u32,
    pub accepted: u32,
    /// Delivered outcomes that were declared void.
    pub voided: u32,
    /// Tasks that it is executing.
    pub running: u32,
    /// Tasks that it did not deliver in time.
    pub late: u32,
    /// What it has earned, with its fees. Once the job is paid, this is the sum of its receipts.
    pub owed: Credits,
    /// The part of `owed` that pays for loading the program.
    #[serde(default)]
    pub fees: Credits,
    pub state: WorkerState,
    /// One sentence on its verdict or on why it left, if there is anything to say.
    pub note: Option<String>,
}

/// The state of a worker within a job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WorkerState {
    /// It holds a lease.
    Active,
    /// Its leases ended normally.
    Finished,
    /// It stopped answering, or returned its tasks.
    Gone,
    /// At least one of its claims is void: this peer re-ran the task and got a different outcome.
    Caught,
}

impl WorkerState {
    /// The name as in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Finished => "finished",
            Self::Gone => "gone",
            Self::Caught => "caught",
        }
    }
}

impl std::fmt::Display for WorkerState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

/// The result of one task, and who delivered it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ResultRow {
    /// The value of `{index}` in the task.
    pub task: u64,
    /// Whether the result is final. Any other one still has to be confirmed.
    pub is_final: bool,
    /// The workers that delivered it. Empty if this peer alone ran the task.
    pub workers: Vec<PeerId>,
}

/// One offer of a job, with the auction that followed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OfferRow {
    /// Counts the job's offers, from 1.
    pub attempt: u32,
    pub bids: u32,
    pub leases: u32,
    /// Milliseconds from the offer until the auction closed, or until now.
    pub waited_ms: u64,
}

/// Something that happened to a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobEvent {
    pub time: UnixTime,
    pub text: String,
}
