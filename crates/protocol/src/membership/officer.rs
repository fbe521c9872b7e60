//! What the founder and the deputies of a closed mesh sign. specs/membership.md §5.
//!
//! Nothing here changes the [`Roll`]: each method returns the statements that would.

use super::{members::Members, roll::Roll};
use alloc::{collections::BTreeSet, string::String, vec::Vec};
use core::time::Duration;
use pocketmesh_types::{Hash, PeerId, UnixTime};
use pocketmesh_wire::{
    Key, Signer,
    invitation::{Terms, Ticket},
    membership::{Fact, Statement},
};

/// The time that the last entries of an invitation have to reach an officer. *Guess*.
const ENTRIES_WITHIN: Duration = Duration::from_secs(24 * 3600);

/// Why a command was refused, and what the owner can do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error(
        "this mesh is open, so it has no list of members: `pocketmesh deny add` keeps a peer from \
         this device, and `pocketmesh mesh create NAME --closed` starts a closed mesh"
    )]
    Open,
    #[error("only the founder and the deputies can do that: `pocketmesh mesh members` names them")]
    NoOfficer,
    #[error(
        "only the founder can name, dismiss or remove a deputy: use the founder's device, or run \
         `pocketmesh mesh recover` with the twelve words"
    )]
    NotFounder,
    #[error("`{0}` names no single member: `pocketmesh mesh members` shows the names")]
    NoMember(String),
    #[error(
        "no member is connected, so what the deputy has decided lately would be undone: wait for \
         one, or use `pocketmesh mesh remove --stolen`"
    )]
    Alone,
    #[error("that would remove this device: run the command on another one")]
    OwnDevice,
    #[error("the mesh has no room for further statements: its founder has to start another")]
    Full,
}

/// A device that may sign for its mesh.
pub struct Officer<'a> {
    pub roll: &'a Roll,
    pub members: &'a Members,
    pub me: PeerId,
    /// The key of the mesh, or that of this device if it is a deputy.
    pub key: &'a Key,
    /// Whether no member is connected, so that the roll may be out of date.
    pub is_alone: bool,
}

impl Officer<'_> {
    fn is_founder(&self) -> bool {
        self.key.peer() == self.roll.mesh()
    }

    fn sign(&self, fact: Fact) -> Statement {
        Statement::sign(&self.roll.mesh(), fact, self.key)
    }

    pub fn invite(&self, secret: Hash, terms: Terms) -> Ticket {
        let office = self.roll.office(&self.key.peer());
        Ticket::issue(self.roll.mesh(), secret, terms, self.key, office)
    }

    /// Confirms all entries, so that they outlast their invitations.
    pub fn confirm(&self) -> Vec<Statement> {
        let entries = self.roll.places().filter(|place| !place.is_confirmed);
        let facts = entries.map(|place| Fact::Member {
            ticket: place.ticket,
            peer: place.peer,
            name: place.name,
            owner: place.owner,
        });
        facts.map(|fact| self.sign(fact)).collect()
    }

    /// Removes all devices and invitations of the owner with this name, or else one device.
    pub fn remove(&self, wanted: &str, now: UnixTime) -> Result<Vec<Statement>, Refusal> {
        let places = || self.roll.places().filter(|place| !place.is_removed);
        let used = places().map(|it| (it.ticket, it.owner));
        let unused = self.roll.vacancies().map(|it| (it.ticket, it.owner));
        let of_owner = used.chain(unused).filter(|(_, owner)| owner == wanted);
        let mut removals: BTreeSet<_> = of_owner.map(|(ticket, _)| (ticket, None)).collect();
        if removals.is_empty() {
            let peer = self.find(wanted)?;
            let of_peer = places().filter(|place| place.peer == peer);
            removals.extend(of_peer.map(|place| (place.ticket, Some(peer))));
        }
        let is_covered = |ticket, peer| {
            removals.contains(&(ticket, None)) || removals.contains(&(ticket, Some(peer)))
        };
        let mut statements = Vec::new();
        for place in places().filter(|place| is_covered(place.ticket, place.peer)) {
            if place.peer == self.me {
                return Err(Refusal::OwnDevice);
            }
            if self.roll.is_deputy(&place.peer) {
                statements.extend(self.set_office(place.peer, false, now)?);
            }
        }
        for &(ticket, peer) in &removals {
            statements.push(self.sign(Fact::Removal { ticket, peer }));
        }
        Ok(statements)
    }

    pub fn find(&self, wanted: &str) -> Result<PeerId, Refusal> {
        let found = self.members.find(wanted);
        found.ok_or_else(|| Refusal::NoMember(wanted.into()))
    }

    /// Withdraws the invitations that have expired with places left.
    pub fn close_expired(&self, now: UnixTime) -> Vec<Statement> {
        let expired = self
            .roll
            .vacancies()
            .filter(|it| it.expires + ENTRIES_WITHIN < now);
        // No device has the id of a ticket, so this removes none.
        let removals = expired.map(|it| Fact::Removal {
            ticket: it.ticket,
            peer: Some(it.ticket),
        });
        removals.map(|fact| self.sign(fact)).collect()
    }

    /// Makes a device a deputy, or dismisses it.
    pub fn set_office(
        &self,
        peer: PeerId,
        is_deputy: bool,
        now: UnixTime,
    ) -> Result<Vec<Statement>, Refusal> {
        let office = self.office(peer, is_deputy, now)?;
        if !is_deputy && self.is_alone {
            return Err(Refusal::Alone);
        }
        // A dismissal voids all that the deputy has signed. Its decisions stay, under the founder's key.
        let taken_over = self.roll.decided_by(peer).filter(|_| !is_deputy).cloned();
        Ok(taken_over.chain([office]).map(|it| self.sign(it)).collect())
    }

    /// Dismisses and removes a deputy. Of its decisions, only those stay that merely confirm the
    /// invitations of others.
    pub fn disown(&self, wanted: &str, now: UnixTime) -> Result<Vec<Statement>, Refusal> {
        let peer = self.find(wanted)?;
        if peer == self.me {
            return Err(Refusal::OwnDevice);
        }
        let office = self.office(peer, false, now)?;
        let is_confirmation = |fact: &&Fact| {
            let Fact::Member { ticket, owner, .. } = fact else {
                return false;
            };
            self.roll.invitation(*ticket).is_some_and(|invitation| {
                invitation.signer != peer
                    && matches!(&invitation.fact, Fact::Invitation { owner: invited, .. } if invited == owner)
            })
        };
        let taken_over = self.roll.decided_by(peer).filter(is_confirmation).cloned();
        let places = self.roll.places().filter(|place| place.peer == peer);
        let removals = places.map(|place| Fact::Removal {
            ticket: place.ticket,
            peer: Some(peer),
        });
        let facts = taken_over.chain([office]).chain(removals);
        Ok(facts.map(|fact| self.sign(fact)).collect())
    }

    fn office(&self, peer: PeerId, is_deputy: bool, now: UnixTime) -> Result<Fact, Refusal> {
        if !self.is_founder() {
            return Err(Refusal::NotFounder);
        }
        let before = match self.roll.office(&peer).map(|office| &office.fact) {
            Some(Fact::Office { serial, .. }) => *serial,
            _ => 0,
        };
        Ok(Fact::Office {
            peer,
            // With the clock in it, the number rises even if the journal is lost.
            serial: before.saturating_add(1).max(now.0),
            is_deputy,
        })
    }
}
