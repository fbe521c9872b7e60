//! Why a job finds no workers, and why a worker finds no jobs. specs/reasons.md.

use crate::{Grid, GridRange, Market, TaskSeats, control::Answer};
use pocketmesh_types::{JobId, PeerId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::future::Future;

/// One reason, with what to do about it. specs/reasons.md lists all of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Finding {
    /// For programs, such as `on_battery`.
    pub code: String,
    /// One sentence for people.
    pub text: String,
    /// The next step for the owner of this device.
    pub remedy: String,
}

impl Finding {
    /// The finding with this code, sentence and next step.
    pub fn new(code: &str, text: impl Into<String>, remedy: &str) -> Self {
        Self {
            code: code.into(),
            text: text.into(),
            remedy: remedy.into(),
        }
    }
}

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
    /// How the job stands, as in its summary.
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

/// The requests that show what happens in the mesh, and why; a part of [`Control`](crate::Control).
/// None of them changes a decision.
pub trait WhyControl: Send + Sync + 'static {
    /// Returns the recent auctions of this peer and of others.
    fn market(&self) -> impl Future<Output = Answer<Market>> + Send;

    /// Returns how far the tasks of a job are.
    fn job_grid(&self, id: JobId, range: GridRange) -> impl Future<Output = Answer<Grid>> + Send;

    /// Returns who ran a task, and what each of them said. `index` is the value of `{index}`.
    fn job_seats(&self, id: JobId, index: u64) -> impl Future<Output = Answer<TaskSeats>> + Send;

    /// Asks all connected peers whether they would bid for a job, and waits a few seconds for them.
    fn job_explain(&self, id: JobId) -> impl Future<Output = Answer<Explanation>> + Send;

    /// Measures one round trip to a connected peer.
    fn ping(&self, ping: Ping) -> impl Future<Output = Answer<Pong>> + Send;
}
