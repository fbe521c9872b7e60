//! The attempts at the tasks of a native job, and what they write while they run.
//! specs/protocol/native.md §7.

use crate::{
    Attached,
    endpoint::{Endpoint, Job, Query},
};
use pocketmesh_types::{Outcome, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// To follow a job, repeat the request with the `after` and `since` of each answer.
pub const LIST_ATTEMPTS: Endpoint<(Job, Query<ListAttempts>), Attempts> = Endpoint::get(
    "/v1/jobs/{id}/attempts",
    "List the attempts at a native job's tasks, with their live output",
);

/// Which attempts are wanted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ListAttempts {
    /// Only those at the task with this value of `{index}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<u64>,
    /// From an earlier answer: only the attempts that have ended since.
    pub after: u64,
    /// From an earlier answer: only the output that running attempts have written since.
    pub since: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Attempts {
    /// In the order in which they have ended.
    pub ended: Vec<Attempt>,
    /// Whether more have ended than fit into this answer. Then `running` is empty.
    pub has_more: bool,
    /// Those that have not ended yet.
    pub running: Vec<Attempt>,
    pub after: u64,
    pub since: u64,
}

/// One run of a task's command on one device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Attempt {
    /// Tells the attempts of a job apart. A later one has a higher number.
    pub number: u64,
    /// The value of `{index}` in its task.
    pub index: u64,
    pub device: PeerId,
    /// `self` for this device.
    pub device_name: String,
    pub state: AttemptState,
    pub started: UnixTime,
    /// How long its command has run.
    pub ran_ms: u64,
    /// The most memory that its processes were seen to hold, in bytes. A task that ends within
    /// moments has no figure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peak_memory: Option<u64>,
    /// What its device has said about it, such as why it could not run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Names the blobs with its long streams, and the list of its files. A failed attempt has its
    /// checkpoint among these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// The newest output of an attempt that runs or was lost, and the short streams of one that has
    /// failed. Those of one that has succeeded are the streams of its task.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<OutputPiece>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum AttemptState {
    Running,
    Succeeded,
    Failed,
    /// It has no outcome: its device has left, could not run it, or was told to drop it.
    Lost,
}

/// Consecutive bytes of one stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OutputPiece {
    pub is_stderr: bool,
    /// The position of its first byte. A task that writes fast has gaps between its pieces.
    pub offset: u64,
    pub bytes: Attached,
}
