//! Credit with other peers: who owes what to whom. Only a vault on a chain can redeem it.

use crate::JobEvent;
use crate::endpoint::Endpoint;
use pocketmesh_types::{Credits, PeerId, PerGib, Price, Relayed, Service, Unit};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const GET_WALLET: Endpoint<(), Wallet> =
    Endpoint::get("/v1/wallet", "Get the balances with all peers");

/// The balances with all peers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Wallet {
    pub peer: PeerId,
    /// An account for every peer with which there was any business, largest debts first, in either
    /// direction.
    pub accounts: Vec<Account>,
    /// The sum of what other peers owe us.
    pub owed_to_us: Credits,
    /// The sum of what we owe to other peers.
    pub owed_by_us: Credits,
    /// What was paid for each service since the daemon started. It is part of the accounts. Empty
    /// if no daemon runs.
    #[serde(default)]
    pub services: Vec<ServiceTurnover>,
    /// Relayed bytes since the daemon started. What was paid for them is part of the accounts.
    /// Left out if there are none.
    #[serde(default, skip_serializing_if = "is_none")]
    pub relayed: Relayed,
    /// Why this peer makes and accepts no payments, if it has stopped doing so.
    pub stopped: Option<String>,
    /// The latest remarks about payments, oldest first.
    pub remarks: Vec<JobEvent>,
}

/// What was paid for one service, in both directions. Amounts are in atto-credits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ServiceTurnover {
    pub service: Service,
    /// What `sold` and `bought` count.
    pub unit: Unit,
    /// The units that others have paid us for.
    pub sold: u64,
    pub earned: Credits,
    /// The units that we have paid for.
    pub bought: u64,
    pub spent: Credits,
}

/// The balance with one peer. Amounts are in atto-credits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Account {
    pub peer: PeerId,
    /// The amount that the peer owes this device. Mutual debts are offset, so this or `owed_by_us`
    /// is zero.
    pub owes_us: Credits,
    /// The amount that this device owes the peer.
    pub owed_by_us: Credits,
    /// The total value of the work that the peer has done for this device.
    pub done_for_us: Credits,
    /// The total value of the work that this device has done for the peer.
    pub done_by_us: Credits,
    /// The part of its debts that was settled outside the mesh.
    pub settled: Credits,
    /// The amount that the peer will owe for work in progress.
    pub reserved_by_us: Credits,
    /// The amount that this device will owe for work in progress.
    pub reserved_for_it: Credits,
}

/// The cost of a job for its owner. Amounts are in atto-credits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Spending {
    /// The highest price of a worker, in nano-credits per gigafuel.
    pub max_price: Price,
    /// The pay for each GiB that a task moves, in nano-credits.
    pub per_gib: PerGib,
    /// The most that the whole job may cost, if its owner set a budget.
    pub budget: Option<Credits>,
    /// The cost of everything accepted so far, including the fees for fetching and compiling the
    /// program. While the job runs, a fee counts once it is paid.
    pub owed: Credits,
    /// The part of `owed` that is covered by receipts and vouchers.
    pub paid: Credits,
    /// The cost of the reduction's levels so far. Each level is a job of its own, and no other
    /// amount here includes it.
    #[serde(default)]
    pub levels: Credits,
    /// The most that results which arrive in the seconds after the job's end can add to `owed` and
    /// `levels`. Zero if the cost is final. Absent until the job and its reduction have ended.
    #[serde(default)]
    pub may_follow: Option<Credits>,
    /// The average cost of a final result. Absent until there is one.
    pub per_result: Option<Credits>,
    /// The expected total cost, without audits. It follows from the [`Estimate`](crate::Estimate)
    /// and from the accepted results. Before there is one, it counts the fuel and the inputs of the
    /// tasks, but not their outputs. Absent if nobody is paid, and when the job has ended.
    pub expected: Option<Credits>,
}

fn is_none(relayed: &Relayed) -> bool {
    *relayed == Relayed::default()
}
