//! The projects to which this device gives, and those who give to it. specs/protocol/support.md.

use crate::{
    Finding,
    endpoint::{DIAL, Endpoint, Json, Parameter, Path},
};
use pocketmesh_types::{Credits, PeerId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_SUPPORT: Endpoint<(), Support> =
    Endpoint::get("/v1/support", "List the supported projects, and all gifts");

/// Replaces an earlier share of the same project. The change is on disk, and in force.
pub const SET_SUPPORT: Endpoint<Json<Project>, Support> =
    Endpoint::post("/v1/support", "Give a project a share of this device").within(DIAL);

/// The same as a share of 0.
pub const END_SUPPORT: Endpoint<Path<ProjectPath>, Support> =
    Endpoint::delete("/v1/support/{project}", "End the support of a project").within(DIAL);

/// Names a project in a path.
#[derive(Deserialize, JsonSchema)]
pub struct ProjectPath {
    /// The project's peer id.
    project: PeerId,
}

impl Parameter for ProjectPath {
    type Value = PeerId;

    fn value(self) -> PeerId {
        self.project
    }
}

/// The supported projects, and the gifts made and received.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Support {
    pub projects: Vec<Project>,
    /// Why some projects get no work from this device.
    pub findings: Vec<Finding>,
    pub gifts: Gifts,
}

/// A requester that gets a share of this device, and owes nothing for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Project {
    pub project: PeerId,
    /// The project's share, in percent of the time left after local and fleet jobs. All shares add
    /// up to at most 100. In a request, 0 ends the support.
    pub share: u8,
    /// Whether its tasks may take longer than `provide.max_task_time`.
    #[serde(default)]
    pub long_tasks: bool,
}

/// All gifts since the accounts began, the largest first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Gifts {
    /// Gifts from this device, including those to projects that it no longer supports.
    pub given: Vec<Gift>,
    /// Gifts to this device.
    pub received: Vec<Gift>,
}

/// All that was given to one project, or by one volunteer.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Gift {
    pub peer: PeerId,
    /// The processor time of the tasks. The project has only the giver's word for it.
    pub core_hours: f64,
    /// The debt that the gift has cancelled. It never exceeds the project's receipts.
    pub amount: Credits,
}
