//! What this peer has observed of another.
//!
//! Reputation orders bids and shortens waits. It never lowers the number of audits.

use crate::endpoint::Endpoint;
use pocketmesh_types::PeerId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Peers that had a claim refuted come first.
pub const LIST_REPUTATIONS: Endpoint<(), Vec<Reputation>> =
    Endpoint::get("/v1/reputation", "List how other peers have behaved");

/// What this peer has observed of another.
///
/// The counts of accepted executions, refutations and windows survive a restart. The
/// others start at zero with the daemon.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Reputation {
    pub peer: PeerId,
    /// Executions that it claimed, or committed to.
    pub claimed: u64,
    /// The number of the peer's executions that were accepted.
    pub accepted: u64,
    /// Its claims that our own execution refuted.
    pub refuted: u32,
    /// The same as `refuted`.
    pub convicted: u32,
    /// Leases that it served to their end.
    pub served: u32,
    /// Leases during which it stopped answering, disconnected, or withheld a result it had
    /// committed to.
    pub failed: u32,
    /// Accepted executions that arrived late.
    pub late: u64,
    /// Bytes of blobs that we sent to it.
    pub sent_bytes: u64,
    /// Its audit windows that became final.
    pub windows_final: u32,
    /// Its audit windows that were voided.
    pub windows_voided: u32,
    /// How often it voided a claim of ours that a second execution confirmed. We no longer work for
    /// such a requester.
    pub contested: u32,
    /// The average time of an execution in seconds, from assignment to claim or commitment.
    pub seconds: Option<f64>,
    /// The estimated probability that it delivers, by which bids are ordered.
    pub delivers: f64,
    /// Whether we no longer lease jobs to it.
    pub turned_away: bool,
    /// The files that prove its refuted claims.
    pub proofs: Vec<String>,
}
