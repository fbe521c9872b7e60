//! The owner's files at other peers. specs/protocol/storage.md.

use pocketmesh_api::{
    Finding,
    endpoint::{Endpoint, Json, Lines, Query, Raw, Upload},
    transfer::Transfer,
};
use pocketmesh_types::{Hash, LockerId, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, time::Duration};

/// These wait for keepers, each of which has its own time limit, or for a large index to be read.
pub(crate) const LONG: Duration = Duration::MAX;
const LINE_BYTES_MAX: usize = 256 << 10;
/// The most rows of one [`LIST_STORED`].
pub const ROWS_MAX: usize = 2000;
/// Only a longer file can be continued after a break.
pub const RESUMABLE_BYTES: u64 = 64 << 20;
/// The most bytes of one [`PUT_STORED_FILES`] with several files, of which it takes [`ROWS_MAX`].
pub const BATCH_BYTES_MAX: u64 = 8 << 20;

pub const GET_STORAGE: Endpoint<(), Lockers> =
    Endpoint::get("/v1/storage", "Show the health of the storage").within(LONG);
/// It first finds out which keepers are there now, which takes up to 7 s if one has gone.
pub const GET_SAFETY: Endpoint<(), Vec<Safety>> =
    Endpoint::get("/v1/storage/safety", "Judge whether the files are safe").within(LONG);
pub const INIT_STORAGE: Endpoint<Json<InitStorage>, NewStorage> = Endpoint::post(
    "/v1/storage/init",
    "Create a storage, and get its recovery phrase",
);
pub const RESTORE_STORAGE: Endpoint<Json<RestoreStorage>, ()> = Endpoint::post(
    "/v1/storage/restore",
    "Restore a storage from its recovery phrase",
)
.within(LONG);
pub const ARRANGE_STORAGE: Endpoint<Json<ArrangeStorage>, ()> = Endpoint::post(
    "/v1/storage/arrange",
    "Set the custodian or the preferred keepers",
)
.within(LONG);
/// It answers when repairs have ended too, with the keepers that had lost data.
pub const CHECK_STORAGE: Endpoint<Json<CheckStorage>, Vec<PeerId>> =
    Endpoint::post("/v1/storage/check", "Check all keepers now").within(LONG);
pub const SYNC_STORAGE: Endpoint<(), Lines<SyncUpdate, LINE_BYTES_MAX>> = Endpoint::post(
    "/v1/storage/sync",
    "Wait until the keepers have all that is stored",
)
.within(LONG);
pub const SURVEY_STORAGE: Endpoint<(), ()> =
    Endpoint::post("/v1/storage/survey", "Ask the keepers now what they hold").within(LONG);
pub const GET_STORAGE_TRANSFERS: Endpoint<(), StorageTransfers> = Endpoint::get(
    "/v1/storage/transfers",
    "Show the progress of uploads and downloads",
)
.within(LONG);
pub const LIST_STORED: Endpoint<Json<ListStored>, Vec<StoredFile>> =
    Endpoint::post("/v1/storage/list", "List stored files").within(LONG);
/// It answers when the file is on this disk. [`SYNC_STORAGE`] waits for the keepers.
pub const PUT_STORED: Endpoint<(Query<PutStored>, Upload), ()> =
    Endpoint::post("/v1/storage/file", "Store a file").within(LONG);
/// For each file, the body has a [`PutStored`] as a line of JSON, and then the bytes. The answer
/// has their ETags. A file above [`BATCH_BYTES_MAX`] must be the only one.
pub const PUT_STORED_FILES: Endpoint<Upload, Vec<String>> =
    Endpoint::post("/v1/storage/files", "Store several files, all or none").within(LONG);
pub const GET_STORED_OFFSET: Endpoint<Query<PutStored>, u64> = Endpoint::get(
    "/v1/storage/offset",
    "Ask where a broken upload can continue",
);
/// Each part has [`RESUMABLE_BYTES`]. The upload can continue after any of them.
pub const GET_STORED_PARTS: Endpoint<Query<PutStored>, Vec<String>> = Endpoint::get(
    "/v1/storage/parts",
    "Get the MD5 of each part of a broken upload",
)
.within(LONG);
/// It answers with the number of paths.
pub const CANCEL_STORED: Endpoint<(), u64> = Endpoint::post(
    "/v1/storage/cancel",
    "Discard changes that are not uploaded yet",
)
.within(LONG);
pub const GET_STORED: Endpoint<Query<GetStored>, Raw> =
    Endpoint::get("/v1/storage/file", "Read a stored file").within(LONG);
pub const READ_STORED_FILES: Endpoint<Json<ReadStored>, Raw> = Endpoint::post(
    "/v1/storage/read",
    "Read several files, one after the other",
)
.within(LONG);
pub const REMOVE_STORED: Endpoint<Json<Vec<String>>, ()> =
    Endpoint::post("/v1/storage/remove", "Remove these paths").within(LONG);
pub const EXPORT_STORAGE: Endpoint<(), Lines<Exported, LINE_BYTES_MAX>> =
    Endpoint::get("/v1/storage/export", "List the files of an export").within(LONG);
pub const GET_EXPORTED: Endpoint<Json<ExportedBlock>, Raw> =
    Endpoint::post("/v1/storage/export", "Read a file of an export").within(LONG);
pub const GET_RETENTION: Endpoint<(), StorageRetention> = Endpoint::get(
    "/v1/storage/retention",
    "Show how long earlier versions stay",
)
.within(LONG);
pub const SET_RETENTION: Endpoint<Json<StorageRetention>, ()> = Endpoint::post(
    "/v1/storage/retention",
    "Choose how long earlier versions stay",
)
.within(LONG);
pub const OPEN_S3: Endpoint<Json<OpenS3>, S3Settings> = Endpoint::post(
    "/v1/storage/s3",
    "Serve the storage as S3, and get the keys",
);
pub const CLOSE_S3: Endpoint<(), ()> =
    Endpoint::delete("/v1/storage/s3", "Stop serving S3, and forget the keys");

/// How long a version stays readable after it was replaced or removed.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct StorageRetention {
    /// The retention in days, at least 7. A reduction takes effect after a week.
    pub days: u32,
    /// Only in responses: listings for times before this one may be incomplete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_since: Option<UnixTime>,
}

/// The lockers for which this device acts.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Lockers {
    pub own: Option<Locker>,
    /// The storages of other fleet members that this device maintains. It cannot read their files.
    pub in_custody: Vec<Locker>,
}

/// One storage: the files that a recovery phrase opens, and the last known state of their keepers.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Locker {
    pub id: LockerId,
    pub writer: PeerId,
    pub custodian: PeerId,
    /// The keepers that the owner has named.
    pub chosen: Vec<PeerId>,
    /// The stored files, and those in the last snapshot of each backup.
    pub files: u64,
    pub bytes: u64,
    /// The files that no pruning frees: those of `put`, of S3, and copies beside snapshots.
    #[serde(default)]
    pub stored_files: u64,
    #[serde(default)]
    pub stored_bytes: u64,
    /// The time of the newest change.
    pub changed: Option<UnixTime>,
    /// The bytes that are waiting to be uploaded and confirmed.
    pub waiting_bytes: u64,
    /// The free space at the current keepers, in bytes of files. Absent until they have answered.
    pub room: Option<u64>,
    /// The files with bytes that are lost or damaged at the keepers.
    #[serde(default)]
    pub lost_files: u64,
    /// Absent until there are keepers.
    pub health: Option<LockerHealth>,
    pub keepers: Vec<Keeper>,
    /// Delays and risks, the most urgent first.
    pub findings: Vec<Finding>,
}

/// Whether the files of one storage are safe now.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Safety {
    pub locker: LockerId,
    pub state: SafetyState,
    /// The state and its gravest cause, in one sentence.
    pub text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SafetyState {
    /// All keepers are there and have all files, and every backup has finished.
    Safe,
    /// The keepers are ready, and nothing is stored.
    Empty,
    /// An upload, a backup or a visit to the keepers is under way.
    Pending,
    /// A keeper is absent, a backup is unfinished, or something else needs the owner.
    AtRisk,
    /// Files are lost or cannot be read, or a backup is overdue.
    Failing,
}

/// The weakest set of keepers. Its data survives the loss of `whole` − `needed` more of them.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct LockerHealth {
    pub places: u32,
    /// The keepers that answer, and have all their shards.
    pub whole: u32,
    pub needed: u32,
    /// How long the data stays recoverable without further payment. Absent if there is no limit.
    pub kept_until: Option<UnixTime>,
    /// The time of the oldest answer on which `whole` rests.
    pub confirmed: Option<UnixTime>,
}

/// A peer that stores erasure-coded shards of a storage.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Keeper {
    pub peer: PeerId,
    pub state: KeeperState,
    /// Why the last check of the keeper failed.
    pub reason: Option<String>,
    /// When the keeper last confirmed its shards, since the daemon started.
    pub confirmed: Option<UnixTime>,
    pub held: u64,
    pub lacking: u64,
    pub room: u64,
    /// Nano-credits for a GiB and an hour.
    pub price: u64,
}

/// The result of the last check of a keeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeeperState {
    /// The keeper has not yet answered the latest request, or has not been asked.
    Unasked,
    Whole,
    /// The keeper lacks shards, and the custodian is sending them.
    Behind,
    /// The keeper does not answer, or refuses requests.
    Silent,
    /// The keeper failed to prove that it has the data.
    Damaged,
    Leaving,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct InitStorage {
    /// The preferred keepers.
    pub chosen: Vec<PeerId>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct NewStorage {
    /// The storage recovery phrase: twelve words. The API returns it only once.
    pub words: String,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RestoreStorage {
    pub words: String,
    /// Only reads the storage, as the keepers had it at this time.
    pub at: Option<UnixTime>,
    /// Only reads the storage, and leaves its writer and its custodian as they are.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
}

/// A request to change the custodian or the preferred keepers. Omitted fields keep their values.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ArrangeStorage {
    /// This device, or a member of its fleet.
    pub custodian: Option<PeerId>,
    pub chosen: Option<Vec<PeerId>>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct CheckStorage {
    /// Whether to read random pieces. Otherwise keepers are only asked what they have.
    pub challenge: bool,
    /// Whether to read every byte.
    pub all: bool,
    /// Whether keepers that do not answer are replaced now.
    pub replace: bool,
}

/// The traffic with the keepers.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct StorageTransfers {
    /// The progress of the upload, in bytes of files before redundancy.
    pub upload: Transfer,
    /// The total upload rate to all keepers, including repairs.
    pub sent_bytes_per_s: u64,
    /// All reads since the daemon started, without a total.
    pub download: Transfer,
    /// A counter that increases whenever pending uploads are cancelled.
    pub cancellations: u64,
    /// The keepers that this device cannot reach, although it is online.
    #[serde(default)]
    pub silent: Vec<PeerId>,
}

/// A line of [`SYNC_STORAGE`]. One comes at least every second, until all is safe or files are lost.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct SyncUpdate {
    /// Whether a quorum of keepers has just confirmed the newest head, and each of its files.
    pub is_safe: bool,
    pub waiting_bytes: u64,
    pub obstacle: Option<Finding>,
    /// Whether the obstacle ends as soon as the keepers can be reached.
    #[serde(default)]
    pub is_outage: bool,
    #[serde(default)]
    pub transfer: Transfer,
    /// With `is_safe`: the keepers that have confirmed the head.
    #[serde(default)]
    pub keepers: u32,
    #[serde(default)]
    pub lost_files: u64,
    /// The paths of the first 20 lost files.
    #[serde(default)]
    pub lost: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ListStored {
    /// Lists only paths with this prefix, such as `photos/`.
    pub prefix: String,
    /// The last path of the page before. A page has at most 2,000 rows.
    pub after: String,
    /// Whether to list subfolders recursively.
    pub recursive: bool,
    /// Lists up to 2,000 versions of each path instead, also removed ones. A page ends with a path.
    pub versions: bool,
    /// Lists the state at this time, which must be within the retention period. The default is now.
    pub at: Option<UnixTime>,
    /// The id of a snapshot whose files to list instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// Leaves out the files that only backups have.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub stored_only: bool,
    /// Adds the files that only earlier snapshots or an unfinished backup have.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub with_former: bool,
}

/// A file, a link, or, if its path ends with `/`, a folder.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct StoredFile {
    pub path: String,
    pub len: u64,
    pub stored: Option<UnixTime>,
    pub etag: String,
    /// `st_mode`, with the kind of file. The bytes of a link are its target.
    pub mode: Option<u32>,
    /// Seconds since 1970, and nanoseconds.
    pub modified: Option<(i64, u32)>,
    /// The place on the writer's machine from which a folder was stored.
    pub source: Option<String>,
    /// Whether the keepers are known to have lost some of its bytes.
    #[serde(default)]
    pub is_lost: bool,
    /// In a list of versions: when the file was removed, if that has ended this version.
    pub removed: Option<UnixTime>,
    /// In a snapshot: why the run could not read it. The snapshot has none of its contents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Where its bytes begin: a number for their pack, and an offset. Files that are read in this
    /// order cost the least traffic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<(u32, u32)>,
    /// Whether only a backup has it, so that it goes with its last snapshot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_backed_up: bool,
    /// Only snapshots have these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attributes: Option<Box<FileAttributes>>,
}

/// The owner, the hard links and the extended attributes of a file.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct FileAttributes {
    /// The numbers of the user and the group.
    pub owner: (u32, u32),
    /// Hard links to one file all have the first of their paths here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<String>,
    /// Extended attributes, with their values in hexadecimal. ACLs are among them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub extended: BTreeMap<String, String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct PutStored {
    /// The file's path, with a leading `/`.
    pub path: String,
    /// The length of the whole file in bytes.
    pub len: u64,
    /// Where the body begins in the file.
    #[serde(default)]
    pub offset: u64,
    pub mode: Option<u32>,
    /// Seconds since 1970, a colon, and nanoseconds.
    pub modified: Option<String>,
    /// The absolute local path to record as a folder's source.
    pub source: Option<String>,
    /// Keeps the file for the next snapshot, and leaves the stored one as it is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub aside: bool,
    /// The stored path of a backup. The file is kept only until that has its next snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// A digit for each part of 64 MiB: 1 if it has only zeros, and the body leaves it out. The
    /// last part is always sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub holes: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct GetStored {
    /// The file's path, with a leading `/`.
    pub path: String,
    #[serde(default)]
    pub offset: u64,
    /// Reads the version that was current at this time.
    pub at: Option<UnixTime>,
    /// The id of a snapshot from which to read it instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
    /// Reads the version with this ETag instead of that of a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadStored {
    pub files: Vec<GetStored>,
    /// The byte offset in the concatenated files at which the response starts.
    #[serde(default)]
    pub offset: u64,
}

/// A line of [`EXPORT_STORAGE`].
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Exported {
    Block(ExportedBlock),
    /// The bytes of the file `papers`. They come last.
    Papers(Vec<u8>),
}

/// A file that is named by its hash.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct ExportedBlock {
    pub hash: Hash,
    pub len: u64,
    pub pack: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OpenS3 {
    /// The port. The default is the previous one, or else the first free one from 9555.
    pub port: Option<u16>,
}

/// What a client of S3 needs. It stays the same across restarts.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct S3Settings {
    pub endpoint: String,
    pub access_key: String,
    pub secret_key: String,
}
