//! The price and the promise of a job that is not submitted yet.

use crate::endpoint::{Endpoint, Json, SUBMIT};
use crate::{FailedTask, Promise, SubmitJob};
use pocketmesh_types::{Credits, Price};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const QUOTE_JOB: Endpoint<Json<SubmitJob>, Quote> = Endpoint::post(
    "/v1/quote",
    "Get a job's price and error bound without submitting it",
)
.within(SUBMIT);

/// `None` unless the task ends within a few seconds.
pub const TRY_JOB: Endpoint<Json<SubmitJob>, Option<Trial>> = Endpoint::post(
    "/v1/quote/trial",
    "Estimate the cost of a job by running one task here",
)
.within(SUBMIT);

/// What a job means for its owner if strangers run all of its tasks: specs/protocol/api.md §4.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Quote {
    pub tasks: u32,
    /// Whether this device runs tasks too. With its fleet, it then finishes a job of less than a
    /// minute alone, at no cost and without wrong results.
    pub starts_here: bool,
    /// Whether the job stays in the fleet, by its request or by the setting `jobs.fleet_only`.
    #[serde(default)]
    pub fleet_only: bool,
    /// Whether it stays with the fleet and the devices that the owner trusts.
    #[serde(default)]
    pub trusted_only: bool,
    /// Whether it stays with these until the owner chooses a mesh.
    #[serde(default)]
    pub lacks_mesh: bool,
    /// The error rate if the peers that are connected now share the job.
    pub promise: Promise,
    /// The highest price of a seat, in nano-credits per gigafuel.
    pub max_price: Price,
    /// The cost if every task reaches its limits at the highest price, or the budget if that is
    /// less. Most jobs cost far less. Only a budget is enforced.
    pub ceiling: Credits,
    /// The setting `jobs.ask_above`: with a higher ceiling, a client asks before it submits.
    pub ask_above: Option<Credits>,
}

impl Quote {
    /// Whether the job may cost so much that its owner wants to be asked.
    pub fn needs_consent(&self) -> bool {
        self.ask_above.is_some_and(|limit| self.ceiling > limit)
    }
}

/// What a job would cost, judged by one of its tasks that has run on this device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Trial {
    /// The processor time of that task, in milliseconds.
    pub task_ms: u64,
    /// Like the ceiling of a quote, but for tasks that use as much as that one. If it has failed,
    /// this is the ceiling.
    pub cost: Credits,
    /// How that task has ended, if it has not succeeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed: Option<FailedTask>,
}
