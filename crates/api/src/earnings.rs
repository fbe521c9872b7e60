//! What this device has given, and what that has earned. specs/guides/credit.md.

use crate::{
    Finding,
    endpoint::{Endpoint, SUBMIT},
    support::Gifts,
};
use pocketmesh_types::{Credits, PeerId, Service, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_EARNINGS: Endpoint<(), Earnings> =
    Endpoint::get("/v1/earnings", "Show what this device has given and earned").within(SUBMIT);

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Earnings {
    /// The last 30 days, the newest first.
    pub days: Vec<Earned>,
    /// What has no row: it is older, or the journal no longer has its receipts.
    pub earlier: Credits,
    /// All that the ledger has received: the rows, and `earlier`.
    pub total: Credits,
    /// What peers still owe this device.
    pub credit: Credits,
    /// The part of it that needs no trust: a vault holds it, or we owe the same peer.
    pub covered: Credits,
    /// What the credit buys, all spent on one service, if the peers that owe it sell that.
    pub buys: Vec<Purchase>,
    /// What this device has given is part of `total`, but not of `credit`.
    #[serde(default)]
    pub gifts: Gifts,
    /// The one change that would raise the earnings most.
    pub advice: Finding,
}

/// One service on one day.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Earned {
    /// Its beginning, in UTC.
    pub day: UnixTime,
    /// Absent for computing.
    pub service: Option<Service>,
    pub gave: Quantity,
    pub earned: Credits,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Purchase {
    pub service: Option<Service>,
    pub quantity: Quantity,
    /// Whether the price is that of the last receipt. Otherwise it is what this device asks.
    pub is_from_receipt: bool,
}

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Quantity {
    pub amount: f64,
    /// `core-hours`, `gigafuel`, `GiB-days kept`, `GiB carried` or `site-hours`.
    pub unit: String,
}

/// Work for another peer that is under way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Engagement {
    pub client: PeerId,
    /// For people. It may hold the name that the client gave its job, which is not trusted.
    pub what: String,
    pub since: UnixTime,
}
