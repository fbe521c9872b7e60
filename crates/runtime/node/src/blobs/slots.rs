//! Limits the blob streams that are served at once.

use parking_lot::Mutex;
use pocketmesh_types::PeerId;
use std::{collections::BTreeMap, sync::Arc};

/// Streams served at once, in total and to one peer. Strangers are refused at a lower total, so
/// that there is room for peers that we promised a blob. Each stream may hold two parts in memory.
const SERVES_MAX: usize = 128;
const SERVES_PER_PEER_MAX: usize = 16;
const SERVES_BEFORE_STRANGERS_MAX: usize = 64;

/// The number of streams that are being served to each peer.
#[derive(Clone, Default)]
pub struct Slots(Arc<Mutex<BTreeMap<PeerId, usize>>>);

/// One stream that is being served. Dropping it frees the slot.
pub struct Slot {
    peer: PeerId,
    slots: Slots,
}

impl Slots {
    /// Whether no stream is being served.
    pub fn are_all_free(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Takes a slot for another stream to `peer`, if there is one.
    pub fn take(&self, peer: PeerId, is_stranger: bool) -> Option<Slot> {
        let mut serving = self.0.lock();
        let all = serving.values().sum::<usize>();
        let own = serving.get(&peer).copied().unwrap_or(0);
        let most = if is_stranger {
            SERVES_BEFORE_STRANGERS_MAX
        } else {
            SERVES_MAX
        };
        if all >= most || own >= SERVES_PER_PEER_MAX {
            return None;
        }
        serving.insert(peer, own + 1);
        Some(Slot {
            peer,
            slots: self.clone(),
        })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut serving = self.slots.0.lock();
        if let Some(count) = serving.get_mut(&self.peer) {
            *count -= 1;
            if *count == 0 {
                serving.remove(&self.peer);
            }
        }
    }
}
