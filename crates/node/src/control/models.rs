//! Requests that list, add and remove named models.

use super::ControlServer;
use crate::compute::models::Models;
use pocketmesh_api::{AddModel, Answer, Failure, Model, ModelControl};
use std::sync::Arc;

impl ModelControl for ControlServer {
    async fn models(&self) -> Answer<Vec<Model>> {
        self.with_models(Models::list).await
    }

    async fn add_model(&self, request: AddModel) -> Answer<Model> {
        self.with_models(|models| models.add(request)).await
    }

    async fn remove_model(&self, name: String) -> Answer<()> {
        self.with_models(move |models| models.remove(&name)).await
    }
}

impl ControlServer {
    async fn with_models<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Models) -> Answer<T> + Send + 'static,
    ) -> Answer<T> {
        let models = Arc::clone(&self.models);
        let done = tokio::task::spawn_blocking(move || work(&models)).await;
        done.map_err(Failure::internal)?
    }
}
