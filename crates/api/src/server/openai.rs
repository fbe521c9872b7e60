//! Declares the OpenAI-compatible requests: specs/api.md §9. Each becomes an ordinary job.

mod batches;
mod chat;
mod embeddings;
mod files;
mod form;
mod job;
mod lines;
mod stored;

use super::{
    api::Api,
    input::{Json, Path},
};
use crate::{Answer, Control, Failure, Model, ModelDescription};
use pocketmesh_types::UnixTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime};

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/models",
        "List the models, as OpenAI does",
        async |daemon, ()| {
            let models = daemon.models().await?;
            Ok(List::new(
                models.iter().map(ModelEntry::of).collect(),
                false,
            ))
        },
    );
    api.get(
        "/v1/models/{id}",
        "Describe a model, as OpenAI does",
        async |daemon, Path(Id { id })| {
            Model::find(&daemon.models().await?, &id, None).map(ModelEntry::of)
        },
    );
    api.post(
        "/v1/chat/completions",
        "Get the next message of a conversation",
        async |daemon, Json(request)| chat::answer(daemon, request).await,
    );
    api.post(
        "/v1/embeddings",
        "Turn texts into vectors",
        async |daemon, Json(request)| embeddings::answer(daemon, request).await,
    );
    files::declare(api);
    batches::declare(api);
}

#[derive(Deserialize, JsonSchema)]
struct Id {
    id: String,
}

/// A list, or one page of it.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "{T}List")]
struct List<T> {
    object: &'static str,
    data: Vec<T>,
    has_more: bool,
}

impl<T> List<T> {
    fn new(data: Vec<T>, has_more: bool) -> Self {
        Self {
            object: "list",
            data,
            has_more,
        }
    }
}

/// A named model, in OpenAI's form.
#[derive(Serialize, JsonSchema)]
struct ModelEntry {
    /// Its name.
    id: String,
    object: &'static str,
    created: u64,
    owned_by: &'static str,
    pocketmesh: ModelDescription,
}

impl ModelEntry {
    fn of(model: &Model) -> Self {
        Self {
            id: model.name.clone(),
            object: "model",
            created: seconds(model.added),
            owned_by: "pocketmesh",
            pocketmesh: model.description.clone(),
        }
    }
}

fn seconds(time: UnixTime) -> u64 {
    time.0 / 1000
}

fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Converts megabytes of JSON without delaying other requests.
async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Answer<T> + Send + 'static,
) -> Answer<T> {
    tokio::task::spawn_blocking(work)
        .await
        .map_err(Failure::internal)?
}
