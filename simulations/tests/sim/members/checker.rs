//! Nobody talks to a device without a valid invitation, or to one of whose removal it has heard. And
//! each device counts as the owner that its inviter has named. specs/protocol/membership.md.

use super::world::id;
use pocketmesh_types::{PeerId, Prefix};
use pocketmesh_wire::membership::{Fact, Statement};
use std::collections::{BTreeMap, BTreeSet};

pub enum Seen<'a> {
    /// `owner` is `None` if the invitation is forged, or has expired.
    Installed {
        at: usize,
        owner: Option<&'a str>,
    },
    Connected {
        at: usize,
        other: usize,
        group: Option<Prefix>,
    },
    Received {
        at: usize,
        from: usize,
    },
    Stored {
        at: usize,
        statements: &'a [Statement],
    },
}

#[derive(Default)]
pub struct Checker {
    owners: BTreeMap<usize, String>,
    /// For each device, the removals on its disk, with their signers.
    removals: BTreeMap<(usize, PeerId), PeerId>,
    /// Those that were ever named as deputies. A removal may spare them.
    deputies: BTreeSet<PeerId>,
    /// Those that were ever dismissed. Their removals may be void.
    dismissed: BTreeSet<PeerId>,
    pub violations: Vec<String>,
}

impl Checker {
    pub fn observe(&mut self, seen: Seen<'_>) {
        match seen {
            Seen::Installed { at, owner } => {
                self.owners.extend(owner.map(|owner| (at, owner.into())));
                self.removals.retain(|(_, removed), _| *removed != id(at));
            }
            Seen::Connected { at, other, group } => {
                let owner = self.owners.get(&other).map(|it| Prefix::of_owner(it));
                if owner.is_some() && group != owner {
                    self.add(format!("{at} does not count {other} as its owner"));
                }
                self.check_talk(at, other);
            }
            Seen::Received { at, from } => self.check_talk(at, from),
            Seen::Stored { at, statements } => {
                statements.iter().for_each(|it| self.on_stored(at, it));
            }
        }
    }

    fn on_stored(&mut self, at: usize, statement: &Statement) {
        match statement.fact {
            Fact::Office {
                peer, is_deputy, ..
            } => {
                self.deputies.insert(peer);
                self.dismissed.extend((!is_deputy).then_some(peer));
            }
            Fact::Removal {
                peer: Some(peer), ..
            } => _ = self.removals.insert((at, peer), statement.signer),
            _ => {}
        }
    }

    fn check_talk(&mut self, at: usize, other: usize) {
        let is_removed = self.removals.get(&(at, id(other))).is_some_and(|signer| {
            !self.dismissed.contains(signer) && !self.deputies.contains(&id(other))
        });
        if !self.owners.contains_key(&other) {
            self.add(format!(
                "{at} talks to {other}, which has no valid invitation"
            ));
        } else if is_removed {
            self.add(format!(
                "{at} talks to {other}, of whose removal it has heard"
            ));
        }
    }

    pub fn add(&mut self, violation: String) {
        self.violations.push(violation);
    }
}
