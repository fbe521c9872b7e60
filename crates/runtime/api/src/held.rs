//! The blobs of a peer as its owner sees them: stored, kept, and being fetched.

use crate::endpoint::{Endpoint, Json, Lines, Path};
use crate::transfer::Transfer;
use crate::{Failure, blob::BlobPath};
use pocketmesh_types::{BlobId, PeerId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub const LIST_BLOBS: Endpoint<(), HeldBlobs> = Endpoint::get("/v1/blobs", "List all blobs");

/// Fails with [`Code::NotFound`](crate::Code::NotFound) if no part of the blob is stored.
pub const DESCRIBE_BLOB: Endpoint<Path<BlobPath>, HeldBlob> =
    Endpoint::get("/v1/blobs/{id}/about", "Describe a blob");

pub const KEEP_BLOB: Endpoint<Path<BlobPath>, HeldBlob> = Endpoint::post(
    "/v1/blobs/{id}/keep",
    "Keep a blob, and announce it to the mesh",
);

pub const RELEASE_BLOB: Endpoint<Path<BlobPath>, HeldBlob> =
    Endpoint::post("/v1/blobs/{id}/release", "Stop keeping a blob");

/// Dropping the updates cancels the fetch. If they end with progress, the connection was cut.
pub const FETCH_BLOB: Endpoint<
    (Path<BlobPath>, Json<FetchBlob>),
    Lines<FetchUpdate, LINE_BYTES_MAX>,
> = Endpoint::post("/v1/blobs/{id}/fetch", "Fetch a blob from other peers");

pub const COLLECT_BLOBS: Endpoint<Json<CollectBlobs>, CollectedBlobs> =
    Endpoint::post("/v1/collect", "Remove all blobs that are not pinned").within(COLLECT);

/// For a collection, which may read every blob of a large store.
const COLLECT: Duration = Duration::from_secs(3600);
/// The longest update of a fetch, which names at most 64 peers.
const LINE_BYTES_MAX: usize = 64 << 10;

/// A blob that is stored, at least in part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeldBlob {
    /// BLAKE3 of the blob's bytes.
    pub id: BlobId,
    pub len: u64,
    /// Bytes that are stored. Fewer than `len` while the blob is being fetched, or after an
    /// interrupted fetch.
    pub held: u64,
    /// Whether its owner asked to keep it.
    pub kept: bool,
    /// Whether it is safe from eviction, because its owner keeps it or a job needs it.
    pub pinned: bool,
    /// How a local job uses the blob, as text. Present only in the list of all blobs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
}

/// All blobs of a peer, and how much space they take.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeldBlobs {
    pub blobs: Vec<HeldBlob>,
    /// Bytes on disk, with each blob rounded up to 4 KiB.
    pub used: u64,
    /// The part of `used` that may not be evicted.
    pub pinned: u64,
    pub quota: u64,
    /// Bytes sent to each peer since the daemon started, hashes included, largest first.
    pub sent: Vec<PeerBytes>,
}

/// A number of bytes sent to a peer, or received from it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerBytes {
    pub peer: PeerId,
    pub bytes: u64,
}

/// A request to fetch a blob.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FetchBlob {
    /// Peers to ask in addition to those that announce the blob.
    pub from: Vec<PeerId>,
}

/// One update on a fetch. `Progress` repeats; `Done` or `Failed` is the last.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FetchUpdate {
    Progress {
        /// The blob's length in bytes, or 0 while it is unknown.
        len: u64,
        /// Bytes that are stored and verified.
        held: u64,
        /// Bytes received from peers in this fetch, hashes included.
        received: u64,
        #[serde(default)]
        transfer: Transfer,
    },
    /// The blob is stored and complete.
    Done {
        blob: HeldBlob,
        /// The bytes that each peer sent in this fetch.
        from: Vec<PeerBytes>,
        /// Peers that sent bytes which do not belong to the blob.
        liars: Vec<PeerId>,
    },
    /// The blob is incomplete. The bytes received so far stay, and the next fetch continues from
    /// them.
    Failed(Failure),
}

/// A request to remove every blob that is not pinned.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CollectBlobs {
    /// Whether to read the remaining blobs as well, and verify their hashes.
    pub check: bool,
}

/// The result of a collection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CollectedBlobs {
    /// Complete blobs that were removed.
    pub blobs: u64,
    /// Incomplete blobs that were removed.
    pub partial: u64,
    /// Bytes that were freed.
    pub bytes: u64,
    /// Blobs that were read and match their hashes; 0 if no check was requested.
    pub good: u64,
    /// Blobs that do not match their hashes. They were moved aside.
    pub damaged: Vec<BlobId>,
}
