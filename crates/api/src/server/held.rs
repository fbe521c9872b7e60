//! Declares the requests for blobs.

use super::{
    answer::{Lines, Raw},
    api::Api,
    body,
    input::{Json, Path, Upload},
};
use crate::Control;
use pocketmesh_types::BlobId;
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Deserialize, JsonSchema)]
struct BlobPath {
    id: BlobId,
}

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get("/v1/blobs", "List all blobs", async |daemon, ()| {
        daemon.blobs().await
    });
    api.post(
        "/v1/blobs",
        "Upload a blob",
        async |daemon, Upload(bytes)| {
            let (chunks, feed) = body::upload(bytes);
            let (stored, ()) = futures::join!(daemon.put_blob(chunks), feed);
            stored
        },
    );
    api.get(
        "/v1/blobs/{id}",
        "Download a blob",
        async |daemon, Path(BlobPath { id })| daemon.get_blob(id).await.map(Raw),
    );
    api.get(
        "/v1/blobs/{id}/about",
        "Describe a blob",
        async |daemon, Path(BlobPath { id })| daemon.blob(id).await,
    );
    api.post(
        "/v1/blobs/{id}/keep",
        "Keep a blob, and announce it to the mesh",
        async |daemon, Path(BlobPath { id })| daemon.keep_blob(id, true).await,
    );
    api.post(
        "/v1/blobs/{id}/release",
        "Stop keeping a blob",
        async |daemon, Path(BlobPath { id })| daemon.keep_blob(id, false).await,
    );
    api.post(
        "/v1/blobs/{id}/fetch",
        "Fetch a blob from other peers",
        async |daemon, (Path(BlobPath { id }), Json(request))| {
            daemon.fetch_blob(id, request).await.map(Lines::new)
        },
    );
    api.post(
        "/v1/collect",
        "Remove all blobs that are not pinned",
        async |daemon, Json(request)| daemon.collect_blobs(request).await,
    );
}
