//! Remembers how long the journal was. Kept outside of it, in the index, to detect that it was
//! truncated or replaced by an older copy. specs/protocol/journal.md §4.

use super::Recovered;
use pocketmesh_types::Hash;

/// The length of the journal at some time when all its records were acknowledged. An old mark, or
/// none, detects less.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The number of the next record at that time.
    pub next_sequence: u64,
    /// The chain value at that time, if known.
    pub chain: Option<Hash>,
}

/// The journal is shorter than its mark, or it is a different one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum BehindMark {
    #[error(
        "the journal ends before record {found}, but records up to {marked} had been stored; it \
         was truncated, or an older copy was restored: restore the newest one"
    )]
    Short {
        /// The number of the journal's next record.
        found: u64,
        /// The least number that it should have.
        marked: u64,
    },
    /// The number of records matches, but they are different.
    #[error(
        "the journal has the expected number of records, but different ones; restore the one that \
         belongs here"
    )]
    Other,
}

impl Mark {
    pub fn encode(&self) -> [u8; 41] {
        let mut bytes = [0; 41];
        bytes[..8].copy_from_slice(&self.next_sequence.to_le_bytes());
        bytes[8] = u8::from(self.chain.is_some());
        bytes[9..].copy_from_slice(&self.chain.unwrap_or_default().0);
        bytes
    }

    /// Decodes a mark. Returns `None` for invalid bytes, since the index may be damaged.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (number, rest) = bytes.split_first_chunk()?;
        let (&[is_known], chain) = rest.split_first_chunk()?;
        let chain = Hash(chain.try_into().ok()?);
        Some(Self {
            next_sequence: u64::from_le_bytes(*number),
            chain: (is_known == 1).then_some(chain),
        })
    }

    /// Checks that the opened journal has at least the marked length and the same history.
    pub fn check(&self, recovered: &Recovered) -> Result<(), BehindMark> {
        let found = recovered.next_sequence;
        let marked = self.next_sequence;
        if found < marked {
            return Err(BehindMark::Short { found, marked });
        }
        if found == marked && self.chain.is_some_and(|chain| chain != recovered.chain) {
            return Err(BehindMark::Other);
        }
        Ok(())
    }
}
