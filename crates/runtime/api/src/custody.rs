//! The requests that only a custodian answers, through [`Client::at`](crate::Client::at).
//! specs/protocol/custody.md.

use crate::endpoint::{Endpoint, Json, SUBMIT};
use crate::{InputFile, SubmitJob};
use pocketmesh_types::{Credits, Hash, JobId, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The budget is the part that is left. `None` for a member of the fleet, which has no limits.
pub const GET_TERMS: Endpoint<(), Option<Terms>> =
    Endpoint::get("/v1/custody", "Get the limits for the caller's jobs");

/// Answers with the id of the steps, when they are on disk.
pub const SUBMIT_STEPS: Endpoint<Json<SubmitSteps>, JobId> =
    Endpoint::post("/v1/steps", "Hand over a job file with steps").within(SUBMIT);

pub const LIST_STEPS: Endpoint<(), Vec<Steps>> =
    Endpoint::get("/v1/steps", "List the caller's job files");

pub const STOP_STEPS: Endpoint<Json<JobId>, ()> =
    Endpoint::post("/v1/steps/stop", "Stop a job file, and its running job");

/// The steps must have ended.
pub const REMOVE_STEPS: Endpoint<Json<JobId>, ()> =
    Endpoint::post("/v1/steps/rm", "Remove a job file, and its jobs");

/// The most steps of a job file that is handed over. Each list of them has an entry for each.
pub const STEPS_MAX: usize = 256;

/// What the owner of a custodian allows a guest. The default allows nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Terms {
    /// The most that all its jobs together may cost.
    pub budget: Credits,
    /// The bytes that their inputs and results may take.
    pub disk: u64,
    /// When the owner has agreed. The budget counts from then.
    pub since: UnixTime,
    /// No job runs beyond this time.
    pub until: UnixTime,
}

/// Who may see a job that does not say so, by the settings of the device that hands it over.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Privacy {
    /// The setting `jobs.fleet_only`.
    pub fleet_only: bool,
    /// Whether the owner has chosen no mesh.
    pub lacks_mesh: bool,
}

impl Privacy {
    /// Writes this into a job, so that the custodian's own default sends no data to strangers.
    pub fn apply(self, job: &mut SubmitJob) {
        if self.fleet_only && !job.trusted_only {
            job.fleet_only.get_or_insert(true);
        }
        job.trusted_only |= self.lacks_mesh && !job.mesh && job.fleet_only != Some(true);
    }
}

/// A job file with steps, and all that they read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SubmitSteps {
    /// A random number. A request that repeats it starts nothing.
    pub ticket: Hash,
    /// The name of the job file, which is one of the files.
    pub file: String,
    /// Their paths are relative to the job file's folder.
    pub files: Vec<InputFile>,
    /// The number of steps.
    pub count: usize,
    /// Whether the owner agrees to ceilings above `jobs.ask_above`.
    pub agreed: bool,
    pub privacy: Privacy,
}

impl SubmitSteps {
    /// The id of the steps, if `peer` hands them over.
    pub fn id(&self, peer: PeerId) -> JobId {
        JobId(Hash::of_parts(
            "pocketmesh steps 1",
            &[&peer.0, &self.ticket.0],
        ))
    }
}

/// A job file that was handed over.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Steps {
    pub id: JobId,
    pub file: String,
    pub created: UnixTime,
    /// The job of each step that has begun.
    pub jobs: Vec<Option<JobId>>,
    pub end: Option<End>,
}

impl Steps {
    /// The ticket for the job of a step, counted from 1.
    pub fn ticket(id: JobId, step: u32) -> Hash {
        Hash::of_parts("pocketmesh step 1", &[id.as_bytes(), &step.to_le_bytes()])
    }
}

/// How the steps of a job file have ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum End {
    /// The job of the last step has the result.
    Complete,
    /// With what `job submit` has said.
    Failed(String),
    Stopped,
}
