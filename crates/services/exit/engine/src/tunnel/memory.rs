//! Bounds the queues of each tunnel, and those of many tunnels together.

use super::spares::Spares;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// Every queue may hold this much, so that stalled tunnels never stop another.
pub const WINDOW_BYTES_MIN: usize = 256 << 10;
/// Enough for 250 Mbit/s at a round trip of 250 ms.
pub const WINDOW_BYTES_MAX: usize = 8 << 20;
/// Once all queues together hold this much, none grows beyond the smallest window.
const SHARED_BYTES_MAX: usize = 64 << 20;
/// What a segment costs besides its data. It keeps a flood of tiny ones within the bounds.
const OVERHEAD_BYTES: usize = 64;

/// What a segment with `len` bytes of data counts against a window.
pub const fn weight(len: usize) -> usize {
    len + OVERHEAD_BYTES
}

/// The bytes that the tunnels of an exit, or of a proxy, have queued. Clones share the count.
#[derive(Clone, Default)]
pub struct Memory {
    queued: Arc<AtomicUsize>,
    spares: Spares,
}

/// The part of a [`Memory`] that one queue holds.
///
/// Nobody wakes a queue when others free memory: a queue without room is not empty, so its own
/// progress wakes it.
pub struct Share {
    memory: Memory,
    bytes: usize,
}

impl Share {
    pub fn new(memory: &Memory) -> Self {
        Self {
            memory: memory.clone(),
            bytes: 0,
        }
    }

    pub fn spares(&self) -> &Spares {
        &self.memory.spares
    }

    pub fn add(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.memory.queued.fetch_add(bytes, Relaxed);
    }

    pub fn release(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.memory.queued.fetch_sub(bytes, Relaxed);
    }

    /// A sender takes at most a quarter of the free memory, so paused downloads leave some.
    pub fn may_send(&self, window: usize) -> bool {
        self.bytes < WINDOW_BYTES_MIN.max(window.min(self.free() / 4))
    }

    /// A receiver has more room than a sender may fill. So it goes on reading its stream while its
    /// socket is blocked, and gets the acknowledgements for the other direction.
    pub fn may_receive(&self) -> bool {
        let window = match self.free() {
            0 => WINDOW_BYTES_MIN,
            _ => WINDOW_BYTES_MAX,
        };
        self.bytes < window + super::frame::DATA_BYTES_MAX
    }

    fn free(&self) -> usize {
        SHARED_BYTES_MAX.saturating_sub(self.memory.queued.load(Relaxed))
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalled_queues_are_bounded_together_and_leave_room_for_another() {
        let memory = Memory::default();
        let mut shares = Vec::from_iter((0..200).map(|_| Share::new(&memory)));
        for share in &mut shares {
            while share.may_send(WINDOW_BYTES_MAX) {
                share.add(4096);
            }
            assert!((WINDOW_BYTES_MIN..=WINDOW_BYTES_MAX).contains(&share.bytes));
        }
        assert!(memory.queued.load(Relaxed) <= SHARED_BYTES_MAX + 200 * WINDOW_BYTES_MIN);
        assert!(!shares[0].may_receive());
        assert!(shares[199].may_receive());
        drop(shares);
        assert_eq!(memory.queued.load(Relaxed), 0);
    }
}
