//! Why a job finds no workers, and why a worker finds no jobs. specs/reasons.md.
//!
//! None of these requests changes a decision.

use crate::{
    Grid, GridRange, Market, TaskSeats,
    endpoint::{Endpoint, Job, Json, Query},
    reason::Finding,
    task::Task,
};
use pocketmesh_types::PeerId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_MARKET: Endpoint<(), Market> = Endpoint::get(
    "/v1/market",
    "List the recent auctions of this peer and of others",
);

pub const GET_GRID: Endpoint<(Job, Query<GridRange>), Grid> =
    Endpoint::get("/v1/jobs/{id}/grid", "Show how far the tasks of a job are");

pub const GET_SEATS: Endpoint<Task, TaskSeats> = Endpoint::get(
    "/v1/jobs/{id}/tasks/{index}/seats",
    "Show who ran a task, and what each of them said",
);

/// Waits a few seconds for their replies.
pub const EXPLAIN_JOB: Endpoint<Job, Explanation> = Endpoint::post(
    "/v1/jobs/{id}/explain",
    "Ask all connected peers whether they would bid for a job",
);

pub const PING: Endpoint<Json<Ping>, Pong> = Endpoint::post(
    "/v1/peers/ping",
    "Measure one round trip to a connected peer",
);

/// One reason why this device earns what it does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cause {
    #[serde(flatten)]
    pub finding: Finding,
    /// The number of recent offers that ended this way. 0 if it describes the device as it is now.
    pub offers: u32,
}

/// What a job waits for, and what its neighbours say about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Explanation {
    /// The job's status message, as in its summary.
    pub message: String,
    /// `None` if somebody works on the job, or if it has ended.
    pub waits_for: Option<Finding>,
    /// All connected peers, grouped by what they say, the largest group first. They may lie.
    pub neighbours: Vec<Neighbours>,
}

/// Connected peers that do or do not work for a job, all for the same reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Neighbours {
    #[serde(flatten)]
    pub finding: Finding,
    pub peers: Vec<PeerId>,
}

/// A request to measure the round trip to the daemon of a connected peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ping {
    pub peer: PeerId,
}

/// The answer to a ping.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Pong {
    pub peer: PeerId,
    /// The round trip, in milliseconds.
    pub rtt_ms: f64,
}
