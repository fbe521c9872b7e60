//! Declares the requests of [`ModelControl`](crate::ModelControl).

use super::{api::Api, input::Json};
use crate::{Control, RemoveModel};

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/named-models",
        "List the models with their descriptions",
        async |daemon, ()| daemon.models().await,
    );
    api.post(
        "/v1/named-models/add",
        "Keep a blob as a model",
        async |daemon, Json(request)| daemon.add_model(request).await,
    );
    api.post(
        "/v1/named-models/rm",
        "Remove a model",
        async |daemon, Json(RemoveModel { name })| daemon.remove_model(name).await,
    );
}
