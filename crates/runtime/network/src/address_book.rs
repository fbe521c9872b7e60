//! Where each member of a closed mesh was last, by its own signed word.
//! specs/protocol/nat.md §6.

use crate::{
    address::{self, ADDRESSES_PER_PEER_MAX},
    identity,
};
use libp2p::{Multiaddr, identity::Keypair};
use pocketmesh_io::now;
use pocketmesh_types::{Bytes, PeerId};
use pocketmesh_wire::{Strict, Verifier, cbor};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A larger mesh keeps no book, because each connection would have to carry all of it.
pub const LISTED_MEMBERS_MAX: usize = 256;
/// Both transports at four addresses: of the local network and of a VPN, in both families.
pub(crate) const PRIVATE_ADDRESSES_MAX: usize = 8;
/// Room for all its addresses, some of them with host names.
const LISTING_BYTES_MAX: usize = 1024;
/// A whole book, with its signatures.
pub(crate) const BOOK_BYTES_MAX: usize = LISTED_MEMBERS_MAX * (LISTING_BYTES_MAX + 256);
/// Precedes the signed bytes, so that the signature counts for nothing else.
const CONTEXT: &[u8] = b"pocketmesh/listing/1";

/// What a member says about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listing {
    /// Addresses at which anybody should be able to dial it.
    pub public: Vec<Multiaddr>,
    /// Whether a dial from outside has arrived at one of them.
    pub is_tested: bool,
    /// Addresses at which its router lets in those whom it dials too, and then its private ones.
    /// One field holds both, because the form of a listing is part of the base.
    #[serde(rename = "outer")]
    pub others: Vec<Multiaddr>,
    /// The name that it has taken since it entered. Opaque here.
    pub name: Option<String>,
}

/// A [`Listing`] as it is sent and saved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedListing {
    peer: PeerId,
    /// The highest counts.
    serial: u64,
    content: Bytes,
    sig: Bytes,
}

/// The newest listing of each member.
#[derive(Debug, Clone, Default)]
pub struct AddressBook {
    listings: BTreeMap<PeerId, Listing>,
    signed: BTreeMap<PeerId, SignedListing>,
}

impl Listing {
    /// All its addresses, the public ones first.
    pub fn addresses(&self) -> impl Iterator<Item = &Multiaddr> {
        let public = self.public.iter().take(ADDRESSES_PER_PEER_MAX / 2);
        let all = public.chain(&self.others);
        all.take(ADDRESSES_PER_PEER_MAX + PRIVATE_ADDRESSES_MAX)
    }

    /// Those that are not private.
    pub fn on_internet(&self) -> impl Iterator<Item = &Multiaddr> {
        self.addresses()
            .filter(|it| address::ip_of(it).is_none_or(address::is_public))
    }
}

impl SignedListing {
    pub(crate) fn peer(&self) -> PeerId {
        self.peer
    }

    fn signed_bytes(&self) -> Vec<u8> {
        [CONTEXT, &self.serial.to_be_bytes(), &self.content].concat()
    }

    /// `None` unless it is genuine.
    pub(crate) fn open(&self) -> Option<Listing> {
        let listing = cbor::decode(&self.content, LISTING_BYTES_MAX).ok()?;
        let sig = self.sig[..].try_into().ok()?;
        Strict
            .verify(&self.peer, &self.signed_bytes(), sig)
            .then_some(listing)
    }
}

impl AddressBook {
    pub fn get(&self, peer: &PeerId) -> Option<&Listing> {
        self.listings.get(peer)
    }

    pub fn iter(&self) -> impl Iterator<Item = (PeerId, &Listing)> {
        self.listings.iter().map(|(&peer, it)| (peer, it))
    }

    pub(crate) fn listings(&self) -> &BTreeMap<PeerId, Listing> {
        &self.listings
    }

    /// The form for [`Config::listings`](crate::Config::listings).
    pub fn signed(&self) -> impl Iterator<Item = &SignedListing> {
        self.signed.values()
    }

    /// Takes a listing if it is genuine, and newer than the one that we have. Returns whether it did.
    pub(crate) fn add(&mut self, signed: SignedListing) -> bool {
        let is_news = self.serial(&signed.peer) < signed.serial;
        let Some(listing) = is_news.then(|| signed.open()).flatten() else {
            return false;
        };
        self.listings.insert(signed.peer, listing);
        self.signed.insert(signed.peer, signed);
        true
    }

    /// Replaces our own listing.
    pub(crate) fn publish(&mut self, key: &Keypair, listing: &Listing) {
        let peer = identity::ours_of(&key.public().to_peer_id()).expect("our key is ed25519");
        let mut signed = SignedListing {
            peer,
            // With the clock in it, the number rises even if the saved book is lost.
            serial: self.serial(&peer).saturating_add(1).max(now().0),
            content: Bytes(cbor::encode(listing)),
            sig: Bytes::default(),
        };
        signed.sig = Bytes(
            key.sign(&signed.signed_bytes())
                .expect("ed25519 cannot fail"),
        );
        // The others refuse one that is too long, but signing it again would not help.
        self.listings.insert(peer, listing.clone());
        self.signed.insert(peer, signed);
    }

    pub(crate) fn retain(&mut self, is_member: impl Fn(&PeerId) -> bool) {
        self.listings.retain(|peer, _| is_member(peer));
        self.signed.retain(|peer, _| is_member(peer));
    }

    fn serial(&self, peer: &PeerId) -> u64 {
        self.signed.get(peer).map_or(0, |it| it.serial)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_member_itself_replaces_its_listing() {
        let key = identity::keypair([1; 32].into());
        let mut own = AddressBook::default();
        let [old, new] = ["/ip4/11.0.1.2/tcp/1", "/ip4/11.0.1.3/tcp/1"].map(|address| {
            let listing = Listing {
                public: vec![address.parse().unwrap()],
                ..Listing::default()
            };
            own.publish(&key, &listing);
            own.signed().next().unwrap().clone()
        });
        let dated_forward = SignedListing {
            serial: u64::MAX,
            ..old.clone()
        };
        let mut other = AddressBook::default();
        let taken = [old.clone(), new, old, dated_forward].map(|it| other.add(it));
        assert_eq!(taken, [true, true, false, false]);
    }
}
