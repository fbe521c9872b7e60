//! The payment key. It controls tokens, and is never the key by which the mesh knows a peer.

use alloy_primitives::{Address, B256, Signature};
use k256::ecdsa::SigningKey;
use std::io;
use zeroize::Zeroizing;

/// A secp256k1 key.
#[derive(Clone)]
pub struct PaymentKey {
    key: SigningKey,
    address: Address,
}

impl PaymentKey {
    /// A new key from the system's entropy.
    pub fn generate() -> io::Result<Self> {
        let mut secret = Zeroizing::new([0; 32]);
        getrandom::fill(&mut *secret).map_err(|error| io::Error::other(error.to_string()))?;
        Self::from_secret(&secret).ok_or_else(|| io::Error::other("the system has no entropy"))
    }

    /// `None` if the secret is zero, or beyond the order of the curve.
    pub fn from_secret(secret: &[u8; 32]) -> Option<Self> {
        let key = SigningKey::from_slice(secret).ok()?;
        let address = Address::from_private_key(&key);
        Some(Self { key, address })
    }

    /// The bytes from which [`from_secret`](Self::from_secret) restores it.
    pub fn secret(&self) -> Zeroizing<[u8; 32]> {
        Zeroizing::new(self.key.to_bytes().into())
    }

    /// The account that it controls.
    pub fn address(&self) -> Address {
        self.address
    }

    /// Signs a hash, deterministically and with a low `s`.
    pub fn sign(&self, hash: B256) -> Signature {
        let signed = self.key.sign_prehash_recoverable(hash.as_slice());
        signed.expect("a hash has the length of the curve").into()
    }
}

impl std::fmt::Debug for PaymentKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "PaymentKey({})", self.address)
    }
}

/// Who has signed a hash. Accepts exactly what the contracts accept: 65 bytes with a low `s`, and a
/// `v` of 27 or 28. Anything else would look valid here, and could not be cashed.
pub fn signer_of(hash: B256, signature: &[u8]) -> Option<Address> {
    let parsed = Signature::from_raw(signature).ok()?;
    let is_canonical = parsed.normalized_s().as_bytes() == signature;
    parsed
        .recover_address_from_prehash(&hash)
        .ok()
        .filter(|_| is_canonical)
}
