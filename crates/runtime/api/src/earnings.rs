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
    /// Earnings that are not in `days`, because they are older or their receipts are gone.
    pub earlier: Credits,
    /// The total earnings: `days` plus `earlier`.
    pub total: Credits,
    /// What peers still owe this device.
    pub credit: Credits,
    /// The part of `credit` that is backed by a vault, or offset by a debt to the same peer.
    pub covered: Credits,
    /// The part of `credit` that nothing covers, and that its debtors cannot repay: they sell
    /// nothing, or have promised more than the work was worth.
    #[serde(default)]
    pub donated: Credits,
    /// For how much work the jobs of this device go first, at those of its debtors that work.
    #[serde(default)]
    pub precedence: Option<Quantity>,
    /// How much of each service the credit buys at the debtors that are known to sell it.
    pub buys: Vec<Purchase>,
    /// Donated work. Donations by this device count in `total`, but not in `credit`.
    #[serde(default)]
    pub gifts: Gifts,
    /// The time of the native tasks that this device has run for each borrower, for free.
    #[serde(default)]
    pub lent: Vec<LentTime>,
    /// The one change that would raise the earnings most.
    pub advice: Finding,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize, JsonSchema)]
pub struct LentTime {
    pub peer: PeerId,
    pub core_hours: f64,
}

/// One service on one day.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct Earned {
    /// The start of the day, in UTC.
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
    /// A description of the work. It may contain the client's job name, which is untrusted text.
    pub what: String,
    pub since: UnixTime,
}
