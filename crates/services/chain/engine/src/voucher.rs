//! Vouchers as the vault knows them: the five fields of the mesh's voucher, under EIP-712.
//! specs/protocol/chain.md §7.

pub use crate::contracts::PaymentVault::Voucher;
use crate::key::{PaymentKey, signer_of};
use alloy_primitives::{Address, Bytes};
use alloy_sol_types::{Eip712Domain, SolStruct, eip712_domain};
use pocketmesh_types::{Hash, PeerId};
use serde::{Deserialize, Serialize};

/// One vault on one chain. A signature for it is worthless anywhere else.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Domain {
    pub chain_id: u64,
    pub vault: Address,
}

impl Domain {
    /// As the vault states it.
    pub fn eip712(self) -> Eip712Domain {
        eip712_domain! {
            name: "pocketmesh vault",
            version: "1",
            chain_id: self.chain_id,
            verifying_contract: self.vault,
        }
    }
}

/// What the vault keeps a running total for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lane {
    pub client: Address,
    pub payee: Address,
    pub number: u64,
}

/// The number of the lane on which one peer pays another. It keeps their totals apart if a
/// payment key moves to another peer.
pub fn lane_number(client: &PeerId, payee: &PeerId) -> u64 {
    let hash = Hash::of_parts("pocketmesh chain lane 1", &[&client.0, &payee.0]);
    u64::from_be_bytes(*hash.0.first_chunk().expect("a hash has 32 bytes"))
}

/// A voucher that anybody can cash for its payee.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedVoucher {
    pub voucher: Voucher,
    pub signature: Bytes,
}

impl SignedVoucher {
    /// Signs a voucher for one vault.
    pub fn new(voucher: Voucher, domain: Domain, key: &PaymentKey) -> Self {
        let signature = key.sign(voucher.eip712_signing_hash(&domain.eip712()));
        Self {
            voucher,
            signature: signature.as_bytes().into(),
        }
    }

    /// Whether the client itself has signed it, for this vault.
    pub fn is_valid(&self, domain: Domain) -> bool {
        let hash = self.voucher.eip712_signing_hash(&domain.eip712());
        signer_of(hash, &self.signature) == Some(self.voucher.client)
    }

    /// The lane whose total it states.
    pub fn lane(&self) -> Lane {
        Lane {
            client: self.voucher.client,
            payee: self.voucher.payee,
            number: self.voucher.lane,
        }
    }
}
