//! A value with its own signature, for services that store it and pass it on outside an envelope.

use crate::{Key, Signer, Strict, Verifier, cbor};
use alloc::vec::Vec;
use pocketmesh_types::{Bytes, LockerId, PeerId, rental};
use serde::{Deserialize, Serialize};

/// Something that can be signed.
pub trait Signable: Serialize {
    /// Precedes the signed bytes, so that no statement passes for another kind.
    const CONTEXT: &str;
}

// Neither the trait nor the type belongs to `storage`, so this cannot be there.
impl Signable for rental::Head {
    const CONTEXT: &str = "pocketmesh/head/1";
}

/// A statement with its Ed25519 signature. Decoding does not verify it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signed<T> {
    pub body: T,
    sig: Bytes,
}

impl<T: Signable> Signed<T> {
    /// Signs `body` with `key`.
    pub fn new(body: T, key: &Key) -> Self {
        let sig = key.sign(&Self::bytes(&body)).to_vec().into();
        Self { body, sig }
    }

    /// Decoding refuses every other encoding, so these are the bytes that were received.
    fn bytes(body: &T) -> Vec<u8> {
        [T::CONTEXT.as_bytes(), &cbor::encode(body)].concat()
    }

    /// The signature as it was received, of any length.
    pub fn signature(&self) -> &Bytes {
        &self.sig
    }

    /// Verifies the signature against the key of `signer`.
    pub fn is_by(&self, signer: PeerId) -> bool {
        let sig = self.sig[..].try_into();
        sig.is_ok_and(|sig| Strict.verify(&signer, &Self::bytes(&self.body), sig))
    }

    /// Whether somebody with the locker's words has signed it.
    pub fn is_of(&self, locker: LockerId) -> bool {
        self.is_by(PeerId(*locker.as_bytes()))
    }
}
