//! Takes listings to the hash table outside the mesh, and back. specs/protocol/nat.md §7.

use super::Driver;
use crate::{
    address_book::SignedListing,
    connectivity::{Event, Round},
    handle::Shared,
    lookup::{Client, Report, Secret, Visit},
};
use pocketmesh_types::PeerId;
use pocketmesh_wire::Key;
use std::{collections::BTreeMap, sync::Arc};

/// The keys of records, and the task that reads and writes them.
pub(super) struct Lookups {
    pub(super) client: Client,
    device: Key,
    /// Who has invited this device, and the secret with which it asks to be let in.
    pub(super) invitation: Option<(PeerId, Key)>,
    /// The last listing of a stranger under each key. One that has not changed is not dialled anew.
    replies: BTreeMap<PeerId, SignedListing>,
}

impl Lookups {
    pub(super) fn new(seed: &[u8; 32], shared: Arc<Shared>) -> Self {
        Self {
            client: Client::start(shared),
            device: Key::from_seed(seed),
            invitation: None,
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
        let mesh = &settings.mesh;
        let mut reads = Vec::new();
        let mut writes = Vec::new();
        for writer in &round.keys {
            reads.extend(Secret::by(writer, &lookups.device, mesh).map(|it| (*writer, it)));
        }
        for reader in &round.readers {
            writes.extend(Secret::to(reader, &lookups.device, mesh));
        }
        // The inviter knows this device only by its invitation.
        if let Some((inviter, ticket)) = &lookups.invitation {
            if round.keys.contains(inviter) {
                reads.extend(Secret::by(inviter, ticket, mesh).map(|it| (*inviter, it)));
            }
            if round.replies {
                writes.extend(Secret::to(inviter, ticket, mesh));
            }
        }
        let book = self.shared.book.lock();
        lookups.client.visit(Visit {
            own: book
                .signed()
                .find(|it| it.peer() == self.shared.me)
                .cloned(),
            reads,
            writes,
            is_last: self.config.frugal,
            nodes: settings.nodes,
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
