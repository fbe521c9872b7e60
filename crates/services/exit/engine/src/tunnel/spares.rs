//! Reuses the buffers of full frames. The allocator would return them to the system after each
//! burst, and the next one would pay for fresh pages and for zeroing them.

use parking_lot::Mutex;
use std::sync::Arc;

pub const HEADER_BYTES: usize = 4;
/// The longest frame that we send, with its header.
pub const FRAME_BYTES_MAX: usize = 64 << 10;
/// 4 MiB, the window of a QUIC stream.
const SPARES_MAX: usize = 64;

/// The unused buffers of an exit, or of a proxy. Clones share them.
#[derive(Clone, Default)]
pub struct Spares(Arc<Mutex<Vec<Vec<u8>>>>);

impl Spares {
    /// A buffer with room for `bytes`. It may still hold an earlier frame.
    pub fn take(&self, bytes: usize) -> Vec<u8> {
        // A short segment in a long buffer would take more memory than it weighs.
        if !(FRAME_BYTES_MAX - HEADER_BYTES..=FRAME_BYTES_MAX).contains(&bytes) {
            return Vec::with_capacity(bytes);
        }
        let spare = self.0.lock().pop();
        spare.unwrap_or_else(|| Vec::with_capacity(FRAME_BYTES_MAX))
    }

    pub fn put(&self, buffer: Vec<u8>) {
        let mut spares = self.0.lock();
        if buffer.capacity() == FRAME_BYTES_MAX && spares.len() < SPARES_MAX {
            spares.push(buffer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_full_frames_reuse_buffers_and_few_are_kept() {
        let spares = Spares::default();
        for len in [1, FRAME_BYTES_MAX].repeat(2 * SPARES_MAX) {
            spares.put(vec![0; len]);
        }
        assert!(spares.take(1).is_empty());
        for _ in 0..SPARES_MAX {
            assert_eq!(spares.take(FRAME_BYTES_MAX).len(), FRAME_BYTES_MAX);
        }
        assert!(spares.take(FRAME_BYTES_MAX).is_empty());
    }
}
