//! The slow way out of a home: a rate, and the queue of its router.

use crate::{engine::MS, world::World};
use serde::Deserialize;

/// A peer's line to the internet. The way down is taken to be fast.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Uplink {
    pub kbit_per_s: u64,
    /// How long a packet waits if the queue is full.
    pub queue_ms: u64,
    /// Whether another upload of the household keeps the queue full.
    #[serde(default)]
    pub is_busy: bool,
}

impl World {
    /// How long a message takes to leave a peer, in microseconds. It waits behind the part of the
    /// uploads that fits into the queue.
    pub(crate) fn send_up(&mut self, at: u32, bytes: u64) -> u64 {
        let Some(uplink) = self.group(at).uplink else {
            return 0;
        };
        let backlog = self.upload(at, 0);
        let own = self.upload(at, bytes) - backlog;
        let queue = uplink.queue_ms * MS;
        own + if uplink.is_busy {
            queue
        } else {
            backlog.min(queue)
        }
    }

    /// How long a blob takes to leave a peer, in microseconds, after all that it has sent before.
    pub(crate) fn upload(&mut self, at: u32, bytes: u64) -> u64 {
        let Some(uplink) = self.group(at).uplink else {
            return 0;
        };
        let now = self.core.now;
        let idle_at = &mut self.nodes[at as usize].uplink_idle_at;
        *idle_at = now.max(*idle_at) + 8 * bytes * MS / uplink.kbit_per_s.max(1);
        *idle_at - now
    }
}
