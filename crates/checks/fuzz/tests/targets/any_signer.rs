//! A signature scheme in which every signature is valid.
//!
//! An attacker can sign anything with keys of its own. A fuzzing engine cannot forge real
//! signatures, so it would never get past them.

use pocketmesh_types::{PeerId, Signed};
use pocketmesh_wire::{Signer, Verifier, statement};

/// Signs as the peer that it holds, and accepts every signature.
pub struct AnySigner(pub PeerId);

impl Signer for AnySigner {
    fn peer(&self) -> PeerId {
        self.0
    }

    fn sign(&self, _: &[u8]) -> [u8; 64] {
        [7; 64]
    }
}

impl Verifier for AnySigner {
    fn verify(&self, _: &PeerId, _: &[u8], _: &[u8; 64]) -> bool {
        true
    }
}

/// Opens a statement without checking its signature.
pub fn open(sealed: &[u8]) -> Result<Signed, String> {
    statement::open(sealed, &AnySigner(PeerId([0; 32]))).map_err(|error| error.to_string())
}
