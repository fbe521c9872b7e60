//! What the founder and the deputies of a closed mesh sign. specs/protocol/membership.md §5.
//!
//! Nothing here changes the [`MemberList`]: each method returns the statements that would.

use super::{
    guests::{Directory, Person},
    member_list::{MemberList, Place, STOLEN_SERIAL, Vacancy},
    members::Members,
    refusal::Refusal,
    theft::Theft,
};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::time::Duration;
use pocketmesh_types::{Hash, PeerId, UnixTime};
use pocketmesh_wire::{
    Key, Signer,
    invitation::{Terms, Ticket},
    membership::{Fact, Note, Statement},
};

/// The time that the last entries of an invitation have to reach an admin. *Guess*.
const ENTRIES_WITHIN: Duration = Duration::from_secs(24 * 3600);

/// A device that may sign for its mesh.
pub struct Admin<'a> {
    pub roll: &'a MemberList,
    pub members: &'a Members,
    pub me: PeerId,
    /// The key of the mesh, or that of this device if it is a deputy.
    pub key: &'a Key,
    /// Whether no member is connected, so that the member list may be out of date.
    pub is_alone: bool,
}

impl Admin<'_> {
    fn is_founder(&self) -> bool {
        self.key.peer() == self.roll.mesh()
    }

    fn sign(&self, fact: Fact) -> Statement {
        Statement::sign(&self.roll.mesh(), fact, self.key)
    }

    fn directory(&self) -> Directory<'_> {
        Directory {
            roll: self.roll,
            members: self.members,
            me: self.me,
        }
    }

    /// Returns the ticket, and all that the members have to know of it.
    pub fn invite(
        &self,
        secret: Hash,
        terms: Terms,
        person: &Person,
    ) -> Result<(Ticket, Vec<Statement>), Refusal> {
        let guest = self
            .directory()
            .guest(&terms, person, Hash::of(&secret.0))?;
        let owner = guest.owner;
        let office = self.roll.office(&self.key.peer());
        let terms = Terms { owner, ..terms };
        let ticket = Ticket::issue(self.roll.mesh(), secret, terms, self.key, office);
        let notes = guest.replaced.iter().map(|old| Note::Replaces {
            ticket: ticket.id(),
            place: old.id(),
        });
        let mut statements = ticket.statements();
        statements.extend(notes.map(|note| self.sign(note.fact())));
        Ok((ticket, statements))
    }

    /// Confirms all entries, so that they outlast their invitations.
    pub fn confirm(&self) -> Vec<Statement> {
        // A deputy that enters again may have been dismissed without hearing of it.
        let may_confirm = |peer| peer != self.me || self.is_founder();
        let entries = self.roll.places().filter(|it| !it.is_confirmed);
        entries
            .filter(|it| !it.is_undecided && may_confirm(it.peer))
            .map(|place| self.sign(place.confirmation()))
            .collect()
    }

    /// Removes the devices whose replacements have entered. Only the inviter does that, so that
    /// the removal is undone if the inviter turns out to be stolen.
    pub fn retire_replaced(&self) -> Vec<Statement> {
        let valid = Vec::from_iter(self.roll.places().filter(Place::is_valid));
        let mut replacements = BTreeMap::new();
        for new in &valid {
            let notes = self.roll.replaced_by(new.ticket);
            let own = notes.filter(|(_, signer)| *signer == self.key.peer());
            replacements.extend(own.map(|(old, _)| (old, new)));
        }
        let is_replaced = |old: &&Place| {
            let new = replacements.get(&old.id());
            new.is_some_and(|new| new.peer != old.peer && new.owner == old.owner)
        };
        let replaced = valid.iter().filter(is_replaced);
        let removals = replaced.filter(|it| it.peer != self.me && !self.roll.is_deputy(&it.peer));
        self.noting_places(removals.map(|it| self.sign(it.removal())).collect())
    }

    /// Makes a member of a device whose entry has crossed the closing of its invitation.
    pub fn admit(&self, wanted: &str) -> Result<Vec<Statement>, Refusal> {
        let peer = self.members.find_undecided(wanted);
        let peer = peer.ok_or_else(|| Refusal::NotUndecided(wanted.into()))?;
        let place = &self.members.undecided()[&peer].place;
        let facts = [place.admission(), place.confirmation()];
        Ok(facts.map(|fact| self.sign(fact)).into())
    }

    /// Adds confirmations for the undecided devices that these statements remove. Their entries
    /// would be dropped, and a member that has served one would not see its removal.
    pub fn keeping_removed(&self, mut statements: Vec<Statement>) -> Vec<Statement> {
        let is_removed = |place: &Place| {
            statements.iter().any(|it| {
                matches!(it.fact, Fact::Removal { ticket, peer }
                    if ticket == place.ticket && peer.is_none_or(|it| it == place.peer))
            })
        };
        let entries = self.roll.places().filter(|it| !it.is_confirmed);
        let removed = Vec::from_iter(entries.filter(is_removed));
        statements.extend(removed.iter().map(|it| self.sign(it.confirmation())));
        statements
    }

    /// Adds who has entered with each invitation that these statements close before it is used up.
    /// Any other device of such an invitation has entered without this admin's knowledge.
    pub fn noting_places(&self, statements: Vec<Statement>) -> Vec<Statement> {
        let closed = statements.iter().filter_map(|it| match it.fact {
            Fact::Removal { ticket, peer } => peer.and(Some(ticket)),
            _ => None,
        });
        let closed = BTreeSet::from_iter(closed.filter(|&it| self.roll.room_in(it) > Some(0)));
        if closed.is_empty() {
            return statements;
        }
        let known = self.roll.places().filter(|it| closed.contains(&it.ticket));
        let admissions = known.filter(|it| !it.is_undecided).map(|it| it.admission());
        let closings = closed.iter().map(|&ticket| Note::Closed { ticket }.fact());
        let notes = admissions.chain(closings).map(|fact| self.sign(fact));
        notes.chain(statements).collect()
    }

    /// Removes all devices and invitations of the owner with this name, or else one device.
    pub fn remove(&self, wanted: &str, now: UnixTime) -> Result<Vec<Statement>, Refusal> {
        // Removals spare a deputy, also those of places that it had under earlier owners.
        let is_current = |place: &Place| {
            self.roll
                .removals(place.ticket, place.peer)
                .next()
                .is_none()
                || self.members.iter().any(|(_, it)| it.place == *place)
        };
        let places = || {
            self.roll
                .places()
                .filter(|it| !it.is_removed && is_current(it))
        };
        let used = places().map(|it| (it.ticket, it.owner));
        let unused = self.roll.vacancies().map(|it| (it.ticket, it.owner));
        let id = self.members.owners().find(wanted);
        let of_owner = used.chain(unused).filter(|(_, it)| Some(&**it) == id);
        let mut tickets: BTreeSet<PeerId> = of_owner.map(|(ticket, _)| ticket).collect();
        if tickets.is_empty() {
            // Its devices were removed one by one.
            let past = self.roll.places().filter(|it| Some(&*it.owner) == id);
            tickets.extend(past.map(|it| it.ticket));
            tickets.retain(|&it| it != self.roll.mesh() && !self.roll.is_removed_whole(it));
        }
        let owned = places().filter(|place| tickets.contains(&place.ticket));
        let mut devices: BTreeSet<PeerId> = owned.map(|place| place.peer).collect();
        if tickets.is_empty() {
            let undecided = |refusal| self.members.find_undecided(wanted).ok_or(refusal);
            let device = self.find(wanted).or_else(undecided)?;
            self.check_others_are_known(device)?;
            devices.insert(device);
        }
        if devices.contains(&self.me) {
            return Err(Refusal::OwnDevice);
        }
        let mut statements = Vec::new();
        for &deputy in devices.iter().filter(|peer| self.roll.is_deputy(peer)) {
            statements.extend(self.set_office(deputy, false, now)?);
        }
        // A device may have entered under several owners.
        let others =
            places().filter(|it| devices.contains(&it.peer) && !tickets.contains(&it.ticket));
        let whole = tickets
            .iter()
            .map(|&ticket| Fact::Removal { ticket, peer: None });
        let removals = whole.chain(others.map(|place| place.removal()));
        statements.extend(removals.map(|fact| self.sign(fact)));
        Ok(statements)
    }

    /// A removal closes the device's invitations. That shuts out every device which has used one of
    /// them without this admin's knowledge.
    fn check_others_are_known(&self, device: PeerId) -> Result<(), Refusal> {
        let mut open = self.roll.vacancies();
        match open.find(|it| self.is_alone && self.roll.holds(it.ticket, device)) {
            Some(vacancy) => {
                let owner = self.members.owners().label(&vacancy.owner);
                Err(Refusal::MayHitOthers(owner.into()))
            }
            None => Ok(()),
        }
    }

    pub fn find(&self, wanted: &str) -> Result<PeerId, Refusal> {
        let found = self.members.find(wanted);
        found.ok_or_else(|| Refusal::NoMember(wanted.into()))
    }

    /// Withdraws the invitations that have expired with places left.
    pub fn close_expired(&self, now: UnixTime) -> Vec<Statement> {
        self.close(|it| it.expires + ENTRIES_WITHIN < now)
    }

    /// Withdraws this admin's own invitations for the owners of devices whose theft it has just
    /// `heard` of. They are older than that news, and the founder may not have known of them.
    pub fn close_after_thefts(&self, heard: &[Statement]) -> Vec<Statement> {
        let stolen = heard.iter().filter_map(|it| match it.fact {
            Fact::Office { peer, .. } if self.roll.is_stolen(&peer) => Some(peer),
            _ => None,
        });
        let stolen = BTreeSet::from_iter(stolen);
        if stolen.is_empty() {
            return Vec::new();
        }
        let places = self.roll.places().filter(|it| stolen.contains(&it.peer));
        let owners = BTreeSet::from_iter(places.map(|it| it.owner));
        let signer = |ticket| self.roll.invitation(ticket).map(|it| it.signer);
        self.noting_places(
            self.close(|it| {
                owners.contains(&it.owner) && signer(it.ticket) == Some(self.key.peer())
            }),
        )
    }

    /// Withdraws the invitations of an owner. Its devices stay.
    pub fn withdraw(&self, owner: &str) -> Result<Vec<Statement>, Refusal> {
        let id = self.members.owners().find(owner);
        let statements = self.close(|it| Some(&*it.owner) == id);
        if statements.is_empty() {
            return Err(Refusal::NoInvitation(owner.into()));
        }
        Ok(statements)
    }

    fn close(&self, which: impl Fn(&Vacancy) -> bool) -> Vec<Statement> {
        let open = self.roll.vacancies().filter(which);
        open.map(|it| self.sign(Fact::withdrawal(it.ticket)))
            .collect()
    }

    /// Makes a device a deputy, or dismisses it.
    pub fn set_office(
        &self,
        peer: PeerId,
        is_deputy: bool,
        now: UnixTime,
    ) -> Result<Vec<Statement>, Refusal> {
        let office = self.office(peer, is_deputy, now)?;
        if is_deputy {
            Ok(Vec::from([self.sign(office)]))
        } else if self.is_alone {
            Err(Refusal::Alone)
        } else {
            Ok(self.dismiss(peer, office))
        }
    }

    /// A dismissal voids all that the deputy has signed. Its decisions stay, under the founder's key.
    fn dismiss(&self, peer: PeerId, office: Fact) -> Vec<Statement> {
        // Otherwise they would be good again after another appointment.
        let mut statements = self.close(|vacancy| {
            let invitation = self.roll.invitation(vacancy.ticket);
            invitation.is_some_and(|it| it.signer == peer)
        });
        let facts = self.roll.decided_by(peer).cloned().chain([office]);
        statements.extend(facts.map(|fact| self.sign(fact)));
        statements
    }

    /// Removes a stolen device permanently, with its guests and the open invitations of its owner,
    /// and undoes its removals. It may be out already.
    pub fn disown(&self, wanted: &str, now: UnixTime) -> Result<Vec<Statement>, Refusal> {
        let peer = self.find_stolen(wanted)?;
        if peer == self.me {
            return Err(Refusal::OwnDevice);
        }
        if !self.is_founder() {
            return Err(Refusal::NotFounder);
        }
        let theft = Theft::of(self.roll, peer).ok_or(Refusal::NoRecord)?;
        let mut statements = Vec::new();
        for deputy in theft.deputies().filter(|&deputy| deputy != self.me) {
            statements.extend(self.dismiss(deputy, self.office(deputy, false, now)?));
        }
        let dismissal = Fact::Office {
            peer,
            serial: STOLEN_SERIAL,
            is_deputy: false,
        };
        let facts = theft.repairs().into_iter().chain([dismissal]);
        statements.extend(facts.map(|fact| self.sign(fact)));
        Ok(statements)
    }

    /// Among several devices of an owner, removed or not, only a deputy can be meant. Otherwise the
    /// owner's name could hit the device that has replaced the stolen one.
    fn find_stolen(&self, wanted: &str) -> Result<PeerId, Refusal> {
        let named = self.directory().called(wanted);
        let mut peers: BTreeSet<PeerId> = named.map(|place| place.peer).collect();
        peers.extend(self.members.find(wanted));
        peers.extend(self.members.find_undecided(wanted));
        if peers.len() > 1 {
            peers.retain(|peer| self.roll.was_deputy(peer));
        }
        let only = peers.pop_first().filter(|_| peers.is_empty());
        only.ok_or_else(|| Refusal::NoMember(wanted.into()))
    }

    fn office(&self, peer: PeerId, is_deputy: bool, now: UnixTime) -> Result<Fact, Refusal> {
        if !self.is_founder() {
            return Err(Refusal::NotFounder);
        }
        Ok(Fact::Office {
            peer,
            // With the clock in it, the number rises even if the journal is lost.
            serial: self.roll.serial(&peer).saturating_add(1).max(now.0),
            is_deputy,
        })
    }
}
