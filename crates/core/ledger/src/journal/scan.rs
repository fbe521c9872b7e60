//! Decides whether an unreadable frame is damage or the torn end of a crash.
//! specs/protocol/journal.md §4.
//!
//! If a later head of this file states that the unreadable record had been synced, the record was
//! stored and may have been acknowledged. Then it is damage. Without such a head, the bytes are
//! what a crash left of the last batch.

use super::frame::{BATCH_BYTES_MAX, HEAD_BYTES, Head, MARKER};
use alloc::vec::Vec;

/// Searches all bytes behind an unreadable frame, in pieces of any size.
#[derive(Debug)]
pub(super) struct Scan {
    /// The number of the unreadable record.
    sequence: u64,
    /// Bytes searched so far, including the unreadable frame.
    pub(super) bytes: u64,
    /// The end of the last piece, because a head may span two pieces.
    carry: Vec<u8>,
}

/// A proof that the unreadable record had been stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Proof {
    /// A later head, at this distance from the start of the unreadable frame.
    LaterHead(u64),
    /// More bytes than are ever written between two syncs.
    TooLong,
}

impl Scan {
    pub(super) fn new(sequence: u64) -> Self {
        Self {
            sequence,
            bytes: 0,
            carry: Vec::new(),
        }
    }

    /// Searches the next bytes. Returns a proof as soon as there is one.
    pub(super) fn feed(&mut self, bytes: &[u8], key: &[u8; 32]) -> Option<Proof> {
        let start = self.bytes - self.carry.len() as u64;
        let mut window = core::mem::take(&mut self.carry);
        window.extend_from_slice(bytes);
        self.bytes += bytes.len() as u64;
        let found = window
            .windows(HEAD_BYTES)
            .position(|head| self.proves(head, key));
        if let Some(at) = found {
            return Some(Proof::LaterHead(start + at as u64));
        }
        if self.bytes > BATCH_BYTES_MAX as u64 {
            return Some(Proof::TooLong);
        }
        let keep = window.len().min(HEAD_BYTES - 1);
        self.carry = window.split_off(window.len() - keep);
        None
    }

    fn proves(&self, bytes: &[u8], key: &[u8; 32]) -> bool {
        if !bytes.starts_with(&MARKER) {
            return false;
        }
        let bytes = bytes.try_into().expect("windows have the length of a head");
        Head::decode(bytes, key).is_some_and(|head| head.synced > self.sequence)
    }
}
