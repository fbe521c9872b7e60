//! Requests that list, add, stop and remove named models.

use super::named::NamedModels;
use pocketmesh_api::{Answer, Api};
use pocketmesh_host::{answers::on_disk, runner::Runner};
use pocketmesh_models_api::{
    ADD_MODEL, AddModel, LIST_MODELS, Model, PREFER_MODEL, PreferModel, REMOVE_MODEL, RemoveModel,
    STOP_MODEL, StopModel,
};
use std::sync::Arc;

struct Server {
    models: Arc<NamedModels>,
    runner: Arc<dyn Runner>,
}

pub(super) fn register(api: &mut Api, models: Arc<NamedModels>, runner: Arc<dyn Runner>) {
    let server = &Arc::new(Server { models, runner });
    api.on(LIST_MODELS, server, list);
    api.on(ADD_MODEL, server, add);
    api.on(PREFER_MODEL, server, prefer);
    api.on(REMOVE_MODEL, server, remove);
    api.on(STOP_MODEL, server, stop);
}

async fn list(server: &Server, (): ()) -> Answer<Vec<Model>> {
    with_models(server, NamedModels::list_checked).await
}

async fn add(server: &Server, request: AddModel) -> Answer<Model> {
    with_models(server, |models| models.add(request)).await
}

async fn prefer(server: &Server, PreferModel { name }: PreferModel) -> Answer<Model> {
    with_models(server, move |models| models.prefer(&name)).await
}

async fn remove(server: &Server, RemoveModel { name }: RemoveModel) -> Answer<()> {
    let blob = with_models(server, move |models| models.remove(&name)).await?;
    server.runner.unload(Some(blob)).await
}

async fn stop(server: &Server, StopModel { name }: StopModel) -> Answer<()> {
    let Some(name) = name else {
        return server.runner.unload(None).await;
    };
    let models = with_models(server, NamedModels::list).await?;
    let blob = Model::find(&models, &name, None)?.blob;
    server.runner.unload(Some(blob)).await
}

async fn with_models<T: Send + 'static>(
    server: &Server,
    work: impl FnOnce(&NamedModels) -> Answer<T> + Send + 'static,
) -> Answer<T> {
    let models = Arc::clone(&server.models);
    on_disk(move || work(&models)).await?
}
