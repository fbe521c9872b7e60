//! What a scenario knows about one peer, beside the engine's [`Host`](crate::engine::host::Host).

use crate::backups::Backup;
use pocketmesh_protocol::services::storage::KeepTerms;
use pocketmesh_types::BlobId;
use std::collections::BTreeSet;

/// One simulated device.
#[derive(Debug, Clone, Default)]
pub struct Node {
    /// How many times it has taken a new identity.
    pub generation: u32,
    /// When its disk has written everything that was handed to it.
    pub disk_idle_at: u64,
    /// When its uplink has sent everything that was handed to it.
    pub uplink_idle_at: u64,
    /// The sum of all that.
    pub uplink_bytes: u64,
    /// The programs that it has fetched.
    pub programs: BTreeSet<BlobId>,
    /// How far its wall clock is ahead of the true time, in milliseconds.
    pub skew_ms: i64,
    /// How many results it has delivered; sleepers count them.
    pub delivered: u64,
    /// Whether churn keeps it away.
    pub away: bool,
    /// When it has left and returned, in turns.
    pub absences: Vec<u64>,
    /// Copies of its disk, the oldest first.
    pub backups: Vec<Backup>,
    /// What it offers as a keeper, from its next start on.
    pub keep_terms: Option<KeepTerms>,
    /// If it inflates its bills: by this factor.
    pub bill_factor: Option<u64>,
}
