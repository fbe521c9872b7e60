//! Shows what a task writes while the task runs. specs/protocol/leases.md §6,
//! specs/protocol/jobs.md §1.

use pocketmesh_types::limits::PROVISIONAL_BYTES_MAX;
use std::sync::Arc;

type OnPiece = dyn Fn(usize, &[u8]) + Send + Sync;

/// Receives the first [`PROVISIONAL_BYTES_MAX`] bytes of a task's standard output, its standard
/// error, or both. The program cannot notice it.
///
/// A callback gets each piece with its offset, in order, on a thread of the executor. If the task
/// has to begin again, so do the offsets.
#[derive(Clone, Default)]
pub struct Tap {
    pub(crate) stdout: Option<Arc<OnPiece>>,
    pub(crate) stderr: Option<Arc<OnPiece>>,
}

impl Tap {
    /// A tap on standard output.
    pub fn new(on_piece: impl Fn(usize, &[u8]) + Send + Sync + 'static) -> Self {
        Self {
            stdout: Some(Arc::new(on_piece)),
            stderr: None,
        }
    }

    /// Also taps standard error. That is lost otherwise, if the task has no outcome.
    pub fn with_stderr(self, on_piece: impl Fn(usize, &[u8]) + Send + Sync + 'static) -> Self {
        Self {
            stderr: Some(Arc::new(on_piece)),
            ..self
        }
    }

    /// Passes on the part of a piece of standard output that is within the limit.
    pub fn write(&self, offset: usize, bytes: &[u8]) {
        let fits = bytes
            .len()
            .min(PROVISIONAL_BYTES_MAX.saturating_sub(offset));
        if let Some(on_piece) = self.stdout.as_ref().filter(|_| fits > 0) {
            on_piece(offset, &bytes[..fits]);
        }
    }

    /// Passes on standard error, in pieces that fit into the head of a frame.
    pub(crate) fn write_stderr(&self, offset: usize, bytes: &[u8]) {
        if let Some(on_piece) = &self.stderr {
            for (number, piece) in bytes.chunks(PROVISIONAL_BYTES_MAX).enumerate() {
                on_piece(offset + number * PROVISIONAL_BYTES_MAX, piece);
            }
        }
    }
}

impl std::fmt::Debug for Tap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Tap").finish_non_exhaustive()
    }
}
