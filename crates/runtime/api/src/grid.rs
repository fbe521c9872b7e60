//! How far each task of a job is, and who has said what about one of them.

use pocketmesh_types::{Hash, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How far a task is.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum TaskStage {
    /// The task is not assigned. If the job has ended, the task has no result.
    Waiting,
    /// The task is assigned to a worker or to this device.
    Running,
    /// Somebody has finished it, and the result is not yet confirmed or stored.
    Claimed,
    /// Its result waits for the audits of its window.
    Held,
    /// Its result is held, and was drawn for an audit, which is under way or has agreed.
    Audited,
    Final,
    /// Its result no longer counts, and there is no new one yet.
    Void,
}

impl TaskStage {
    /// All stages, in the order of their declaration.
    pub const ALL: [Self; 7] = [
        Self::Waiting,
        Self::Running,
        Self::Claimed,
        Self::Held,
        Self::Audited,
        Self::Final,
        Self::Void,
    ];

    /// The first letter of its name, which stands for it in [`Grid::cells`].
    pub fn letter(self) -> char {
        char::from(b"wrchafv"[self as usize])
    }
}

/// The part of a job that a grid shows. A value that is out of range is clamped.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct GridRange {
    /// The position of the first task, from 0.
    pub from: Option<u32>,
    /// The number of tasks. By default, all that follow.
    pub count: Option<u32>,
    /// The most cells: 10,000 by default, and at most 100,000.
    pub cells: Option<u32>,
}

/// The stages of consecutive tasks of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Grid {
    /// The value of `{index}` in the job's task at position 0.
    pub first_index: u64,
    /// The position of the first task that is shown.
    pub from: u32,
    /// The number of tasks that are shown.
    pub count: u32,
    /// How many of them are in each stage.
    pub counts: BTreeMap<TaskStage, u32>,
    /// The number of tasks in each cell. The last one may have fewer.
    pub tasks_per_cell: u32,
    /// For each cell, the first letter of a stage. A cell shows the most frequent stage of its
    /// tasks under way. If it has none, it is waiting until all of its tasks are final.
    pub cells: String,
    /// How many of the final tasks have not succeeded.
    #[serde(default)]
    pub failed: u32,
    /// The positions in `cells` of those with such a task.
    #[serde(default)]
    pub failed_cells: Vec<u32>,
}

/// Everybody who has run a task, or runs it now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TaskSeats {
    pub stage: TaskStage,
    /// The digest of the final outcome.
    pub digest: Option<Hash>,
    /// The oldest first. Of a task from long ago, or from before a restart, only the workers of its
    /// result are known, without times.
    pub seats: Vec<SeatRow>,
}

/// One execution of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SeatRow {
    /// A worker, or this peer.
    pub worker: PeerId,
    /// Whether it audits the result of another worker.
    pub audit: bool,
    pub assigned: Option<UnixTime>,
    /// When it committed to an outcome without revealing it.
    pub committed: Option<UnixTime>,
    pub claimed: Option<UnixTime>,
    /// The digest of the outcome that it claimed.
    pub digest: Option<Hash>,
    pub verdict: SeatVerdict,
}

/// What became of an execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SeatVerdict {
    /// Its claim is still expected.
    Running,
    /// It ended without a claim.
    Left,
    /// The task has no final outcome to compare its claim with.
    Pending,
    /// It claimed the final outcome.
    Agreed,
    /// It claimed another outcome.
    Refuted,
    /// Its claim does not count, because its worker was excluded from the job.
    Void,
}
