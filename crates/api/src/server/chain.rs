//! Declares the requests about a chain. Their contents belong to an optional part of the daemon, so
//! specs/chain.md §9 describes them instead of a schema.

use super::{
    api::Api,
    input::{Json, Path},
};
use crate::Control;
use schemars::JsonSchema;
use serde::Deserialize;

#[derive(Deserialize, JsonSchema)]
struct ViewPath {
    /// One of `about`, `funds`, `history`, `packages`, `referral`, `auctions` and `report`.
    view: String,
}

pub(super) fn declare<C: Control>(api: &mut Api<C>) {
    api.get(
        "/v1/chain/{view}",
        "Get a view of the chain, or null if this peer has joined none",
        async |daemon, Path(ViewPath { view })| daemon.chain_view(view).await,
    );
    api.post(
        "/v1/chain",
        "Send transactions, and wait until they are final",
        async |daemon, Json(action)| daemon.chain_action(action).await,
    );
}
