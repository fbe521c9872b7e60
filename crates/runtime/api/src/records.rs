//! What a daemon has on record about other peers: payments, and proofs of fraud.

use crate::endpoint::{Endpoint, Parameter, Path, Raw};
use pocketmesh_types::{Credits, JobId, PeerId, Service, UnixTime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub const SUM_PAYMENTS: Endpoint<(), RecentPayments> =
    Endpoint::get("/v1/wallet/recent", "Sum up the recent payments");

/// Newest first.
pub const LIST_PROOFS: Endpoint<(), Vec<ProofFile>> =
    Endpoint::get("/v1/proofs", "List the fraud proofs");

pub const GET_PROOF: Endpoint<Path<ProofPath>, Raw> =
    Endpoint::get("/v1/proofs/{name}", "Download a fraud proof");

/// A summary of the recent payments, made and received.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RecentPayments {
    /// At most 500, oldest first. The first is the balance before these payments.
    pub balances: Vec<Balance>,
    /// At most 500, newest first.
    pub items: Vec<PaymentSum>,
}

/// The sums over all accounts at one time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Balance {
    pub time: UnixTime,
    pub owed_to_us: Credits,
    pub owed_by_us: Credits,
}

/// The payments to or from one peer for one job or one service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PaymentSum {
    /// The time of the latest payment.
    pub time: UnixTime,
    pub peer: PeerId,
    /// Absent for a service.
    pub job: Option<JobId>,
    /// Absent for a job.
    pub service: Option<Service>,
    /// Whether the peer paid us. Otherwise we paid it.
    pub earned: bool,
    pub tasks: u64,
    pub amount: Credits,
}

/// A file with which anybody can replay a refuted claim: specs/protocol/proofs.md.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProofFile {
    /// The name of the file, by which it is downloaded.
    pub name: String,
    pub worker: PeerId,
    /// The first digits of the job's id.
    pub job: String,
    /// When the file was written.
    pub time: UnixTime,
    /// Its size in bytes.
    pub len: u64,
}

/// The proof that a path names.
#[derive(Deserialize, JsonSchema)]
pub struct ProofPath {
    /// A name from the list of proofs.
    name: String,
}

impl Parameter for ProofPath {
    type Value = String;

    fn value(self) -> String {
        self.name
    }
}
