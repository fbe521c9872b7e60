//! The requests about a chain. Their contents belong to an optional part of the daemon, so
//! specs/chain.md §9 describes them instead of a schema.

use crate::endpoint::{Endpoint, Json, Parameter, Path};
use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;

pub const GET_CHAIN_VIEW: Endpoint<Path<ViewPath>, Option<Value>> = Endpoint::get(
    "/v1/chain/{view}",
    "Get a view of the chain, or null if this peer has joined none",
);

pub const ACT_ON_CHAIN: Endpoint<Json<Value>, Value> = Endpoint::post(
    "/v1/chain",
    "Send transactions, and wait until they are final",
);

/// The view that a path names.
#[derive(Deserialize, JsonSchema)]
pub struct ViewPath {
    /// One of `about`, `funds`, `history`, `packages`, `referral`, `auctions` and `report`.
    view: String,
}

impl Parameter for ViewPath {
    type Value = String;

    fn value(self) -> String {
        self.view
    }
}
