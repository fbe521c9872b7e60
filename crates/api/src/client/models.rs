//! The client's requests for named models.

use super::{Client, QUICK, Reply, SUBMIT};
use crate::{AddModel, Model, ModelKind, RemoveModel};

impl Client {
    /// Lists the models by name.
    pub async fn models(&self) -> Reply<Vec<Model>> {
        self.get("/v1/named-models").await
    }

    /// Finds one model, as [`Model::find`] does.
    pub async fn model(&self, name: &str, kind: Option<ModelKind>) -> Reply<Model> {
        Ok(Model::find(&self.models().await?, name, kind)?.clone())
    }

    /// Keeps an uploaded blob as a model.
    pub async fn add_model(&self, request: &AddModel) -> Reply<Model> {
        self.post_json("/v1/named-models/add", request, SUBMIT)
            .await
    }

    /// Removes the model with exactly this name.
    pub async fn remove_model(&self, name: String) -> Reply<()> {
        self.post_json("/v1/named-models/rm", &RemoveModel { name }, QUICK)
            .await
    }
}
