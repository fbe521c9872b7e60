//! Reusable buffers for parts in transit.
//!
//! Allocating memory for each part would make the kernel map and clear the memory every time. We
//! keep a few idle buffers instead. The users of the pool bound how many buffers are in use.

use std::{
    ops::{Deref, DerefMut},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Idle buffers that are kept: as many as one exchange uses at full speed. Each holds little more
/// than a part.
const KEPT_MAX: usize = 8;

/// A pool of idle buffers. Clones share the pool.
#[derive(Debug, Clone, Default)]
pub struct Buffers(Arc<Mutex<Vec<Vec<u8>>>>);

/// A buffer in use. Returns to its pool when dropped.
#[derive(Debug)]
pub struct Buffer {
    /// At least `size` bytes.
    bytes: Vec<u8>,
    size: usize,
    home: Buffers,
}

impl Buffers {
    /// A buffer of `size` bytes. Its contents are left over from earlier uses, so the caller must
    /// overwrite all of it.
    pub fn take(&self, size: usize) -> Buffer {
        let mut bytes = self.idle().pop().unwrap_or_default();
        if bytes.len() < size {
            bytes.resize(size, 0);
        }
        Buffer {
            bytes,
            size,
            home: self.clone(),
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Such a buffer returns to no shared pool.
impl From<Vec<u8>> for Buffer {
    fn from(bytes: Vec<u8>) -> Self {
        Self {
            size: bytes.len(),
            bytes,
            home: Buffers::default(),
        }
    }
}

impl Deref for Buffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[..self.size]
    }
}

impl DerefMut for Buffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.bytes[..self.size]
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        let mut idle = self.home.idle();
        if idle.len() < KEPT_MAX {
            idle.push(std::mem::take(&mut self.bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_has_the_requested_size_after_any_earlier_use() {
        let buffers = Buffers::default();
        for size in [10, 100, 0, 50, 100, 101] {
            let mut buffer = buffers.take(size);
            assert_eq!(buffer.len(), size);
            buffer.fill(1);
        }
        assert_eq!(buffers.idle().len(), 1);
    }

    #[test]
    fn idle_buffers_are_bounded() {
        let buffers = Buffers::default();
        let used: Vec<Buffer> = (0..KEPT_MAX * 3).map(|size| buffers.take(size)).collect();
        drop(used);
        assert_eq!(buffers.idle().len(), KEPT_MAX);
    }
}
