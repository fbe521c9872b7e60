//! The end of a checkpoint in the journal, and the hash that it signs:
//! specs/protocol/journal.md §6.

use pocketmesh_types::{Bytes, Hash, PeerId};
use pocketmesh_wire::{Key, Signer, Strict, Verifier};
use serde::{Deserialize, Serialize};

/// The end of a checkpoint. All records after it are new.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The journal's chain value before the checkpoint.
    pub follows: Hash,
    /// The hash of all records of the checkpoint, in order.
    pub content: Hash,
    /// The owner's signature of both. Nothing else proves that the balances are correct.
    pub signature: Bytes,
}

impl Checkpoint {
    /// Signs the end of a checkpoint with this content.
    pub fn new(follows: Hash, Content(content): Content, key: &Key) -> Self {
        let signature = Bytes(key.sign(&message(follows, content)).to_vec());
        Self {
            follows,
            content,
            signature,
        }
    }

    /// Whether this is the end of the checkpoint with this content, signed by `owner`.
    pub fn is_of(&self, owner: &PeerId, Content(content): Content) -> bool {
        let message = message(self.follows, content);
        let signature = self
            .signature
            .first_chunk()
            .filter(|_| self.signature.len() == 64);
        self.content == content
            && signature.is_some_and(|signature| Strict.verify(owner, &message, signature))
    }
}

fn message(follows: Hash, content: Hash) -> Vec<u8> {
    [b"pocketmesh/checkpoint/1", &follows.0[..], &content.0].concat()
}

/// The hash of a checkpoint's records, as far as they were read or written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Content(pub Hash);

impl Content {
    /// Adds the next record.
    pub fn add(&mut self, payload: &[u8]) {
        self.0 = Hash::of_parts("pocketmesh checkpoint 1", &[&self.0.0, payload]);
    }
}
