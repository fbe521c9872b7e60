//! What each run of a backup has seen. specs/protocol/backups.md.
//!
//! The requests of [`storage`](crate::storage) list and read the files of a snapshot.

use crate::storage::{LONG, StoredFile};
use pocketmesh_api::endpoint::{Endpoint, Json, Query, Raw, Upload};
use pocketmesh_types::{PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Sorted by series, and then the oldest first.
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
/// The listed snapshots are among them, in the same order.
pub const LIST_READABLE_SNAPSHOTS: Endpoint<(), Vec<Snapshot>> = Endpoint::get(
    "/v1/storage/snapshots/readable",
    "List the snapshots, and the pruned ones that the keepers still have",
)
.within(LONG);
pub const KEEP_SNAPSHOTS: Endpoint<Json<Vec<String>>, ()> = Endpoint::post(
    "/v1/storage/snapshots/keep",
    "Exempt these snapshots from pruning, and bring pruned ones back",
)
.within(LONG);
/// It answers with their ids.
pub const PRUNE_SNAPSHOTS: Endpoint<Json<PruneSnapshots>, Vec<String>> = Endpoint::post(
    "/v1/storage/snapshots/prune",
    "Prune a series as its next backup would",
)
.within(LONG);
/// It lasts for a week, or until the daemon stops.
pub const PIN_SNAPSHOTS: Endpoint<Json<Vec<String>>, ()> = Endpoint::post(
    "/v1/storage/snapshots/pin",
    "Protect these snapshots from pruning during a restore",
)
.within(LONG);
pub const UNPIN_SNAPSHOTS: Endpoint<Json<Vec<String>>, ()> = Endpoint::post(
    "/v1/storage/snapshots/unpin",
    "End the protection of these snapshots after a restore",
)
.within(LONG);

/// The state of a file or folder at the time of one backup.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Snapshot {
    pub id: String,
    /// The id that all snapshots of one folder share, on whichever device it was.
    #[serde(default)]
    pub series: String,
    /// A later run has a greater one, even if a clock was wrong.
    #[serde(default)]
    pub order: u64,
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
    /// Whether the owner has exempted it from pruning.
    #[serde(default)]
    pub is_kept: bool,
    /// When it was pruned. It stays readable for as long as a replaced file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pruned: Option<UnixTime>,
}

impl Snapshot {
    pub fn has_series_of(&self, other: &Self) -> bool {
        self.series == other.series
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

/// What a run of this device begins with.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Baseline {
    /// The newest snapshot of the source.
    pub previous: Option<Snapshot>,
    /// Files that were stored before this time may be another device's.
    pub writer_since: UnixTime,
    /// This device.
    pub writer: Option<PeerId>,
}

/// The first line of [`RECORD_SNAPSHOT`].
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordSnapshot {
    pub of: SnapshotSource,
    pub keep: String,
    /// The seconds by which local time is ahead of UTC.
    pub utc_offset: i32,
    /// The number of lines that come before the rows. Each has the path of a database that has
    /// changed and is valid, so that its earlier contents are no reason for a hold.
    #[serde(default)]
    pub databases: usize,
    /// The number of further lines.
    pub rows: usize,
    /// The series that it continues. The default is that of the last run of this source.
    #[serde(default)]
    pub series: Option<String>,
    #[serde(default)]
    pub view: SnapshotView,
}

/// How the files of a new snapshot appear in listings of the storage.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SnapshotView {
    /// The run has stored them itself.
    #[default]
    Stored,
    /// They take the place of those of earlier snapshots.
    #[serde(alias = "adding")]
    Replacing,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PruneSnapshots {
    pub series: String,
    /// Which snapshots stay, such as `daily=14,monthly=12`.
    pub keep: String,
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
    /// Only its time, its mode or its attributes differ.
    Metadata,
    /// The second run could not read it.
    Unread,
}
