//! Folders that the daemon stores on a schedule. specs/protocol/backups.md.
//!
//! No request adds or changes a schedule: its caller could then read any file of this machine, and
//! run any command.

use crate::snapshot::Snapshot;
use pocketmesh_api::{Finding, endpoint::Endpoint};
use pocketmesh_types::UnixTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const LIST_BACKUPS: Endpoint<(), Vec<Backup>> =
    Endpoint::get("/v1/storage/backups", "List the scheduled backups");
pub const RELOAD_BACKUPS: Endpoint<(), ()> = Endpoint::post(
    "/v1/storage/backups/reload",
    "Read the schedules from the data folder again",
);

/// A schedule, and how its runs have gone.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Backup {
    /// A file or a folder of this machine.
    pub source: String,
    /// Its path in the storage.
    pub path: String,
    pub every_ms: u64,
    /// When the keepers last confirmed a run. Null before the first.
    pub stored: Option<UnixTime>,
    pub is_running: bool,
    /// The rule that pauses the backup, such as `on_battery`.
    pub paused_by: Option<String>,
    pub is_overdue: bool,
    /// Whether there is a problem with the last run or with the keepers.
    pub is_at_risk: bool,
    /// Problems with the backup's runs. Problems with keepers are in the status of the storage.
    pub findings: Vec<Finding>,
    /// The newest snapshot of its source, with the number of files and bytes.
    pub snapshot: Option<Snapshot>,
}
