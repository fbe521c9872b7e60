//! The first bytes of a journal: format, owner, and the start of the chain.
//!
//! A header is written in one atomic step with the file itself, so a crash never leaves half of it.

use blake3::Hasher;
use pocketmesh_types::Hash;

const MAGIC: [u8; 8] = *b"pmjournl";
const VERSION: u32 = 1;
const BODY_BYTES: usize = 88;
/// Leaves room to count up without overflow.
const FIRST_SEQUENCE_MAX: u64 = u64::MAX / 2;

/// The length of a header: magic, version, zeros, context, first sequence, genesis and hash.
pub const HEADER_BYTES: usize = BODY_BYTES + 32;

/// What a journal states about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Header {
    /// A hash over the network's name, the owner, or both. A journal with another context is
    /// refused.
    pub context: Hash,
    /// The chain value before the first record. It is random, so that nobody can craft a payload
    /// that looks like frames of this journal.
    pub genesis: Hash,
    /// The number of the first record.
    pub first_sequence: u64,
}

/// Why a journal cannot be read at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    #[error("not a journal: the file does not begin with a journal header")]
    NotAJournal,
    #[error(
        "the journal has format version {0}, and this release reads version 1; use the release \
         that wrote it"
    )]
    Version(u32),
    #[error("the journal's header is damaged; restore the journal from a backup")]
    Damaged,
    #[error("the journal belongs to another network or another identity ({found}, not {wanted})")]
    OtherContext { found: Hash, wanted: Hash },
}

impl Header {
    /// The encoded header, with its hash at the end.
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(&MAGIC);
        bytes[8..12].copy_from_slice(&VERSION.to_le_bytes());
        bytes[16..48].copy_from_slice(&self.context.0);
        bytes[48..56].copy_from_slice(&self.first_sequence.to_le_bytes());
        bytes[56..BODY_BYTES].copy_from_slice(&self.genesis.0);
        let hash = hash_of(&bytes[..BODY_BYTES]);
        bytes[BODY_BYTES..].copy_from_slice(&hash);
        bytes
    }

    /// Decodes a header and checks that it has this `context`.
    pub fn decode(bytes: &[u8; HEADER_BYTES], context: Hash) -> Result<Self, HeaderError> {
        if bytes[..8] != MAGIC {
            return Err(HeaderError::NotAJournal);
        }
        // The version comes before the hash: a later version may place its hash elsewhere.
        let version = u32::from_le_bytes(array(bytes, 8));
        if version != VERSION {
            return Err(HeaderError::Version(version));
        }
        if bytes[BODY_BYTES..] != hash_of(&bytes[..BODY_BYTES]) {
            return Err(HeaderError::Damaged);
        }
        let found = Hash(array(bytes, 16));
        if found != context {
            return Err(HeaderError::OtherContext {
                found,
                wanted: context,
            });
        }
        let first_sequence = u64::from_le_bytes(array(bytes, 48));
        if first_sequence > FIRST_SEQUENCE_MAX {
            return Err(HeaderError::Damaged);
        }
        Ok(Self {
            context,
            first_sequence,
            genesis: Hash(array(bytes, 56)),
        })
    }

    /// The key for the heads of this file, and the chain value before its first record.
    pub(super) fn seed(&self) -> ([u8; 32], [u8; 32]) {
        let bytes = self.encode();
        (
            blake3::derive_key("pocketmesh journal/1 head key", &bytes),
            array(&bytes, BODY_BYTES),
        )
    }
}

fn hash_of(body: &[u8]) -> [u8; 32] {
    *Hasher::new_derive_key("pocketmesh journal/1 header")
        .update(body)
        .finalize()
        .as_bytes()
}

/// Copies `N` bytes, starting at `at`.
pub(super) fn array<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}
