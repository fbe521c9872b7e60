//! Blobs as they cross the socket: a large one is streamed, and small ones travel in batches.

mod batch;
mod chunks;

use crate::endpoint::{Endpoint, Json, Parameter, Path, Raw, Upload};
pub use batch::{Batch, BatchSize};
pub use chunks::{CHUNK_BYTES, Chunk, Chunks};
use pocketmesh_types::BlobId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Fails with [`Code::Quota`](crate::Code::Quota) or [`Code::TooLarge`](crate::Code::TooLarge) as
/// soon as a limit is exceeded. If the stream ends in an error, nothing of it is kept. There is no
/// time limit, because the source of the bytes may be slow.
pub const PUT_BLOB: Endpoint<Upload, Blob> =
    Endpoint::post("/v1/blobs", "Upload a blob").within(Duration::MAX);

pub const GET_BLOB: Endpoint<Path<BlobPath>, Raw> =
    Endpoint::get("/v1/blobs/{id}", "Download a blob");

/// The body is a [`Batch`]. All of its blobs are on disk when the answer comes.
pub const PUT_BLOBS: Endpoint<Upload, Vec<Blob>> =
    Endpoint::post("/v1/blobs/upload", "Upload many small blobs").within(Duration::MAX);

/// The answer is a [`Batch`] of the named blobs, in their order.
pub const GET_BLOBS: Endpoint<Json<Vec<BlobId>>, Raw> =
    Endpoint::post("/v1/blobs/download", "Download many small blobs").within(Duration::MAX);

/// A blob that the daemon has stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Blob {
    /// BLAKE3 of the blob's bytes.
    pub id: BlobId,
    pub len: u64,
}

/// The blob that a path names.
#[derive(Deserialize, JsonSchema)]
pub struct BlobPath {
    id: BlobId,
}

impl Parameter for BlobPath {
    type Value = BlobId;

    fn value(self) -> BlobId {
        self.id
    }
}
