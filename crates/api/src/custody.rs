//! The requests that only a custodian answers, through [`Client::at`](crate::Client::at).
//! specs/protocol/custody.md.

use crate::SubmitJob;
use crate::endpoint::Endpoint;
use pocketmesh_types::{Credits, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The budget is the part that is left. `None` for a member of the fleet, which has no limits.
pub const GET_TERMS: Endpoint<(), Option<Terms>> =
    Endpoint::get("/v1/custody", "Get the limits for the caller's jobs");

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
