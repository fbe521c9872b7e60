//! Takes listings to the hash table outside the mesh, and back. specs/protocol/nat.md §7.

use super::Driver;
use crate::{
    address_book::SignedListing,
    connectivity::{Event, Round},
    lookup::{Client, Report, Visit},
};
use n0_mainline::SigningKey;
use pocketmesh_types::PeerId;
use std::collections::BTreeMap;

/// The keys of records, and the task that reads and writes them.
pub(super) struct Lookups {
    pub(super) client: Client,
    device: SigningKey,
    /// The secret of the invitation with which this device asks to be let in.
    pub(super) ticket: Option<SigningKey>,
    /// The last listing of a stranger under each key. One that has not changed is not dialled anew.
    replies: BTreeMap<PeerId, SignedListing>,
}

impl Lookups {
    pub(super) fn new(seed: &[u8; 32]) -> Self {
        Self {
            client: Client::start(),
            device: SigningKey::from_bytes(seed),
            ticket: None,
            replies: BTreeMap::new(),
        }
    }
}

impl Driver {
    pub(super) fn look_up(&mut self, round: Round) {
        let Some(settings) = self.config.lookup.clone() else {
            return;
        };
        let lookups = &mut self.lookups;
        let is_wanted =
            |key: &PeerId| round.keys.contains(key) || settings.invitations.contains(key);
        if !round.keys.is_empty() {
            lookups.replies.retain(|key, _| is_wanted(key));
        }
        let device = round.publishes.then_some(&lookups.device);
        let ticket = lookups.ticket.as_ref().filter(|_| round.replies);
        let book = self.shared.book.lock();
        lookups.client.visit(Visit {
            own: book
                .signed()
                .find(|it| it.peer() == self.shared.me)
                .cloned(),
            signers: device.into_iter().chain(ticket).cloned().collect(),
            is_last: self.config.frugal,
            round,
            settings,
        });
    }

    pub(super) fn on_lookup(&mut self, report: Report) {
        match report {
            Report::Ended(outcome) => self.steer_after(Event::LookedUp(outcome)),
            Report::Found(_, signed) if self.shared.door.admits(&signed.peer()) => {
                self.on_listings(signed.peer(), vec![signed]);
            }
            // It is a newcomer's, or this device is the newcomer.
            Report::Found(key, signed) => {
                let is_new =
                    self.lookups.replies.insert(key, signed.clone()).as_ref() != Some(&signed);
                if let Some(listing) = signed.open().filter(|_| is_new) {
                    self.steer_after(Event::Reply {
                        peer: Some(signed.peer()),
                        addresses: listing.on_internet().cloned().collect(),
                    });
                }
            }
        }
    }
}
