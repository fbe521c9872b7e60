//! Declares the requests for the files that batches read and write.

use super::{
    Id,
    form::FileForm,
    now,
    stored::{self, Stored},
};
use crate::server::{
    answer::Raw,
    api::Api,
    input::{Path, Query},
};
use crate::{Answer, Control, openai::batch::BatchFile};
use futures::{StreamExt, stream};
use schemars::JsonSchema;
use serde::Serialize;

impl Stored for BatchFile {
    const PREFIX: &str = "file-";
}

#[derive(Serialize, JsonSchema)]
struct DeletedFile {
    id: String,
    object: &'static str,
    deleted: bool,
}

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.post(
        "/v1/files",
        "Upload the requests of a batch",
        async |daemon, form| create(&*daemon, stored::new_id::<BatchFile>()?, form).await,
    );
    api.get(
        "/v1/files",
        "List the files of batches, newest first",
        async |daemon, Query(page)| stored::list::<BatchFile>(&*daemon, page).await,
    );
    api.get(
        "/v1/files/{id}",
        "Describe a file",
        async |daemon, Path(Id { id })| stored::description::<BatchFile>(&*daemon, &id).await,
    );
    api.get(
        "/v1/files/{id}/content",
        "Download a file",
        async |daemon, Path(Id { id })| {
            let bytes = stored::content::<BatchFile>(&*daemon, &id).await?;
            Ok(Raw(stream::iter([Ok(bytes.into())]).boxed()))
        },
    );
    api.delete(
        "/v1/files/{id}",
        "Delete a file",
        async |daemon, Path(Id { id })| {
            stored::remove::<BatchFile>(&*daemon, &id).await?;
            Ok(DeletedFile {
                id,
                object: "file",
                deleted: true,
            })
        },
    );
}

pub(super) async fn create(daemon: &impl Control, id: String, form: FileForm) -> Answer<BatchFile> {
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
