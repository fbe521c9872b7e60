//! What a daemon must not forget about the chain: which address each peer has, and the vouchers
//! that it holds.

use crate::Tokens;
use crate::folder::{Folder, FolderError, VOUCHERS};
use crate::vault::Vault;
use crate::voucher::{Lane, SignedVoucher};
use alloy_primitives::Address;
use pocketmesh_types::PeerId;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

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
    /// The highest total that we have signed for it.
    signed: Tokens,
    /// Whether the folder has fixed the address.
    #[serde(skip)]
    is_fixed: bool,
}

impl Bound {
    fn new(address: Address) -> Self {
        Self {
            address,
            signed: Tokens(0),
            is_fixed: false,
        }
    }

    /// The vault counts by address, so with a new one a peer could be paid for everything again.
    fn must_stay(&self) -> bool {
        self.is_fixed || self.signed > Tokens(0)
    }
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
    /// Has every address that the folder has fixed, even if the book's own file is lost or old.
    pub fn load(folder: &Folder) -> Result<Self, FolderError> {
        let mut book: Self = folder.load(VOUCHERS)?.unwrap_or_default();
        for (peer, address) in folder.payees()? {
            let bound = book.peers.entry(peer).or_insert(Bound::new(address));
            bound.address = address;
            bound.is_fixed = true;
        }
        Ok(book)
    }

    /// Fixes the address of a peer permanently, if it has shown one.
    pub fn fix(&mut self, folder: &Folder, peer: PeerId) -> Result<(), FolderError> {
        if let Some(bound) = self.peers.get_mut(&peer).filter(|bound| !bound.is_fixed) {
            bound.address = folder.fix_payee(peer, bound.address)?;
            bound.is_fixed = true;
        }
        Ok(())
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

    /// Notes the address of a peer, unless it must keep another. If the book is full, a peer that
    /// is not connected, and whose address need not stay, makes room.
    pub fn bind(&mut self, peer: PeerId, address: Address, connected: &BTreeSet<PeerId>) {
        // Two peers with one address could choose ids with the same lane, and share one payment.
        let is_taken = self.peers.values().any(|bound| bound.address == address);
        if is_taken || self.peers.get(&peer).is_some_and(Bound::must_stay) {
            return;
        }
        if self.peers.len() >= PEERS_MAX && !self.peers.contains_key(&peer) {
            let may_go =
                |peer: &PeerId, bound: &mut Bound| !bound.must_stay() && !connected.contains(peer);
            if self.peers.extract_if(.., may_go).next().is_none() {
                return;
            }
        }
        self.peers.insert(peer, Bound::new(address));
        self.is_changed = true;
    }

    /// The highest total that we have signed for a peer.
    pub fn signed(&self, peer: &PeerId) -> Tokens {
        self.peers
            .get(peer)
            .map(|bound| bound.signed)
            .unwrap_or_default()
    }

    /// We sign a voucher for a peer. Save the book before it leaves.
    pub fn on_signed(&mut self, peer: &PeerId, total: Tokens) {
        if let Some(bound) = self
            .peers
            .get_mut(peer)
            .filter(|bound| bound.signed < total)
        {
            bound.signed = total;
            self.is_changed = true;
        }
    }

    /// The vouchers that are not known to be paid.
    pub fn vouchers(&self) -> &[Held] {
        &self.vouchers
    }

    /// The lanes of those vouchers.
    pub fn lanes(&self) -> BTreeSet<Lane> {
        let vouchers = self.vouchers.iter();
        vouchers.map(|held| held.signed.lane()).collect()
    }

    /// The highest voucher of a lane.
    pub fn voucher(&self, lane: Lane) -> Option<&SignedVoucher> {
        let mut vouchers = self.vouchers.iter().map(|held| &held.signed);
        vouchers.find(|signed| signed.lane() == lane)
    }

    /// Keeps a valid voucher, if it is the highest of its lane and not paid yet. Between two
    /// addresses there is one at a time. If the book is full, the least valuable one goes.
    pub fn hold(&mut self, signed: SignedVoucher, vault: &Vault, now: u64) {
        let lane = signed.lane();
        let has_same_ends = |held: &&mut Held| {
            held.signed.voucher.client == lane.client && held.signed.voucher.payee == lane.payee
        };
        match self.vouchers.iter_mut().find(has_same_ends) {
            Some(held) if held.signed.lane() != lane => return,
            Some(held) if held.signed.voucher.cumulative >= signed.voucher.cumulative => return,
            Some(held) => held.signed = signed,
            None if vault.unpaid(&signed) == Tokens(0) => return,
            None => self.vouchers.push(Held {
                signed,
                since: now,
                paid: vault.lane(lane).paid,
            }),
        }
        if self.vouchers.len() > VOUCHERS_MAX {
            self.vouchers
                .sort_by_cached_key(|held| Reverse(vault.cashable(&held.signed)));
            self.vouchers.pop();
        }
        self.is_changed = true;
    }

    /// Forgets the vouchers that are paid in final blocks. `vault` must know their lanes.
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
