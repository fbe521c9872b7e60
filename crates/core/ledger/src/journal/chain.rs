//! The writer: turns payloads into frames.

use super::{
    Header,
    frame::{Head, PAYLOAD_BYTES_MAX, chain_value},
};
use alloc::vec::Vec;
use pocketmesh_types::Hash;

/// The end of a journal, to which the next frame is chained.
///
/// 1. Call [`append`](Self::append) for each record and write the bytes to the file.
/// 2. Sync the file.
/// 3. Call [`mark_synced`](Self::mark_synced).
///
/// Write at most [`super::BATCH_BYTES_MAX`] bytes between two syncs. A reader treats a longer
/// unreadable tail as damage.
#[derive(Debug, Clone)]
pub struct Chain {
    pub(super) key: [u8; 32],
    pub(super) value: [u8; 32],
    pub(super) next: u64,
    pub(super) synced: u64,
}

/// Why a payload cannot become a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    #[error(
        "a record of {0} bytes is too long for the journal (at most {PAYLOAD_BYTES_MAX}); split it"
    )]
    TooLong(usize),
}

impl Chain {
    /// The chain of a new journal. Its header must be on disk.
    pub fn new(header: &Header) -> Self {
        let (key, value) = header.seed();
        Self {
            key,
            value,
            next: header.first_sequence,
            synced: header.first_sequence,
        }
    }

    /// Appends the frame of `payload` to `out`. Returns the number of the record.
    pub fn append(&mut self, payload: &[u8], out: &mut Vec<u8>) -> Result<u64, AppendError> {
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(AppendError::TooLong(payload.len()));
        }
        Ok(self.frame(false, payload, out))
    }

    /// Appends a seal to `out`: a frame without payload, written when a journal is closed in order.
    ///
    /// The seal proves that everything before it was synced. Without it, damage to the last batch
    /// would look like a torn write.
    pub fn seal(&mut self, out: &mut Vec<u8>) {
        self.frame(true, &[], out);
    }

    /// Records that all frames so far are on disk.
    pub fn mark_synced(&mut self) {
        self.synced = self.next;
    }

    /// The number of the next frame.
    pub fn next_sequence(&self) -> u64 {
        self.next
    }

    /// The chain value after the newest frame. Equal values mean equal histories.
    pub fn value(&self) -> Hash {
        Hash(self.value)
    }

    fn frame(&mut self, seal: bool, payload: &[u8], out: &mut Vec<u8>) -> u64 {
        let sequence = self.next;
        let head = Head {
            seal,
            payload_bytes: payload.len(),
            sequence,
            synced: self.synced,
        }
        .encode(&self.key);
        self.value = chain_value(&self.value, &head, payload);
        self.next += 1;
        out.extend_from_slice(&head);
        out.extend_from_slice(payload);
        out.extend_from_slice(&self.value);
        sequence
    }
}
