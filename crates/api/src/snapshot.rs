//! What each run of a backup has seen. specs/protocol/backups.md.
//!
//! The requests of [`storage`](crate::storage) list and read the files of a snapshot.

use crate::{
    endpoint::{Endpoint, Json, Query, Raw, Upload},
    storage::{LONG, StoredFile},
};
use pocketmesh_types::{PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Sorted by source, and then the oldest first.
pub const LIST_SNAPSHOTS: Endpoint<(), Vec<Snapshot>> =
    Endpoint::get("/v1/storage/snapshots", "List the snapshots").within(LONG);
/// The body has lines of JSON: a [`RecordSnapshot`], and a [`StoredFile`] for each path in their
/// order. The files must have been stored with these paths and ETags.
pub const RECORD_SNAPSHOT: Endpoint<Upload, Snapshot> = Endpoint::post(
    "/v1/storage/snapshots",
    "Create a snapshot, and prune older ones",
)
.within(LONG);
pub const GET_BASELINE: Endpoint<Json<SnapshotSource>, Baseline> = Endpoint::post(
    "/v1/storage/snapshots/baseline",
    "Get the baseline for the next backup",
)
.within(LONG);
pub const COMPARE_SNAPSHOTS: Endpoint<Json<CompareSnapshots>, Vec<SnapshotDifference>> =
    Endpoint::post("/v1/storage/snapshots/diff", "Compare two snapshots").within(LONG);
pub const GET_ARCHIVE: Endpoint<Query<GetArchive>, Raw> = Endpoint::get(
    "/v1/storage/snapshots/archive",
    "Read a folder of a snapshot as a tar archive",
)
.within(LONG);
pub const ACCEPT_SNAPSHOTS: Endpoint<Json<Vec<String>>, ()> = Endpoint::post(
    "/v1/storage/snapshots/accept",
    "End the hold on these snapshots",
)
.within(LONG);
pub const FORGET_SNAPSHOTS: Endpoint<Json<Vec<String>>, ()> =
    Endpoint::post("/v1/storage/snapshots/forget", "Delete these snapshots").within(LONG);

/// The state of a file or folder at the time of one backup.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Snapshot {
    pub id: String,
    /// The end of the run.
    pub time: UnixTime,
    pub device: PeerId,
    /// The absolute path on that device.
    pub source: String,
    /// Its path in the storage, with which the paths of its files begin.
    pub path: String,
    pub files: u64,
    pub bytes: u64,
    /// The paths that the run could not read.
    pub unread: u64,
    /// Files added since the previous snapshot.
    pub added: u64,
    /// Files whose contents have changed.
    pub replaced: u64,
    /// Files that are gone, and have not moved.
    pub vanished: u64,
    /// The retention of its run, such as `daily=14,monthly=12`.
    pub keep: String,
    /// The large change that the next backup found. While this is set, the snapshot is not pruned.
    pub hold: Option<String>,
    /// Whether it is only on this device so far.
    pub is_pending: bool,
    /// Whether the keepers are known to have lost some of its bytes.
    pub is_damaged: bool,
}

impl Snapshot {
    /// Whether both show the same place of the same device under the same path.
    pub fn has_source_of(&self, other: &Self) -> bool {
        (self.device, &self.source, &self.path) == (other.device, &other.source, &other.path)
    }
}

/// A file or a folder of this device.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SnapshotSource {
    /// Its absolute path.
    pub source: String,
    /// Its path in the storage. That of a folder ends with `/`.
    pub path: String,
}

/// Tells a run which stored files it may replace and remove.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Baseline {
    /// The newest snapshot of the source.
    pub previous: Option<Snapshot>,
    /// Files that were stored before this time may be another device's.
    pub writer_since: UnixTime,
}

/// The first line of [`RECORD_SNAPSHOT`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordSnapshot {
    pub of: SnapshotSource,
    pub keep: String,
    /// The seconds by which local time is ahead of UTC.
    pub utc_offset: i32,
    /// The number of further lines.
    pub rows: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompareSnapshots {
    pub from: String,
    pub to: String,
    /// The last path of the page before. A page has at most 2,000 rows.
    #[serde(default)]
    pub after: String,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct GetArchive {
    pub snapshot: String,
    /// The folder's path, with a leading `/`.
    pub path: String,
    /// How many unread or lost paths the archive may lack. With more, the request fails.
    #[serde(default)]
    pub missing: u64,
}

/// A path that differs between two snapshots. Modification times of folders are ignored.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct SnapshotDifference {
    pub path: String,
    pub change: SnapshotChange,
    pub before: Option<StoredFile>,
    pub after: Option<StoredFile>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SnapshotChange {
    Added,
    Removed,
    /// The contents differ.
    Changed,
    /// Only its time or its mode differs.
    Metadata,
    /// The second run could not read it.
    Unread,
}
