//! What a stolen device has done to a mesh, or could do, and the statements that undo it.
//! specs/protocol/membership.md §5.

use super::member_list::{MemberList, Place};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use pocketmesh_types::{Hash, PeerId};
use pocketmesh_wire::membership::{Fact, Statement};

/// All that one key has signed, before or after it was stolen: a thief can date statements back.
pub struct Theft<'a> {
    roll: &'a MemberList,
    thief: PeerId,
    /// The tickets of its invitations.
    invited: BTreeSet<PeerId>,
    /// The tickets and devices of the places that it has granted.
    granted: BTreeSet<(PeerId, PeerId)>,
    /// What its removals name.
    removed: BTreeSet<(PeerId, Option<PeerId>)>,
    /// The places of each device.
    places: BTreeMap<PeerId, Vec<Place>>,
}

impl<'a> Theft<'a> {
    /// `None` if the deputy was dismissed before this device heard of it.
    pub fn of(roll: &'a MemberList, thief: PeerId) -> Option<Self> {
        let mut theft = Self {
            roll,
            thief,
            invited: BTreeSet::new(),
            granted: BTreeSet::new(),
            removed: BTreeSet::new(),
            places: BTreeMap::new(),
        };
        let mut is_known = roll.office(&thief).is_none() || roll.is_stolen(&thief);
        let mut owners = BTreeMap::new();
        for statement in roll.ever() {
            match &statement.fact {
                Fact::Office {
                    peer, is_deputy, ..
                } => is_known |= *is_deputy && *peer == thief,
                Fact::Invitation { ticket, owner, .. } if statement.signer != thief => {
                    owners.insert(*ticket, owner);
                }
                _ => {}
            }
        }
        for statement in roll.ever().filter(|it| it.signer == thief) {
            match statement.fact {
                Fact::Invitation { ticket, .. } if ticket != roll.mesh() => {
                    theft.invited.insert(ticket);
                }
                // It may merely have confirmed the guest of another admin.
                Fact::Member {
                    ticket,
                    peer,
                    ref owner,
                    ..
                } if owners.get(&ticket) != Some(&owner) => {
                    theft.granted.insert((ticket, peer));
                }
                Fact::Removal { ticket, peer } => _ = theft.removed.insert((ticket, peer)),
                _ => {}
            }
        }
        theft.add_places();
        is_known.then_some(theft)
    }

    fn add_places(&mut self) {
        let mut tickets = BTreeSet::new();
        for place in self.roll.places() {
            tickets.insert(place.ticket);
            self.places.entry(place.peer).or_default().push(place);
        }
        for first in self.invited.clone() {
            let next = |ticket: &PeerId| Some(successor(*ticket)).filter(|it| tickets.contains(it));
            self.invited
                .extend(core::iter::successors(Some(first), next));
        }
    }

    /// The other deputies that are members only by the thief's word.
    pub fn deputies(&self) -> impl Iterator<Item = PeerId> {
        let ends = |place: &Place| self.is_tainted(place) || self.removals(place).next().is_some();
        let guests = self.places.iter().filter(move |(_, places)| {
            places.iter().any(|it| self.is_tainted(it)) && places.iter().all(ends)
        });
        guests
            .map(|(&peer, _)| peer)
            .filter(|peer| *peer != self.thief && self.roll.is_deputy(peer))
    }

    /// What the founder has to sign, before the dismissal voids the thief's own statements.
    pub fn repairs(&self) -> Vec<Fact> {
        let invitations = self.invited.iter();
        let mut facts =
            Vec::from_iter(invitations.map(|&ticket| Fact::Removal { ticket, peer: None }));
        // Its confirmations of others' guests stay.
        let members = self
            .roll
            .decided_by(self.thief)
            .filter(|fact| match **fact {
                Fact::Member { ticket, peer, .. } => !self.granted.contains(&(ticket, peer)),
                _ => false,
            });
        facts.extend(members.cloned());
        facts.extend(self.withdrawals());
        for places in self.places.values() {
            facts.extend(self.repairs_of(places));
        }
        facts
    }

    /// The invitations of the device's owner may lie on it, and would admit a new key. Those that
    /// look closed count too: the thief's own withdrawals end with its dismissal.
    fn withdrawals(&self) -> impl Iterator<Item = Fact> {
        let places = self.places.get(&self.thief).into_iter().flatten();
        let owners = BTreeSet::from_iter(places.map(|place| &place.owner));
        self.roll.ever().filter_map(move |it| match &it.fact {
            Fact::Invitation { ticket, owner, .. } if owners.contains(owner) => {
                Some(Fact::withdrawal(*ticket))
            }
            _ => None,
        })
    }

    /// The repairs for the places of one device. If anybody else has ever removed it, the thief's
    /// removals of it stand: statements do not show which came last.
    fn repairs_of(&self, places: &[Place]) -> Vec<Fact> {
        let is_last = |place: &&Place| places.iter().all(|it| it.ticket != successor(place.ticket));
        let places = || places.iter().filter(is_last);
        let stays_out = places().any(|place| {
            let is_barred = self
                .roll
                .removals(successor(place.ticket), place.peer)
                .next()
                .is_some();
            is_barred || self.removals(place).any(|it| !self.is_by_thief(it))
        });
        let mut facts = Vec::new();
        for place in places() {
            let (ticket, peer) = (successor(place.ticket), place.peer);
            let is_removed = self.removals(place).next().is_some();
            let is_tainted = self.is_tainted(place);
            let would_end = self.removals(place).any(|it| it.signer == self.thief);
            if (is_tainted || would_end) && !self.invited.contains(&place.ticket) {
                facts.push(place.removal());
            }
            if is_removed && is_tainted {
                // The deputy that has removed it before may turn out to be stolen too.
                facts.push(Fact::Removal {
                    ticket,
                    peer: Some(peer),
                });
            } else if is_removed && !stays_out {
                // With a new place, no later removal of it looks like that of the thief.
                let (name, owner) = (place.name.clone(), place.owner.clone());
                facts.push(Fact::Member {
                    ticket,
                    peer,
                    name,
                    owner,
                });
            }
        }
        facts
    }

    fn is_tainted(&self, place: &Place) -> bool {
        place.peer == self.thief
            || self.invited.contains(&place.ticket)
            || self.granted.contains(&(place.ticket, place.peer))
    }

    fn removals(&self, place: &Place) -> impl Iterator<Item = &Statement> {
        self.roll.removals(place.ticket, place.peer)
    }

    fn is_by_thief(&self, removal: &Statement) -> bool {
        let Fact::Removal { ticket, peer } = removal.fact else {
            return false;
        };
        [self.thief, self.roll.mesh()].contains(&removal.signer)
            && self.removed.contains(&(ticket, peer))
    }
}

/// Stands for the ticket of a place that is given back. Nobody has its secret.
fn successor(ticket: PeerId) -> PeerId {
    PeerId(Hash::of_parts("pocketmesh successor 1", &[&ticket.0]).0)
}
