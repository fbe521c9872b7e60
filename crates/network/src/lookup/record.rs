//! A listing as the nodes of the hash table see it: encrypted, at a place that only those can find
//! who know the key of the mesh. specs/protocol/nat.md §7.

use crate::address_book::SignedListing;
use chacha20poly1305::{KeyInit, XChaCha20Poly1305, aead::Aead, aead::Payload};
use pocketmesh_types::{Hash, PeerId};
use pocketmesh_wire::cbor;

/// BEP 44 allows 1,000 bytes, with their length before them.
const RECORD_BYTES_MAX: usize = 996;
const NONCE_BYTES: usize = 24;

/// What the members of one mesh share.
pub(super) struct Secret(Hash);

impl Secret {
    pub(super) fn of(mesh: &PeerId) -> Self {
        Self(Hash::of_parts("pocketmesh lookup 1 secret", &[&mesh.0]))
    }

    /// It differs for each key, so a node cannot tell that two records belong to one mesh.
    pub(super) fn salt(&self, key: &[u8; 32]) -> [u8; 16] {
        let hash = Hash::of_parts("pocketmesh lookup 1 salt", &[&self.0.0, key]);
        std::array::from_fn(|at| hash.0[at])
    }

    /// `None` if the listing is too long for a record.
    pub(super) fn seal(&self, key: PeerId, listing: &SignedListing) -> Option<Vec<u8>> {
        let msg = &cbor::encode(listing);
        let nonce = Hash::of_parts("pocketmesh lookup 1 nonce", &[&self.0.0, &key.0, msg]);
        let nonce = nonce.0.first_chunk::<NONCE_BYTES>()?;
        let payload = Payload { msg, aad: &key.0 };
        let sealed = self.cipher().encrypt(nonce.into(), payload);
        Some([&nonce[..], &sealed.ok()?].concat()).filter(|it| it.len() <= RECORD_BYTES_MAX)
    }

    pub(super) fn open(&self, key: PeerId, record: &[u8]) -> Option<SignedListing> {
        let (nonce, msg) = record.split_first_chunk::<NONCE_BYTES>()?;
        let payload = Payload { msg, aad: &key.0 };
        let opened = self.cipher().decrypt(nonce.into(), payload);
        cbor::decode(&opened.ok()?, RECORD_BYTES_MAX).ok()
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        XChaCha20Poly1305::new(&self.0.0.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AddressBook, Listing, identity};

    #[test]
    fn a_record_opens_only_in_its_mesh_and_under_its_key_and_hides_the_address() {
        let listing = Listing {
            public: vec!["/ip4/11.22.33.44/tcp/1".parse().unwrap()],
            ..Listing::default()
        };
        let mut book = AddressBook::default();
        book.publish(&identity::keypair([1; 32].into()), &listing);
        let signed = book.signed().next().unwrap();
        let [key, other] = [signed.peer(), PeerId([3; 32])];
        let secret = Secret::of(&PeerId([2; 32]));
        let record = secret.seal(key, signed).unwrap();
        assert!(!record.windows(4).any(|it| it == [11, 22, 33, 44]));
        assert_eq!(secret.open(key, &record).as_ref(), Some(signed));
        assert_eq!(secret.open(other, &record), None);
        assert_eq!(Secret::of(&other).open(key, &record), None);
        assert_eq!(secret.open(key, &record[..7]), None);
    }
}
