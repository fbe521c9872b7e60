//! Remembers which holders are away, so that only one question waits for each.
//! specs/protocol/sharing.md §4.

use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::Instant;

/// A holder that is passed over is called in the background at most this often.
const RETRY_AFTER: Duration = Duration::from_secs(10);
/// For this long after a failed try, another one is not worth repeating.
const FRESH_FOR: Duration = Duration::from_secs(120);

/// The holders that could not be reached, and when that was tried last.
#[derive(Default)]
pub struct Absent(BTreeMap<PeerId, Instant>);

impl Absent {
    pub fn on_lost(&mut self, peer: PeerId, now: Instant) {
        self.0.insert(peer, now);
    }

    pub fn on_reached(&mut self, peer: PeerId) {
        self.0.remove(&peer);
    }

    pub fn has(&self, peer: PeerId) -> bool {
        self.0.contains_key(&peer)
    }

    pub fn was_just_tried(&self, peer: PeerId, now: Instant) -> bool {
        let tried = self.0.get(&peer);
        tried.is_some_and(|tried| now - *tried < FRESH_FOR)
    }

    /// Whether to look now if an absent holder is back.
    pub fn take_retry(&mut self, peer: PeerId, now: Instant) -> bool {
        let due = self
            .0
            .get_mut(&peer)
            .filter(|tried| now - **tried >= RETRY_AFTER);
        due.map(|tried| *tried = now).is_some()
    }
}
