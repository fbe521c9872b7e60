//! Opens the sealed receipts and vouchers that the protocol and the journal hold.

use pocketmesh_types::{PeerId, Signed};
use pocketmesh_wire::{Strict, Verifier, statement};

/// Opens a sealed statement, and checks its signature.
pub fn open_sealed(sealed: &[u8]) -> Result<Signed, String> {
    statement::open(sealed, &Strict).map_err(|error| error.to_string())
}

/// Opens a sealed statement whose signature was checked before.
pub fn open_unchecked(sealed: &[u8]) -> Result<Signed, String> {
    statement::open(sealed, &Unchecked).map_err(|error| error.to_string())
}

/// Accepts every signature.
struct Unchecked;

impl Verifier for Unchecked {
    fn verify(&self, _: &PeerId, _: &[u8], _: &[u8; 64]) -> bool {
        true
    }
}
