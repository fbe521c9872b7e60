//! The blobs of a peer as its owner sees them: stored, kept, and being fetched.

use crate::{Failure, control::Answer};
use futures::stream::BoxStream;
use pocketmesh_types::{BlobId, PeerId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::future::Future;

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
    /// What it is to a job of this peer, in words. Only the list of all blobs says so.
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

/// The updates of a fetch, of which only the last is not `Progress`.
pub type FetchUpdates = BoxStream<'static, FetchUpdate>;

/// The requests for a daemon's blobs; a part of [`Control`](crate::Control).
pub trait BlobControl: Send + Sync + 'static {
    /// Lists all blobs.
    fn blobs(&self) -> impl Future<Output = Answer<HeldBlobs>> + Send;

    /// Describes one blob. Fails with [`Code::NotFound`](crate::Code::NotFound) if no part of it is
    /// stored.
    fn blob(&self, id: BlobId) -> impl Future<Output = Answer<HeldBlob>> + Send;

    /// Keeps a stored blob and announces it to the mesh, or, if `keep` is false, ends both.
    fn keep_blob(&self, id: BlobId, keep: bool) -> impl Future<Output = Answer<HeldBlob>> + Send;

    /// Fetches a blob from other peers. Dropping the updates cancels the fetch.
    fn fetch_blob(
        &self,
        id: BlobId,
        request: FetchBlob,
    ) -> impl Future<Output = Answer<FetchUpdates>> + Send;

    /// Removes every blob that is not pinned.
    fn collect_blobs(
        &self,
        request: CollectBlobs,
    ) -> impl Future<Output = Answer<CollectedBlobs>> + Send;
}
