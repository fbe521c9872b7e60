//! The keys of a locker, which follow from the twelve words.

use chacha20::{
    ChaCha20,
    cipher::{KeyIvInit, StreamCipher, StreamCipherSeek},
};
use pocketmesh_io::Words;
use pocketmesh_types::{Hash, LockerId};
use pocketmesh_wire::{Key, Signer};
use serde::{Deserialize, Serialize};

/// All keys of a locker. A custodian gets only `mask`, so it can repair but not read.
pub struct Keys {
    pub signing: Key,
    pub content: Secret,
    pub mask: Secret,
}

impl Keys {
    pub fn of(words: &Words) -> Self {
        Self {
            signing: Key::from_seed(&words.derive("pocketmesh storage 1 signing", "").0),
            content: Secret(words.derive("pocketmesh storage 1 content", "")),
            mask: Secret(words.derive("pocketmesh storage 1 mask", "")),
        }
    }

    pub fn locker(&self) -> LockerId {
        LockerId(Hash(self.signing.peer().0))
    }
}

/// A key for encryption. It adds no tags: a signed hash covers every byte that is read.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Secret(Hash);

impl Secret {
    /// Encrypts, and returns the salt. That follows from the text, so no crash and no copy of a
    /// data folder can make two texts share a key stream. `number` hides which texts are equal.
    pub fn seal(&self, number: u64, text: &mut [u8]) -> Hash {
        let key = blake3::derive_key("pocketmesh storage 1 salt", &self.0.0);
        let mut hasher = blake3::Hasher::new_keyed(&key);
        let salt = Hash(
            hasher
                .update(text)
                .update(&number.to_le_bytes())
                .finalize()
                .into(),
        );
        self.apply(salt, 0, 0, text);
        salt
    }

    /// Names a chunk of plain text. Nobody can search for a collision without the key, so 128 bits
    /// are enough.
    pub fn chunk_id(&self, chunk: &[u8]) -> [u8; 16] {
        let key = blake3::derive_key("pocketmesh storage 1 chunk", &self.0.0);
        let mut id = [0; 16];
        blake3::Hasher::new_keyed(&key)
            .update(chunk)
            .finalize_xof()
            .fill(&mut id);
        id
    }

    /// Encrypts or decrypts the bytes at `offset` of a text.
    pub fn apply(&self, salt: Hash, place: usize, offset: u64, bytes: &mut [u8]) {
        self.stream_key(salt).apply(place, offset, bytes);
    }

    pub fn stream_key(&self, salt: Hash) -> StreamKey {
        StreamKey(Hash(blake3::keyed_hash(&self.0.0, &salt.0).into()))
    }
}

/// What a [`Secret`] makes of one salt. It tells nothing about the secret, or about other salts.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct StreamKey(Hash);

impl StreamKey {
    /// Encrypts or decrypts the bytes at `offset` of the text at a place.
    pub fn apply(&self, place: usize, offset: u64, bytes: &mut [u8]) {
        let mut nonce = [0; 12];
        nonce[0] = place as u8;
        let mut cipher = ChaCha20::new(&self.0.0.into(), &nonce.into());
        cipher.seek(offset);
        cipher.apply_keystream(bytes);
    }
}
