//! How a job found its workers, and what each of them did.

use crate::endpoint::{Endpoint, Job};
use crate::{Finding, WorkerRow};
use pocketmesh_types::{PeerId, Price, Via};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_STORY: Endpoint<Job, Story> = Endpoint::get(
    "/v1/jobs/{id}/story",
    "Show who bid for a job, who checked whom, and who was paid",
);

/// Everybody who took part in a job. It lasts as long as the job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Story {
    /// The workers, and then up to 256 peers that only answered an offer.
    pub peers: Vec<Participant>,
    /// The final tasks that the checks cover: all, unless an earlier release has run the job.
    pub tasks_covered: u32,
}

/// One peer's part in a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Participant {
    pub peer: PeerId,
    /// How this device first learned of it, if that is still known.
    pub found: Option<Via>,
    /// The price that it asked, in nano-credits per gigafuel. Absent if it did not bid.
    pub asked: Option<Price>,
    /// How it was hired, or why it was not.
    pub outcome: Finding,
    /// Its price, its results and its earnings. Absent if it was not hired.
    pub work: Option<WorkerRow>,
    /// The runs of other devices that have confirmed its results.
    pub agreed: u32,
    /// Who ran its tasks again: this device and up to 16 workers. A refutation comes first, and
    /// then the most frequent checker.
    pub checks: Vec<Checks>,
}

/// The results of one worker that another device has checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Checks {
    /// Absent for this device.
    pub by: Option<PeerId>,
    pub agreed: u32,
    /// The worker's results that proved wrong. Only a run of this device decides that.
    pub differed: u32,
}
