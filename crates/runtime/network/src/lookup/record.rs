//! A listing as the nodes of the hash table see it: encrypted, at a place that only its writer and
//! its one reader can find. specs/protocol/nat.md §7.
//!
//! A secret of the whole mesh would have to change at each removal, and a member that was away then
//! would lose the lookup just when it needs it. A secret of two ends with the removal of either.

use crate::address_book::SignedListing;
use chacha20poly1305::{KeyInit, XChaCha20Poly1305, aead::Aead};
use n0_mainline::SigningKey;
use pocketmesh_types::{Hash, PeerId};
use pocketmesh_wire::{Key, Signer, cbor};

/// BEP 44 allows 1,000 bytes, with their length before them.
const RECORD_BYTES_MAX: usize = 996;
const NONCE_BYTES: usize = 24;

/// What the writer of a record shares with its reader. Each is a device or an invitation.
pub(crate) struct Secret(Hash);

impl Secret {
    /// That of the record which `own` writes for `reader`.
    pub(crate) fn to(reader: &PeerId, own: &Key, mesh: &PeerId) -> Option<Self> {
        Some(Self::of(&own.secret_with(reader)?, &own.peer(), mesh))
    }

    /// That of the record which `writer` writes for `own`.
    pub(crate) fn by(writer: &PeerId, own: &Key, mesh: &PeerId) -> Option<Self> {
        Some(Self::of(&own.secret_with(writer)?, writer, mesh))
    }

    fn of(shared: &[u8; 32], writer: &PeerId, mesh: &PeerId) -> Self {
        let parts: [&[u8]; 3] = [shared, &writer.0, &mesh.0];
        Self(Hash::of_parts("pocketmesh lookup 2 secret", &parts))
    }

    /// The key that signs the record, and names its place. It shows a node no device's id.
    pub(super) fn signer(&self) -> SigningKey {
        SigningKey::from_bytes(&Hash::of_parts("pocketmesh lookup 2 key", &[&self.0.0]).0)
    }

    /// `None` if the listing is too long for a record.
    pub(super) fn seal(&self, listing: &SignedListing) -> Option<Vec<u8>> {
        let plain = cbor::encode(listing);
        let nonce = Hash::of_parts("pocketmesh lookup 2 nonce", &[&self.0.0, &plain]);
        let nonce = nonce.0.first_chunk::<NONCE_BYTES>()?;
        let sealed = self.cipher().encrypt(nonce.into(), &plain[..]);
        Some([&nonce[..], &sealed.ok()?].concat()).filter(|it| it.len() <= RECORD_BYTES_MAX)
    }

    pub(super) fn open(&self, record: &[u8]) -> Option<SignedListing> {
        let (nonce, sealed) = record.split_first_chunk::<NONCE_BYTES>()?;
        let opened = self.cipher().decrypt(nonce.into(), sealed);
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
    fn only_its_reader_finds_and_opens_a_record() {
        let listing = Listing {
            public: vec!["/ip4/11.22.33.44/tcp/1".parse().unwrap()],
            ..Listing::default()
        };
        let mut book = AddressBook::default();
        book.publish(&identity::keypair([1; 32].into()), &listing);
        let signed = book.signed().next().unwrap();
        let [ana, ben, removed] = [1, 2, 3].map(|seed| Key::from_seed(&[seed; 32]));
        let mesh = PeerId([9; 32]);
        let written = Secret::to(&ben.peer(), &ana, &mesh).unwrap();
        let record = written.seal(signed).unwrap();
        assert!(!record.windows(4).any(|it| it == [11, 22, 33, 44]));

        let place = |secret: &Secret| secret.signer().verifying_key().to_bytes();
        let read = Secret::by(&ana.peer(), &ben, &mesh).unwrap();
        assert_eq!(place(&read), place(&written));
        assert_eq!(read.open(&record).as_ref(), Some(signed));
        assert_eq!(read.open(&record[..7]), None);
        for other in [
            Secret::by(&ana.peer(), &removed, &mesh),
            Secret::by(&ben.peer(), &ana, &mesh),
            Secret::by(&ana.peer(), &ben, &PeerId([8; 32])),
        ] {
            let other = other.unwrap();
            assert_ne!(place(&other), place(&written));
            assert_eq!(other.open(&record), None);
        }
    }
}
