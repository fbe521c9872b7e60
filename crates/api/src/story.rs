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

/// Everybody who took part in a job. A restart of the daemon forgets them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Story {
    /// The workers, and then the peers that only answered one of the last offers.
    pub peers: Vec<Participant>,
    /// The tasks that `checks` cover. The daemon keeps the last 4,096 of all jobs.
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
    /// Who ran its tasks again, the most frequent first.
    pub checks: Vec<Checks>,
}

/// The results of one worker that another device has checked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Checks {
    /// Absent for this device.
    pub by: Option<PeerId>,
    pub agreed: u32,
    /// Either of the two may have been wrong.
    pub differed: u32,
}
