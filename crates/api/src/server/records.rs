//! Declares the requests of [`RecordControl`](crate::RecordControl).

use super::{answer::Raw, api::Api, input::Path};
use crate::Control;
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Deserialize, JsonSchema)]
struct ProofPath {
    /// A name from the list of proofs.
    name: String,
}

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/wallet/recent",
        "Sum up the recent payments",
        async |daemon, ()| daemon.recent_payments().await,
    );
    api.get("/v1/proofs", "List the fraud proofs", async |daemon, ()| {
        daemon.proofs().await
    });
    api.get(
        "/v1/proofs/{name}",
        "Download a fraud proof",
        async |daemon, Path(ProofPath { name })| daemon.proof(name).await.map(Raw),
    );
}
