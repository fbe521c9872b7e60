//! The addresses of a locker's keepers. Each keeper holds all, so that one leads to the others
//! where no hash table does.

use crate::format::papers::Papers;
use pocketmesh_types::{Bytes, PeerId, limits, rental::Place};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// With their longest addresses, this many peers fill two thirds of a message.
const PEERS_MAX: usize = 128;

/// Binary multiaddrs by peer. They are hints: a dial verifies who answers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contacts(pub BTreeMap<PeerId, Vec<Bytes>>);

impl Contacts {
    /// Keeps only the holders that `papers` name, and fills their free slots from `older`.
    pub(crate) fn fill(&mut self, older: &Self, papers: &Papers) {
        let newer = std::mem::take(self);
        let places = papers.sets().iter().rev().flat_map(|set| &set.places);
        for peer in places.flat_map(Place::holders) {
            let mut addresses = Vec::new();
            for address in [&newer, older]
                .into_iter()
                .filter_map(|it| it.0.get(&peer))
                .flatten()
            {
                if addresses.len() < limits::CONTACTS_MAX
                    && address.len() <= limits::CONTACT_BYTES_MAX
                    && !addresses.contains(address)
                {
                    addresses.push(address.clone());
                }
            }
            if !addresses.is_empty() && self.0.len() < PEERS_MAX {
                self.0.insert(peer, addresses);
            }
        }
    }
}
