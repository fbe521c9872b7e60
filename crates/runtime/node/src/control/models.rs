//! Requests that list, add, stop and remove named models.

use super::{ControlServer, server::ask};
use crate::{blobs::trees, compute::models::Models, driver::Driver};
use pocketmesh_api::{Answer, Api, Failure};
use pocketmesh_io::{spawn, spawn_blocking};
use pocketmesh_models_api::{
    ADD_MODEL, AddModel, LIST_MODELS, Model, PREFER_MODEL, PreferModel, REMOVE_MODEL, RemoveModel,
    STOP_MODEL, StopModel,
};
use pocketmesh_types::{BlobId, JobId};
use std::sync::Arc;

pub(super) fn register(api: &mut Api, server: &Arc<ControlServer>) {
    api.on(LIST_MODELS, server, list);
    api.on(ADD_MODEL, server, add);
    api.on(PREFER_MODEL, server, prefer);
    api.on(REMOVE_MODEL, server, remove);
    api.on(STOP_MODEL, server, stop);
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
    let blob = with_models(server, move |models| models.remove(&name)).await?;
    unload(server, blob).await
}

async fn stop(server: &ControlServer, StopModel { name }: StopModel) -> Answer<()> {
    let Some(name) = name else {
        server.executor.unload(None);
        return Ok(());
    };
    let models = with_models(server, Models::list).await?;
    unload(server, Model::find(&models, &name, None)?.blob).await
}

/// Frees a model's memory now, and again after the running jobs, whose next tasks load it anew.
async fn unload(server: &ControlServer, model: BlobId) -> Answer<()> {
    server.executor.unload(Some(model));
    for job in jobs_with(server, model).await? {
        let executor = Arc::clone(&server.executor);
        let requests = server.requests.clone();
        let mut ends = server.ends.clone();
        let runs = move |driver: &Driver| {
            driver
                .peer()
                .jobs()
                .get(&job)
                .is_some_and(|it| !it.is_over())
        };
        spawn(async move {
            while ask(&requests, runs).await == Some(true) && ends.changed().await.is_ok() {}
            executor.unload(Some(model));
        });
    }
    Ok(())
}

/// The running jobs that have this file.
async fn jobs_with(server: &ControlServer, file: BlobId) -> Answer<Vec<JobId>> {
    let running = |driver: &Driver| {
        let jobs = driver.peer().jobs().iter().filter(|job| job.is_running());
        Vec::from_iter(jobs.map(|job| (job.id(), job.spec().files)))
    };
    let jobs = server.with_driver(running).await?;
    let store = server.store.clone();
    let read = spawn_blocking(move || {
        let having = jobs.into_iter().filter(|&(_, list)| {
            let tree = trees::read(&store, list).unwrap_or_default();
            tree.files().iter().any(|it| it.content.id == file)
        });
        having.map(|(job, _)| job).collect()
    });
    read.await.map_err(Failure::internal)
}

async fn with_models<T: Send + 'static>(
    server: &ControlServer,
    work: impl FnOnce(&Models) -> Answer<T> + Send + 'static,
) -> Answer<T> {
    let models = Arc::clone(&server.models);
    let done = spawn_blocking(move || work(&models)).await;
    done.map_err(Failure::internal)?
}
