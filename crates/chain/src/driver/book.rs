//! What a daemon must not forget about the chain: which address each peer has, and the vouchers
//! that it holds.

use crate::Tokens;
use crate::folder::{Folder, FolderError, VOUCHERS};
use crate::vault::Vault;
use crate::voucher::{Lane, SignedVoucher};
use alloy_primitives::Address;
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The most peers with an address, and the most vouchers. The file is written as a whole.
const PEERS_MAX: usize = 4_096;
const VOUCHERS_MAX: usize = 4_096;

/// Addresses and vouchers.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Book {
    peers: BTreeMap<PeerId, Bound>,
    /// The highest voucher of each lane: ours, and those that we watch for others.
    vouchers: Vec<Held>,
    #[serde(skip)]
    is_changed: bool,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Bound {
    address: Address,
    /// Whether a voucher names the address. The vault counts by address, so with a new one a payee
    /// could be paid for everything again.
    is_fixed: bool,
}

/// A voucher, and how long it has waited.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Held {
    pub signed: SignedVoucher,
    /// When its lane was last cashed or first owed anything, in seconds since 1970.
    pub since: u64,
    /// What its lane had paid then.
    paid: Tokens,
}

impl Book {
    /// Empty if there is no file.
    pub fn load(folder: &Folder) -> Result<Self, FolderError> {
        Ok(folder.load(VOUCHERS)?.unwrap_or_default())
    }

    /// Writes the book, if it has changed.
    pub fn save(&mut self, folder: &Folder) -> Result<(), FolderError> {
        if self.is_changed {
            folder.save(VOUCHERS, self)?;
            self.is_changed = false;
        }
        Ok(())
    }

    /// The address that a peer has shown us.
    pub fn address_of(&self, peer: &PeerId) -> Option<Address> {
        self.peers.get(peer).map(|bound| bound.address)
    }

    /// All peers with their addresses.
    pub fn peers(&self) -> impl Iterator<Item = (PeerId, Address)> {
        self.peers
            .iter()
            .map(|(&peer, bound)| (peer, bound.address))
    }

    /// Notes the address of a peer, unless it has a fixed one. If the book is full, a peer whose
    /// address is not fixed makes room.
    pub fn bind(&mut self, peer: PeerId, address: Address) {
        match self.peers.get(&peer) {
            Some(bound) if bound.is_fixed || bound.address == address => return,
            None if self.peers.len() >= PEERS_MAX => {
                let mut loose = self.peers.extract_if(.., |_, bound| !bound.is_fixed);
                if loose.next().is_none() {
                    return;
                }
            }
            _ => {}
        }
        let is_fixed = false;
        self.peers.insert(peer, Bound { address, is_fixed });
        self.is_changed = true;
    }

    /// From now on the peer keeps its address.
    pub fn fix(&mut self, peer: &PeerId) {
        if let Some(bound) = self.peers.get_mut(peer).filter(|bound| !bound.is_fixed) {
            bound.is_fixed = true;
            self.is_changed = true;
        }
    }

    /// The vouchers that are not known to be paid.
    pub fn vouchers(&self) -> &[Held] {
        &self.vouchers
    }

    /// The highest voucher of a lane.
    pub fn voucher(&self, lane: Lane) -> Option<&SignedVoucher> {
        let mut vouchers = self.vouchers.iter().map(|held| &held.signed);
        vouchers.find(|signed| signed.lane() == lane)
    }

    /// Keeps a valid voucher, if it is the highest of its lane and not paid yet.
    pub fn hold(&mut self, signed: SignedVoucher, vault: &Vault, now: u64) {
        let has_room = self.vouchers.len() < VOUCHERS_MAX;
        let known = (self.vouchers.iter_mut()).find(|held| held.signed.lane() == signed.lane());
        match known {
            Some(held) if held.signed.voucher.cumulative < signed.voucher.cumulative => {
                held.signed = signed;
            }
            None if has_room && vault.unpaid(&signed) > Tokens(0) => self.vouchers.push(Held {
                paid: vault.lane(signed.lane()).paid,
                signed,
                since: now,
            }),
            _ => return,
        }
        self.is_changed = true;
    }

    /// Forgets the vouchers that are paid in final blocks.
    pub fn on_cashed(&mut self, vault: &Vault, now: u64) {
        for held in &mut self.vouchers {
            let paid = vault.lane(held.signed.lane()).paid;
            if paid != held.paid {
                held.paid = paid;
                held.since = now;
                self.is_changed = true;
            }
        }
        self.vouchers
            .retain(|held| vault.unpaid(&held.signed) > Tokens(0));
    }
}
