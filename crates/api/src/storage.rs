//! The owner's files at other peers. specs/protocol/storage.md.

use crate::{
    Finding,
    endpoint::{Endpoint, Json, Lines, Query, Raw, Upload},
    transfer::Transfer,
};
use pocketmesh_types::{Hash, LockerId, PeerId, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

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
pub const INIT_STORAGE: Endpoint<Json<InitStorage>, NewStorage> =
    Endpoint::post("/v1/storage/init", "Begin a storage, and get its words");
pub const RESTORE_STORAGE: Endpoint<Json<RestoreStorage>, ()> =
    Endpoint::post("/v1/storage/restore", "Bring a storage back from its words").within(LONG);
pub const ARRANGE_STORAGE: Endpoint<Json<ArrangeStorage>, ()> = Endpoint::post(
    "/v1/storage/arrange",
    "Name the custodian, or chosen keepers",
)
.within(LONG);
/// It answers when repairs have ended too, with the keepers that had lost data.
pub const CHECK_STORAGE: Endpoint<Json<CheckStorage>, Vec<PeerId>> =
    Endpoint::post("/v1/storage/check", "Visit all keepers now").within(LONG);
pub const SYNC_STORAGE: Endpoint<(), Lines<SyncUpdate, LINE_BYTES_MAX>> = Endpoint::post(
    "/v1/storage/sync",
    "Wait until the keepers have all that is stored",
)
.within(LONG);
pub const SURVEY_STORAGE: Endpoint<(), ()> =
    Endpoint::post("/v1/storage/survey", "Ask the keepers now what they hold").within(LONG);
pub const GET_STORAGE_TRANSFERS: Endpoint<(), StorageTransfers> = Endpoint::get(
    "/v1/storage/transfers",
    "Show what moves to and from the keepers",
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
    "Take back changes that no keeper has yet",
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
    /// At least 7. After a shorter choice, the one before applies for another week.
    pub days: u32,
    /// In an answer: a listing of an earlier time may lack files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_since: Option<UnixTime>,
}

/// The lockers for which this device acts.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Lockers {
    pub own: Option<Locker>,
    /// Those of other members, whose custodian this device is. It cannot see their files.
    pub in_custody: Vec<Locker>,
}

/// The files under one set of words, as the last visits have found their keepers.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Locker {
    pub id: LockerId,
    pub writer: PeerId,
    pub custodian: PeerId,
    /// The keepers that the owner has named.
    pub chosen: Vec<PeerId>,
    pub files: u64,
    pub bytes: u64,
    /// The time of the newest change.
    pub changed: Option<UnixTime>,
    /// What is on this disk and not safe at the keepers yet.
    pub waiting_bytes: u64,
    /// The bytes of further files that the present keepers take. Absent until they have answered.
    pub room: Option<u64>,
    /// The files with bytes that are lost or damaged at the keepers.
    #[serde(default)]
    pub lost_files: u64,
    /// Absent until there are keepers.
    pub health: Option<LockerHealth>,
    pub keepers: Vec<Keeper>,
    /// What waits or is at risk, the most urgent first.
    pub findings: Vec<Finding>,
}

/// The weakest set of keepers. Its data survives the loss of `whole` − `needed` more of them.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct LockerHealth {
    pub places: u32,
    /// The keepers that answer, and have all their shards.
    pub whole: u32,
    pub needed: u32,
    /// Until when enough of them keep the data if nobody pays any more. Absent without an end.
    pub kept_until: Option<UnixTime>,
    /// The time of the oldest answer on which `whole` rests.
    pub confirmed: Option<UnixTime>,
}

/// A peer that holds shards of a locker.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Keeper {
    pub peer: PeerId,
    pub state: KeeperState,
    /// Why the last visit has failed.
    pub reason: Option<String>,
    /// When it last said what it holds, since the daemon started.
    pub confirmed: Option<UnixTime>,
    pub held: u64,
    pub lacking: u64,
    pub room: u64,
    /// Nano-credits for a GiB and an hour.
    pub price: u64,
}

/// What the last visit to a keeper has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum KeeperState {
    /// It has not answered yet: since the daemon started, or since it was last asked.
    Unasked,
    Whole,
    /// It lacks shards, and gets them from the custodian.
    Behind,
    /// It does not answer, or refuses.
    Silent,
    /// It has failed a challenge.
    Damaged,
    Leaving,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct InitStorage {
    /// Keepers that come before all others.
    pub chosen: Vec<PeerId>,
}

#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct NewStorage {
    /// No request gives them a second time.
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

/// What is absent stays as it is.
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
    /// In bytes of files, each of which goes to several keepers.
    pub upload: Transfer,
    /// What reaches the keepers, for all of them and for repairs together.
    pub sent_bytes_per_s: u64,
    /// All reads since the daemon started, without a total.
    pub download: Transfer,
    /// Rises whenever unsent changes are taken back.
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
    /// How all listed paths begin, such as `photos/`.
    pub prefix: String,
    /// The last path of the page before. A page has at most 2,000 rows.
    pub after: String,
    /// Whether to list what is in further folders, instead of their names.
    pub recursive: bool,
    /// Lists up to 2,000 versions of each path instead, also removed ones. A page ends with a path.
    pub versions: bool,
    /// A time within the retention. The default is the present.
    pub at: Option<UnixTime>,
    /// The id of a snapshot whose files to list instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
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
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct PutStored {
    /// `/` and the path.
    pub path: String,
    /// That of the whole file.
    pub len: u64,
    /// Where the body begins in the file.
    #[serde(default)]
    pub offset: u64,
    pub mode: Option<u32>,
    /// Seconds since 1970, a colon, and nanoseconds.
    pub modified: Option<String>,
    /// For a folder to remember: its absolute path on this machine.
    pub source: Option<String>,
    /// Keeps the file for the next snapshot, and leaves the stored one as it is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub aside: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct GetStored {
    /// `/` and the path.
    pub path: String,
    #[serde(default)]
    pub offset: u64,
    /// With the time at which a file was stored, this reads that very version.
    pub at: Option<UnixTime>,
    /// The id of a snapshot from which to read it instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReadStored {
    pub files: Vec<GetStored>,
    /// Where the answer begins in the joined bytes.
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
    /// The default is the one that it had, or else the first free one from 9555 on.
    pub port: Option<u16>,
}

/// What a client of S3 needs. It stays the same across restarts.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct S3Settings {
    pub endpoint: String,
    pub access_key: String,
    pub secret_key: String,
}
