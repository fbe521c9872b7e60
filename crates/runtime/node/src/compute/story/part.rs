//! One peer's part in a job, as the journal stores it.

use pocketmesh_api::Finding;
use pocketmesh_types::{Credits, PeerId, Price, TaskCharge, Via};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The checkers that are named for each worker. All pairs would grow with the square of the workers.
pub(super) const CHECKERS_MAX: usize = 16;

/// What a peer has asked, done and earned.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// `None` if it was hired by a release that stored no bids.
    pub bid: Option<Bid>,
    /// `None` if it was not hired.
    pub work: Option<Work>,
    pub checked: Checked,
    /// Whether it has had a lease with a price. Members and lenders have none.
    pub is_paid: bool,
    /// The sum of its receipts.
    pub paid: Credits,
    /// The part of that sum which pays for loading the program.
    pub fees: Credits,
}

impl Part {
    pub(super) fn on_paid(&mut self, charge: &TaskCharge) {
        let total = charge.total().unwrap_or_default();
        self.paid = Credits(self.paid.0.saturating_add(total.0));
        self.fees = Credits(self.fees.0.saturating_add(charge.fee.0));
    }
}

/// A peer's answer to a job, and what became of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bid {
    pub found: Option<Found>,
    /// `None` if it has named no price.
    pub asked: Option<Price>,
    /// How it was hired, or why it was not.
    #[serde(with = "StoredFinding")]
    pub outcome: Finding,
}

/// The API may add fields to a [`Finding`], but stored ones have to be read as they are.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Finding")]
struct StoredFinding {
    code: String,
    text: String,
    remedy: String,
}

/// How this device first learned of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found(#[serde(with = "StoredVia")] pub Via);

/// [`Via`] has its tag inside. serde buffers such a value, and then cannot read an id from bytes.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Via")]
enum StoredVia {
    Bootstrap,
    Kademlia { from: Option<PeerId> },
    Mdns,
    Inbound,
    Saved,
    Manual,
}

/// What a worker has done under all of its leases. The counts are of seats, as in a `WorkerView`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Work {
    /// The price of its last lease.
    pub price: Price,
    pub done: u64,
    pub accepted: u64,
    pub late: u64,
    pub voided: u64,
    pub is_excluded: bool,
}

impl Work {
    /// Counts results that were final as soon as they were recorded.
    pub(super) fn add_accepted(&mut self, results: u64) {
        self.done += results;
        self.accepted += results;
    }
}

/// What other runs have shown about a worker's results.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checked {
    /// The runs that agreed with it.
    pub agreed: u64,
    /// Those of them that this device has done.
    pub here: u64,
    /// Those of each of its first checkers.
    pub by_workers: BTreeMap<PeerId, u64>,
    /// Its claims that a run of this device has refuted. Only such a run says who was wrong.
    pub refuted: u64,
}

impl Checked {
    pub(super) fn agree(&mut self, by: Option<PeerId>, runs: u64) {
        self.agreed += runs;
        let Some(checker) = by else {
            self.here += runs;
            return;
        };
        if self.by_workers.len() < CHECKERS_MAX || self.by_workers.contains_key(&checker) {
            *self.by_workers.entry(checker).or_default() += runs;
        }
    }
}
