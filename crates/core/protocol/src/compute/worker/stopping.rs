//! What a worker waits for before it stops in an orderly way. specs/protocol/leases.md §3.
//!
//! A task that is nearly done would otherwise begin again elsewhere. No other task delays a stop.

use super::leases::Leases;
use crate::mesh::Mesh;
use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;
use pocketmesh_types::{Instant, LeaseId, Outcome, PeerId, limits};

/// A shorter run costs less to repeat than to wait for. *Guess*.
const WORTH_FINISHING: Duration = Duration::from_secs(1);
/// The most that may be left of a task. The rest of [`WAIT_MAX`] is for its delivery.
const LEFT_MAX: Duration = Duration::from_secs(5);
/// Docker and `testnet` kill a daemon ten seconds after they have asked it to stop.
const WAIT_MAX: Duration = Duration::from_secs(8);

/// Whether a task that `ran` for so long will end soon, if the one before it `took` so long. A task
/// that is far beyond that time may take any time.
pub fn is_nearly_done(ran: Duration, took: Duration) -> bool {
    ran >= WORTH_FINISHING && ran.abs_diff(took) <= LEFT_MAX.min(took / 2)
}

/// A stop that waits for some leases to deliver their last results.
#[derive(Debug)]
pub struct Stopping {
    deadline: Instant,
    /// These leases, with their requesters.
    awaited: BTreeMap<LeaseId, PeerId>,
    /// Those with outputs that no claim carries. Nothing says when the requester has fetched them.
    with_blobs: BTreeSet<LeaseId>,
}

impl Stopping {
    pub fn new(now: Instant, awaited: BTreeMap<LeaseId, PeerId>) -> Self {
        Self {
            deadline: now + WAIT_MAX,
            awaited,
            with_blobs: BTreeSet::new(),
        }
    }

    /// A task of this lease has ended.
    pub fn on_outcome(&mut self, lease: LeaseId, outcome: &Outcome) {
        let longest = outcome.stdout.len.max(outcome.stderr.len);
        if longest > limits::INLINE_BYTES_MAX as u64 || !outcome.files.is_empty() {
            self.with_blobs.insert(lease);
        }
    }

    /// When the wait ends at the latest. `None` if no connected requester needs us any more.
    pub fn deadline(&self, leases: &Leases, mesh: &Mesh) -> Option<Instant> {
        let is_needed = self.awaited.iter().any(|(id, requester)| {
            let has_more = leases.get(id).is_some() || self.with_blobs.contains(id);
            has_more && mesh.is_compatible(requester)
        });
        is_needed.then_some(self.deadline)
    }
}
