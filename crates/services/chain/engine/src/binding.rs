//! Says that a peer and an address belong together. specs/protocol/chain.md §7.
//!
//! Both keys sign. With only the peer's signature, it could claim the reserves of any address. With
//! only the address's, anybody could collect a peer's earnings.

use crate::key::{PaymentKey, signer_of};
use crate::voucher::Domain;
use alloy_primitives::{Address, B256, B512, Bytes};
use alloy_sol_types::{SolStruct, sol};
use pocketmesh_types::PeerId;
use pocketmesh_wire::{Key, Signer, Strict, Verifier};
use serde::{Deserialize, Serialize};

sol! {
    struct PeerBinding {
        bytes32 peerKey;
        address evm;
    }
}

/// A peer and its address, for one vault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Binding {
    pub peer: PeerId,
    pub address: Address,
    by_peer: B512,
    by_address: Bytes,
}

impl Binding {
    /// `seed` is that of the peer's identity.
    pub fn new(seed: &[u8; 32], key: &PaymentKey, domain: Domain) -> Self {
        let identity = Key::from_seed(seed);
        let hash = hash(identity.peer(), key.address(), domain);
        Self {
            peer: identity.peer(),
            address: key.address(),
            by_peer: identity.sign(&for_peer(hash)).into(),
            by_address: key.sign(hash).as_bytes().into(),
        }
    }

    /// Whether both keys have signed it, for this vault.
    pub fn is_valid(&self, domain: Domain) -> bool {
        let hash = hash(self.peer, self.address, domain);
        Strict.verify(&self.peer, &for_peer(hash), &self.by_peer.0)
            && signer_of(hash, &self.by_address) == Some(self.address)
    }
}

fn hash(peer: PeerId, evm: Address, domain: Domain) -> B256 {
    let peer_key = peer.0.into();
    PeerBinding {
        peerKey: peer_key,
        evm,
    }
    .eip712_signing_hash(&domain.eip712())
}

/// Like everything that a peer signs, this begins with its kind.
fn for_peer(hash: B256) -> Vec<u8> {
    [b"pocketmesh/binding/1", hash.as_slice()].concat()
}
