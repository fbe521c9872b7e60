//! The requests about a chain. Their contents belong to an optional part of the daemon, so
//! specs/protocol/chain.md §9 describes them instead of a schema.

use pocketmesh_api::endpoint::{Endpoint, Json, Parameter, Path};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub const GET_CHAIN_VIEW: Endpoint<Path<ViewPath>, Option<Value>> = Endpoint::get(
    "/v1/chain/{view}",
    "Get a view of the chain, or null if this peer has joined none",
);

pub const ACT_ON_CHAIN: Endpoint<Json<Value>, Value> = Endpoint::post(
    "/v1/chain",
    "Send transactions, and wait until they are final",
);

/// The chain's part of the daemon's status.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub struct InStatus {
    /// Settlement in tokens, if this peer has joined a chain and this binary supports chains.
    #[serde(default)]
    pub chain: Option<ChainStatus>,
}

/// How a daemon settles on its chain.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChainStatus {
    /// Null if the daemon cannot use its folder `chain`, like `vault`.
    pub chain_id: Option<u64>,
    pub vault: Option<String>,
    /// The last final block that the daemon has read. Null before the first, like `deposited`.
    pub block: Option<u64>,
    /// The owner's tokens in the vault that are not reserved, as an exact decimal.
    pub deposited: Option<String>,
    /// The vouchers that wait to be cashed, for this peer or as a tower.
    pub vouchers: u64,
    /// What holds up settlement, if anything does. The daemon keeps trying.
    pub problem: Option<String>,
}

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
