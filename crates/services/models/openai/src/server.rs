//! The list of the requests, and those among them that concern models.

mod batches;
pub(crate) mod chat;
mod completions;
mod dispatch;
mod embeddings;
mod files;
mod form;
mod job;
mod lines;
mod ollama;
mod passed;
mod reply;
mod rerank;
mod responses;
mod shared;
mod stored;
mod work;

use crate::Documents;
use pocketmesh_api::endpoint::{Endpoint, Parameter, Path};
use pocketmesh_api::{Answer, Api, Failure, Local};
use pocketmesh_models_api::{
    LIST_MODELS, Model, ModelDescription,
    sharing::{LIST_SHARED, ListShared, SharedModel},
};
use pocketmesh_types::{Hash, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

const LIST: Endpoint<(), List<ModelEntry>> =
    Endpoint::get("/v1/models", "List the models, as OpenAI does");

const DESCRIBE: Endpoint<Path<Id>, ModelEntry> =
    Endpoint::get("/v1/models/{id}", "Describe a model, as OpenAI does");

/// Adds OpenAI's requests to `api`, which must already have the handlers for jobs, blobs, models
/// and the fleet. Call it within the runtime.
pub fn register(api: &mut Api, documents: Arc<dyn Documents>) {
    let daemon = &Arc::new(Daemon::new(api.local(), documents));
    api.on(LIST, daemon, list);
    api.on(DESCRIBE, daemon, describe);
    api.on(embeddings::EMBED, daemon, embeddings::answer);
    api.on(rerank::RERANK, daemon, rerank::answer);
    dispatch::register(api, daemon);
    ollama::register(api, daemon);
    files::register(api, daemon);
    batches::register(api, daemon);
}

/// The daemon, as the handlers see it.
#[derive(Clone)]
struct Daemon {
    api: Local,
    documents: Arc<dyn Documents>,
    runs: Arc<batches::Runs>,
}

impl Daemon {
    fn new(api: Local, documents: Arc<dyn Documents>) -> Self {
        Self {
            api,
            documents,
            runs: Arc::default(),
        }
    }
}

async fn list(daemon: &Daemon, (): ()) -> Answer<List<ModelEntry>> {
    Ok(List::new(entries(daemon).await?, false))
}

/// All models, from memory: a front end that waited for a sleeping holder would lose the others too.
async fn entries(daemon: &Daemon) -> Answer<Vec<ModelEntry>> {
    let mut models = daemon.api.call(LIST_MODELS, ()).await?;
    // Many tools offer the first one.
    models.sort_by_key(|model| !model.is_default);
    let mut entries = Vec::from_iter(models.iter().map(ModelEntry::of));
    let renewed = ListShared {
        cached: true,
        renews: true,
    };
    let shared = daemon.api.call(LIST_SHARED, renewed).await?;
    entries.extend(shared.into_iter().map(ModelEntry::of_shared));
    Ok(entries)
}

async fn describe(daemon: &Daemon, name: String) -> Answer<ModelEntry> {
    let own = daemon.api.call(LIST_MODELS, ()).await?;
    let own = Model::find(&own, &name, None).map(ModelEntry::of);
    let shared = daemon.api.call(LIST_SHARED, ListShared::CACHED).await?;
    let is_meant = |it: &SharedModel| it.is_called(&name) && (it.is_chosen || own.is_err());
    match shared.into_iter().find(is_meant) {
        Some(model) => Ok(ModelEntry::of_shared(model)),
        None => own,
    }
}

/// The model, file or batch that a path names.
#[derive(Deserialize, JsonSchema)]
struct Id {
    id: String,
}

impl Parameter for Id {
    type Value = String;

    fn value(self) -> String {
        self.id
    }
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
    /// Its holders, if other devices run it. Unknown figures of its description are 0 then.
    #[serde(skip_serializing_if = "Option::is_none")]
    shared: Option<SharedModel>,
    /// The hash of its file or its id, and the size of the file.
    #[serde(skip)]
    digest: Hash,
    #[serde(skip)]
    size: u64,
}

impl ModelEntry {
    fn of(model: &Model) -> Self {
        Self {
            id: model.name.clone(),
            object: "model",
            created: seconds(model.added),
            owned_by: "pocketmesh",
            pocketmesh: model.description.clone(),
            shared: None,
            digest: model.blob.0,
            size: model.len,
        }
    }

    fn of_shared(model: SharedModel) -> Self {
        Self {
            id: model.name.clone(),
            object: "model",
            created: 0,
            owned_by: "shared",
            pocketmesh: ModelDescription {
                kind: model.kind,
                architecture: "shared".into(),
                licence: None,
                parameters: 0,
                context: model.context,
                dimensions: model.dimensions,
                working_memory: 0,
                generation: None,
                revision: None,
            },
            digest: model.id,
            size: model.file.map_or(0, |it| it.len),
            shared: Some(model),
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
