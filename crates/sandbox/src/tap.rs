//! Shows a task's standard output while the task runs. specs/leases.md §6.

use pocketmesh_types::limits::PROVISIONAL_BYTES_MAX;
use std::sync::Arc;

type OnPiece = dyn Fn(usize, &[u8]) + Send + Sync;

/// Receives the first [`PROVISIONAL_BYTES_MAX`] bytes of a task's standard output, in order. The
/// program cannot notice it.
#[derive(Clone)]
pub struct Tap(Arc<OnPiece>);

impl Tap {
    /// `on_piece` gets each piece with its offset, on a thread of the executor. If the task has to
    /// begin again, so do the offsets.
    pub fn new(on_piece: impl Fn(usize, &[u8]) + Send + Sync + 'static) -> Self {
        Self(Arc::new(on_piece))
    }

    /// Passes on the part of a piece that is within the limit.
    pub(crate) fn write(&self, offset: usize, bytes: &[u8]) {
        let fits = bytes
            .len()
            .min(PROVISIONAL_BYTES_MAX.saturating_sub(offset));
        if fits > 0 {
            (self.0)(offset, &bytes[..fits]);
        }
    }
}

impl std::fmt::Debug for Tap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tap").finish_non_exhaustive()
    }
}
