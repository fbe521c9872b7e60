//! The requests for the files that batches read and write.

use super::{
    Daemon, Id, List,
    form::FileForm,
    now,
    stored::{self, Page, Stored},
};
use crate::types::batch::BatchFile;
use futures::{StreamExt, stream};
use pocketmesh_api::endpoint::{Endpoint, Path, Query, Raw};
use pocketmesh_api::{Answer, Api, Chunks};
use schemars::JsonSchema;
use serde::Serialize;
use std::sync::Arc;

const UPLOAD: Endpoint<FileForm, BatchFile> =
    Endpoint::post("/v1/files", "Upload the requests of a batch");

const LIST: Endpoint<Query<Page>, List<BatchFile>> =
    Endpoint::get("/v1/files", "List the files of batches, newest first");

const DESCRIBE: Endpoint<Path<Id>, BatchFile> = Endpoint::get("/v1/files/{id}", "Describe a file");

const DOWNLOAD: Endpoint<Path<Id>, Raw> =
    Endpoint::get("/v1/files/{id}/content", "Download a file");

const DELETE: Endpoint<Path<Id>, DeletedFile> = Endpoint::delete("/v1/files/{id}", "Delete a file");

impl Stored for BatchFile {
    const PREFIX: &str = "file-";
}

#[derive(Serialize, JsonSchema)]
struct DeletedFile {
    id: String,
    object: &'static str,
    deleted: bool,
}

pub(super) fn register(api: &mut Api, daemon: &Arc<Daemon>) {
    api.on(UPLOAD, daemon, upload);
    api.on(LIST, daemon, stored::list::<BatchFile>);
    api.on(DESCRIBE, daemon, describe);
    api.on(DOWNLOAD, daemon, download);
    api.on(DELETE, daemon, delete);
}

async fn upload(daemon: &Daemon, form: FileForm) -> Answer<BatchFile> {
    create(daemon, stored::new_id::<BatchFile>()?, form).await
}

async fn describe(daemon: &Daemon, id: String) -> Answer<BatchFile> {
    stored::description(daemon, &id).await
}

async fn download(daemon: &Daemon, id: String) -> Answer<Chunks> {
    let bytes = stored::content::<BatchFile>(daemon, &id).await?;
    Ok(stream::iter([Ok(bytes.into())]).boxed())
}

async fn delete(daemon: &Daemon, id: String) -> Answer<DeletedFile> {
    stored::remove::<BatchFile>(daemon, &id).await?;
    Ok(DeletedFile {
        id,
        object: "file",
        deleted: true,
    })
}

pub(super) async fn create(daemon: &Daemon, id: String, form: FileForm) -> Answer<BatchFile> {
    let file = BatchFile {
        id,
        object: "file".into(),
        bytes: form.file.len(),
        created_at: now().as_secs(),
        filename: form.filename,
        purpose: form.purpose,
        status: "processed".into(),
    };
    stored::create(daemon, &file.id, &file, form.file).await?;
    Ok(file)
}
