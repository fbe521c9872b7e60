//! Blobs as they cross the socket: always streamed, never held in memory as a whole.

mod chunks;

use crate::endpoint::{Endpoint, Parameter, Path, Raw, Upload};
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
