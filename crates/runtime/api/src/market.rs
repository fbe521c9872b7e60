//! The recent auctions, as their requester or as a bidder saw them.

use crate::Finding;
use pocketmesh_types::{BlobId, JobId, OfferId, PeerId, Price, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The last auctions since the daemon started, the newest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Market {
    pub held: Vec<HeldAuction>,
    pub heard: Vec<HeardAuction>,
}

/// An auction for a job of this peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeldAuction {
    pub offer: OfferId,
    pub job: JobId,
    /// When it was offered.
    pub time: UnixTime,
    /// The number of tasks that were not final.
    pub tasks: u32,
    pub max_price: Price,
    /// The number of leases to win.
    pub seats: u16,
    /// Whether bids are still taken.
    pub open: bool,
    /// Each peer that answered, with a bid or a refusal, in order of arrival.
    pub bids: Vec<BidRow>,
}

/// What one peer answered to an offer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BidRow {
    pub peer: PeerId,
    /// The price that it asked. `None` if it refused to bid.
    pub price: Option<Price>,
    /// The price of the lease that it won.
    pub lease_price: Option<Price>,
    /// Why it won, lost or refused. The code of a winner is `won`.
    pub outcome: Finding,
}

/// An auction of another peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HeardAuction {
    pub offer: OfferId,
    pub requester: PeerId,
    pub job: JobId,
    pub program: BlobId,
    /// When this peer heard the offer.
    pub time: UnixTime,
    /// The number of open tasks, as the requester states it.
    pub tasks: u32,
    pub max_price: Price,
    /// The price that this peer asked. `None` if it did not bid.
    pub price: Option<Price>,
    /// The price of the lease that it won.
    pub lease_price: Option<Price>,
    /// Why it won, lost or did not bid.
    pub outcome: Finding,
}
