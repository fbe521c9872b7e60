//! How far a transfer is, and what it waits for. All services report it alike.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The progress of bytes between this device and other peers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Transfer {
    pub bytes_done: u64,
    /// 0 if it is not known.
    pub bytes_total: u64,
    /// The transfer rate, weighted towards the last ten seconds.
    pub bytes_per_s: u64,
    /// The estimated remaining time in milliseconds. Null while the transfer is stalled.
    pub left_ms: Option<u64>,
    pub wait: Option<Wait>,
}

/// Why a transfer is not faster.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "TransferWait")]
pub enum Wait {
    /// This device reaches no peer at all.
    Offline,
    /// The relay between the two peers has used up its allowance.
    RelayLimit,
    /// The owner's limit on bandwidth.
    OwnLimit,
    /// This device's internet connection is saturated.
    OwnLine,
    /// The other peer does not answer.
    SilentPeer,
}
