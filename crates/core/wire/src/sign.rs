//! Keys and signatures.
//!
//! [`Signer`] and [`Verifier`] are traits, so that a simulation of a hundred thousand peers can use
//! a cheaper scheme than ed25519.

use ed25519_dalek::{Signature, Signer as _, SigningKey, VerifyingKey};
use pocketmesh_types::PeerId;

/// Signs messages in the name of one peer.
pub trait Signer {
    /// The peer that signs.
    fn peer(&self) -> PeerId;
    /// Signs `message`.
    fn sign(&self, message: &[u8]) -> [u8; 64];
}

/// Checks signatures.
pub trait Verifier {
    /// Whether `signature` is the signature of `message` by `signer`.
    fn verify(&self, signer: &PeerId, message: &[u8], signature: &[u8; 64]) -> bool;
}

/// An ed25519 key, which is the identity of a peer. Its memory is wiped when it is dropped.
pub struct Key(SigningKey);

impl Key {
    /// Derives the key from a 32-byte seed. libp2p derives the same identity from it.
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(SigningKey::from_bytes(seed))
    }

    /// The secret that only this key and that of `other` can compute, by X25519. Hash it before any
    /// use. `None` if `other` is no key, or a weak one.
    pub fn secret_with(&self, other: &PeerId) -> Option<[u8; 32]> {
        let other = VerifyingKey::from_bytes(&other.0).ok()?;
        let shared = other.to_montgomery().mul_clamped(self.0.to_scalar_bytes());
        (!other.is_weak()).then(|| shared.to_bytes())
    }
}

impl core::fmt::Debug for Key {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Key({:?})", self.peer())
    }
}

impl Signer for Key {
    fn peer(&self) -> PeerId {
        PeerId(self.0.verifying_key().to_bytes())
    }

    fn sign(&self, message: &[u8]) -> [u8; 64] {
        self.0.sign(message).to_bytes()
    }
}

/// Strict ed25519 verification, which refuses weak keys and malleable signatures.
#[derive(Debug, Clone, Copy)]
pub struct Strict;

impl Verifier for Strict {
    fn verify(&self, signer: &PeerId, message: &[u8], signature: &[u8; 64]) -> bool {
        VerifyingKey::from_bytes(&signer.0).is_ok_and(|key| {
            key.verify_strict(message, &Signature::from_bytes(signature))
                .is_ok()
        })
    }
}
