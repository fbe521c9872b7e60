//! Requests that list, add and remove named models.

use super::ControlServer;
use crate::compute::models::Models;
use pocketmesh_api::model::{ADD_MODEL, LIST_MODELS, PREFER_MODEL, PreferModel, REMOVE_MODEL};
use pocketmesh_api::{AddModel, Answer, Api, Failure, Model, RemoveModel};
use pocketmesh_io::spawn_blocking;
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(LIST_MODELS, server, list);
    api.on(ADD_MODEL, server, add);
    api.on(PREFER_MODEL, server, prefer);
    api.on(REMOVE_MODEL, server, remove);
}

pub(super) async fn list(server: &ControlServer, (): ()) -> Answer<Vec<Model>> {
    with_models(server, Models::list_checked).await
}

async fn add(server: &ControlServer, request: AddModel) -> Answer<Model> {
    with_models(server, |models| models.add(request)).await
}

async fn prefer(server: &ControlServer, PreferModel { name }: PreferModel) -> Answer<Model> {
    with_models(server, move |models| models.prefer(&name)).await
}

async fn remove(server: &ControlServer, RemoveModel { name }: RemoveModel) -> Answer<()> {
    with_models(server, move |models| models.remove(&name)).await
}

async fn with_models<T: Send + 'static>(
    server: &ControlServer,
    work: impl FnOnce(&Models) -> Answer<T> + Send + 'static,
) -> Answer<T> {
    let models = Arc::clone(&server.models);
    let done = spawn_blocking(move || work(&models)).await;
    done.map_err(Failure::internal)?
}
