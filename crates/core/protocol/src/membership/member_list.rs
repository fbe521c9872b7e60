//! All statements of a closed mesh that count. specs/protocol/membership.md §1, §4.
//!
//! Each statement has a [`Slot`], and of two for one slot the higher [`Rank`] stays. So peers that
//! have heard the same statements have the same member list, in whichever order they heard them.
//! Only the last place of an invitation goes to the first device, until an admin has confirmed one.

use alloc::{collections::BTreeMap, string::String, vec::Vec};
use core::cmp::Reverse;
use pocketmesh_types::{Exclusion, Hash, PeerId, UnixTime};
use pocketmesh_wire::{
    Strict,
    membership::{Fact, Note, Pass, Statement, place_id},
    message::MeshDigest,
};

/// The most statements, besides the founder's. A device with an invitation of its own needs two, and
/// a third when it is removed. They take about 5 MiB.
const STATEMENTS_MAX: usize = 1 << 14;

/// The serial of the dismissal that marks a key as stolen. Only the founder can sign an office, and
/// no appointment outranks this one.
pub(super) const STOLEN_SERIAL: u64 = u64::MAX;

const FIRST_PEER: PeerId = PeerId([0; 32]);
const LAST_PEER: PeerId = PeerId([u8::MAX; 32]);

/// What a statement is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    Office(PeerId),
    Invitation(PeerId),
    /// A ticket, and a device that has entered with it.
    Place(PeerId, PeerId),
    Removal(PeerId, Option<PeerId>),
}

/// Orders the statements of one slot: by a serial, by the signer's standing, and by the signer.
type Rank = (u64, u8, Reverse<PeerId>);

/// A device that has entered, and may have been removed since.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Place {
    pub peer: PeerId,
    pub ticket: PeerId,
    pub name: String,
    /// The id of its owner.
    pub owner: String,
    /// Whether the founder or a deputy has signed it.
    pub is_confirmed: bool,
    pub is_removed: bool,
    /// Whether its entry has crossed the closing of its invitation, and no admin has decided yet.
    pub is_undecided: bool,
}

impl Place {
    /// The statement that would end it.
    pub fn removal(&self) -> Fact {
        Fact::Removal {
            ticket: self.ticket,
            peer: Some(self.peer),
        }
    }

    /// The statement that would confirm it.
    pub fn confirmation(&self) -> Fact {
        Fact::Member {
            ticket: self.ticket,
            peer: self.peer,
            name: self.name.clone(),
            owner: self.owner.clone(),
        }
    }

    /// The statement that would keep it after the closing of its invitation.
    pub fn admission(&self) -> Fact {
        let (ticket, place) = (self.ticket, self.id());
        Note::Admitted { ticket, place }.fact()
    }

    pub fn id(&self) -> PeerId {
        place_id(self.ticket, self.peer)
    }

    /// Whether it makes its device a member.
    pub fn is_valid(&self) -> bool {
        !self.is_removed && !self.is_undecided
    }
}

/// An invitation with which devices can still enter, unless it has expired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vacancy {
    pub ticket: PeerId,
    pub owner: String,
    pub devices: usize,
    pub expires: UnixTime,
}

/// Why a statement does not count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejected {
    /// The member list has it, or a better one.
    Known,
    /// No honest peer passes such a statement on.
    NotGenuine,
    /// An honest peer may not know that yet.
    Void(Exclusion),
}

/// The statements of one mesh. The founder and the deputies are its *admins*.
#[derive(Debug)]
pub struct MemberList {
    mesh: PeerId,
    statements: BTreeMap<Slot, Statement>,
    /// Offices, and statements of deputies, that no longer count. They are never sent. They show
    /// what a deputy has done if it turns out to be stolen after its dismissal.
    past: BTreeMap<(Slot, Rank), Statement>,
}

impl Slot {
    fn of(statement: &Statement) -> Self {
        match statement.fact {
            Fact::Office { peer, .. } => Self::Office(peer),
            Fact::Invitation { ticket, .. } => Self::Invitation(ticket),
            Fact::Entry { ticket, .. } => Self::Place(ticket, statement.signer),
            Fact::Member { ticket, peer, .. } => Self::Place(ticket, peer),
            Fact::Removal { ticket, peer } => Self::Removal(ticket, peer),
        }
    }

    /// Its kind, and the keys that name it. The last one is that of a device, if there is one.
    fn name(self) -> (u8, [PeerId; 2]) {
        match self {
            Self::Office(peer) => (0, [peer; 2]),
            Self::Invitation(ticket) => (1, [ticket; 2]),
            Self::Place(ticket, peer) => (2, [ticket, peer]),
            Self::Removal(ticket, Some(peer)) => (3, [ticket, peer]),
            Self::Removal(ticket, None) => (4, [ticket; 2]),
        }
    }

    /// The part of the digest that covers it.
    fn part(self) -> usize {
        let (_, [_, key]) = self.name();
        usize::from(key.0[0]) % MeshDigest::PARTS
    }
}

fn is_entry(statement: &Statement) -> bool {
    matches!(statement.fact, Fact::Entry { .. })
}

impl MemberList {
    pub fn new(mesh: PeerId) -> Self {
        Self {
            mesh,
            statements: BTreeMap::new(),
            past: BTreeMap::new(),
        }
    }

    pub fn mesh(&self) -> PeerId {
        self.mesh
    }

    /// Whether a statement counts, or is remembered.
    pub fn has(&self, statement: &Statement) -> bool {
        let slot = Slot::of(statement);
        self.statements.get(&slot) == Some(statement)
            || self.past.contains_key(&(slot, self.rank(statement)))
    }

    /// Takes a statement if it counts. Call [`prune`](Self::prune) after the last one.
    pub fn add(&mut self, statement: &Statement) -> Result<(), Rejected> {
        if !self.is_news(statement) {
            return Err(Rejected::Known);
        }
        self.check_right(statement).map_err(Rejected::Void)?;
        // The founder can always dismiss a deputy who has filled the member list, and so make room.
        let of_others = || self.statements.values().filter(|it| it.signer != self.mesh);
        if self.statements.len() >= STATEMENTS_MAX
            && statement.signer != self.mesh
            && !self.statements.contains_key(&Slot::of(statement))
            && of_others().count() >= STATEMENTS_MAX
        {
            return Err(Rejected::Void(Exclusion::Full));
        }
        if !statement.is_genuine(&self.mesh, &Strict) {
            return Err(Rejected::NotGenuine);
        }
        self.restore(statement.clone());
        Ok(())
    }

    /// The same for a statement that was checked before.
    pub fn restore(&mut self, statement: Statement) {
        if !self.is_news(&statement) {
            return;
        }
        if let Fact::Office {
            peer,
            is_deputy: false,
            ..
        } = statement.fact
        {
            // A thief could date a statement back, so none of this key counts any longer.
            let void = self
                .statements
                .extract_if(.., |_, it| it.signer == peer && !is_entry(it));
            for (_, other) in Vec::from_iter(void) {
                self.remember(other);
            }
        }
        if let Some(replaced) = self.statements.insert(Slot::of(&statement), statement) {
            self.remember(replaced);
        }
    }

    fn remember(&mut self, statement: Statement) {
        // A replay needs each dismissal, or the statements before it would count again.
        let has_room = statement.signer == self.mesh || self.past.len() < STATEMENTS_MAX;
        if has_room && !is_entry(&statement) {
            let key = (Slot::of(&statement), self.rank(&statement));
            self.past.insert(key, statement);
        }
    }

    /// All statements, also those that no longer count.
    pub fn ever(&self) -> impl Iterator<Item = &Statement> {
        self.statements.values().chain(self.past.values())
    }

    /// The removals that name a place.
    pub fn removals(&self, ticket: PeerId, peer: PeerId) -> impl Iterator<Item = &Statement> {
        let slots = [None, Some(peer)].map(|peer| Slot::Removal(ticket, peer));
        slots.into_iter().filter_map(|it| self.statements.get(&it))
    }

    /// Drops the entries that no admin will confirm any more.
    pub fn prune(&mut self) {
        let is_void = |slot: &Slot| match *slot {
            Slot::Place(ticket, peer) => {
                let confirmed = self.entered(ticket).filter(|it| !is_entry(it));
                self.devices_of(ticket).unwrap_or(0) <= confirmed.count()
                    || self.removals(ticket, peer).next().is_some()
            }
            _ => false,
        };
        let entries = self.statements.iter().filter(|(_, it)| is_entry(it));
        let void: Vec<Slot> = entries.map(|(slot, _)| *slot).filter(is_void).collect();
        for slot in void {
            self.statements.remove(&slot);
        }
    }

    fn rank(&self, statement: &Statement) -> Rank {
        let signer = Reverse(statement.signer);
        match statement.fact {
            // If two devices of the founder disagree, the dismissal counts.
            Fact::Office {
                serial, is_deputy, ..
            } => (serial, u8::from(!is_deputy), signer),
            Fact::Entry { .. } => (0, 0, signer),
            _ if statement.signer == self.mesh => (0, 2, signer),
            _ => (0, 1, signer),
        }
    }

    fn is_news(&self, statement: &Statement) -> bool {
        let known = self.statements.get(&Slot::of(statement));
        known.is_none_or(|known| self.rank(known) < self.rank(statement))
    }

    /// Whether the signer may state this.
    fn check_right(&self, statement: &Statement) -> Result<(), Exclusion> {
        let signer = &statement.signer;
        match statement.fact {
            Fact::Entry { ticket, .. } if self.removals(ticket, *signer).next().is_some() => {
                Err(Exclusion::Withdrawn)
            }
            Fact::Entry { ticket, .. } => match self.room_in(ticket) {
                None => Err(Exclusion::Forged),
                Some(0) => Err(Exclusion::UsedUp),
                Some(_) => Ok(()),
            },
            // A deputy could list that key as a member. Its dismissal would void the whole member
            // list.
            Fact::Office { peer, .. } if peer == self.mesh => Err(Exclusion::Forged),
            _ if *signer == self.mesh => Ok(()),
            Fact::Office { .. } => Err(Exclusion::Forged),
            _ if self.is_deputy(signer) => Ok(()),
            _ if self.office(signer).is_some() => Err(Exclusion::Withdrawn),
            _ => Err(Exclusion::Forged),
        }
    }

    /// How many devices an invitation is for.
    fn devices_of(&self, ticket: PeerId) -> Option<usize> {
        match self.invitation(ticket)?.fact {
            Fact::Invitation { devices, .. } => Some(devices.into()),
            _ => None,
        }
    }

    /// How many of them have not entered, even if it is closed.
    pub fn room_in(&self, ticket: PeerId) -> Option<usize> {
        let all = self.devices_of(ticket)?;
        Some(all.saturating_sub(self.entered(ticket).count()))
    }

    /// Whether an invitation admits nobody else. Any removal closes it, or else a removed device
    /// would come back under a new key.
    pub fn is_closed(&self, ticket: PeerId) -> bool {
        let removals = Slot::Removal(ticket, None)..=Slot::Removal(ticket, Some(LAST_PEER));
        self.statements.range(removals).next().is_some()
    }

    /// Whether all devices of an invitation were removed together, as those of a removed owner are.
    pub fn is_removed_whole(&self, ticket: PeerId) -> bool {
        self.statements.contains_key(&Slot::Removal(ticket, None))
    }

    pub fn note(&self, note: Note) -> Option<&Statement> {
        let (list, item) = note.keys();
        self.statements.get(&Slot::Removal(list, Some(item)))
    }

    /// The ids of the places that the device of an invitation replaces, and who has said so.
    pub fn replaced_by(&self, ticket: PeerId) -> impl Iterator<Item = (PeerId, PeerId)> {
        let place = FIRST_PEER;
        let (list, _) = Note::Replaces { ticket, place }.keys();
        let notes = Slot::Removal(list, None)..=Slot::Removal(list, Some(LAST_PEER));
        let notes = self.statements.range(notes);
        notes.filter_map(|(slot, note)| match *slot {
            Slot::Removal(_, place) => Some((place?, note.signer)),
            _ => None,
        })
    }

    /// Whether the founder has created the mesh as one whose members give to each other.
    pub fn has_gifts(&self) -> bool {
        let note = self.note(Note::Gifts);
        note.is_some_and(|it| it.signer == self.mesh)
    }

    /// Whether the admin that has closed an invitation did not know of this place. An expiry has
    /// no note, and a stored closing may have none. Confirmed places then stay.
    fn has_crossed_closing(&self, ticket: PeerId, peer: PeerId, is_confirmed: bool) -> bool {
        let is_unnoted = || {
            let place = place_id(ticket, peer);
            self.note(Note::Closed { ticket }).is_some()
                && self.note(Note::Admitted { ticket, place }).is_none()
                && !self.is_deputy(&peer)
        };
        self.is_closed(ticket) && (!is_confirmed || is_unnoted())
    }

    pub fn invitation(&self, ticket: PeerId) -> Option<&Statement> {
        self.statements.get(&Slot::Invitation(ticket))
    }

    fn entered(&self, ticket: PeerId) -> impl Iterator<Item = &Statement> {
        let places = Slot::Place(ticket, FIRST_PEER)..=Slot::Place(ticket, LAST_PEER);
        self.statements.range(places).map(|(_, it)| it)
    }

    /// When the invitation with this ticket expires, if it is known.
    pub fn expiry(&self, ticket: PeerId) -> Option<UnixTime> {
        match self.invitation(ticket)?.fact {
            Fact::Invitation { expires, .. } => Some(expires),
            _ => None,
        }
    }

    /// The serial of a peer's office, or 0.
    pub fn serial(&self, peer: &PeerId) -> u64 {
        self.office(peer).map_or(0, |office| self.rank(office).0)
    }

    /// The newest statement that has made a peer a deputy, or has dismissed it.
    pub fn office(&self, peer: &PeerId) -> Option<&Statement> {
        self.statements.get(&Slot::Office(*peer))
    }

    pub fn is_deputy(&self, peer: &PeerId) -> bool {
        let fact = self.office(peer).map(|office| &office.fact);
        matches!(
            fact,
            Some(Fact::Office {
                is_deputy: true,
                ..
            })
        )
    }

    /// Whether a device is a deputy, or was one.
    pub fn was_deputy(&self, peer: &PeerId) -> bool {
        // A theft is marked by a dismissal, also for a device that had no office.
        self.ever().any(|statement| {
            matches!(statement.fact, Fact::Office { peer: named, serial, .. }
                if named == *peer && serial != STOLEN_SERIAL)
        })
    }

    /// Whether the founder has removed a device as stolen.
    pub fn is_stolen(&self, peer: &PeerId) -> bool {
        self.serial(peer) == STOLEN_SERIAL && !self.is_deputy(peer)
    }

    /// Whether a removal covers a device that has entered with this ticket. It spares deputies, or
    /// else two of them could remove each other. A stolen key is out, whichever ticket it has.
    pub fn is_removed(&self, ticket: PeerId, peer: PeerId) -> bool {
        let is_named = self.removals(ticket, peer).next().is_some();
        (is_named && !self.is_deputy(&peer)) || self.is_stolen(&peer)
    }

    /// A device that was invited more than once has several.
    pub fn places(&self) -> impl Iterator<Item = Place> {
        self.statements.iter().filter_map(|(slot, statement)| {
            let Slot::Place(ticket, peer) = *slot else {
                return None;
            };
            let invitation = self.invitation(ticket).map(|it| &it.fact);
            let (name, owner) = match (&statement.fact, invitation) {
                (Fact::Member { name, owner, .. }, _)
                | (Fact::Entry { name, .. }, Some(Fact::Invitation { owner, .. })) => (name, owner),
                _ => return None,
            };
            let is_confirmed = !is_entry(statement);
            let is_removed = self.is_removed(ticket, peer);
            Some(Place {
                peer,
                ticket,
                name: name.clone(),
                owner: owner.clone(),
                is_confirmed,
                is_removed,
                is_undecided: !is_removed && self.has_crossed_closing(ticket, peer, is_confirmed),
            })
        })
    }

    pub fn vacancies(&self) -> impl Iterator<Item = Vacancy> {
        self.statements.values().filter_map(|statement| {
            let Fact::Invitation {
                ticket,
                ref owner,
                expires,
                ..
            } = statement.fact
            else {
                return None;
            };
            let devices = self.room_in(ticket)?;
            (devices > 0 && !self.is_closed(ticket)).then(|| Vacancy {
                ticket,
                owner: owner.clone(),
                devices,
                expires,
            })
        })
    }

    /// Whether a device has entered with this ticket, and was not removed from that place.
    pub fn holds(&self, ticket: PeerId, peer: PeerId) -> bool {
        self.statements.contains_key(&Slot::Place(ticket, peer)) && !self.is_removed(ticket, peer)
    }

    /// The memberships, removals and notes that a deputy has signed.
    pub fn decided_by(&self, deputy: PeerId) -> impl Iterator<Item = &Fact> {
        let signed = self.statements.values();
        signed
            .filter(move |statement| statement.signer == deputy)
            .map(|statement| &statement.fact)
            .filter(|fact| matches!(fact, Fact::Member { .. } | Fact::Removal { .. }))
    }

    /// The statements that prove a place to a peer that knows only the key of the mesh.
    pub fn pass(&self, place: &Place) -> Option<Pass> {
        let own = self
            .statements
            .get(&Slot::Place(place.ticket, place.peer))?;
        let invitation = self.invitation(place.ticket).filter(|_| is_entry(own));
        let office = self.office(&invitation.unwrap_or(own).signer);
        let statements = office.into_iter().chain(invitation).chain([own]);
        Some(Pass {
            mesh: self.mesh,
            statements: statements.cloned().collect(),
        })
    }

    /// It covers ranks instead of statements, so that it differs only if one side can learn something.
    pub fn digest(&self) -> MeshDigest {
        let mut parts = alloc::vec![Vec::new(); MeshDigest::PARTS];
        for (slot, statement) in &self.statements {
            let (kind, [first, last]) = slot.name();
            let (serial, standing, Reverse(signer)) = self.rank(statement);
            let part = &mut parts[slot.part()];
            part.extend([kind, standing]);
            part.extend(serial.to_le_bytes());
            part.extend([first.0, last.0, signer.0].as_flattened());
        }
        MeshDigest {
            parts: parts.iter().map(|part| Hash::of(part)).collect(),
        }
    }

    /// The statements in the parts for which `differs` holds, in an order in which each counts.
    pub fn statements_in(&self, differs: impl Fn(usize) -> bool) -> Vec<Statement> {
        let wanted = self.statements.iter().filter(|(it, _)| differs(it.part()));
        let mut statements: Vec<Statement> = wanted.map(|(_, it)| it.clone()).collect();
        // What the founder has taken over from a deputy has to arrive before the dismissal.
        statements.sort_by_key(|statement| match statement.fact {
            Fact::Office { .. } => 1,
            Fact::Entry { .. } => 3,
            _ if statement.signer == self.mesh => 0,
            _ => 2,
        });
        statements
    }
}
