//! The sentences of "People and their devices" in specs/guides/start.md. It knows the persons
//! behind the names, which no device does.

use pocketmesh_protocol::grants::Kind;
use std::collections::{BTreeMap, BTreeSet};

/// What the inviter says about a name.
#[derive(Debug, Clone, Copy)]
pub enum Meaning {
    Unstated,
    New,
    Known,
}

#[derive(Default)]
struct Person {
    name: String,
    was_removed: bool,
    /// All that any of its devices was ever given.
    given: BTreeSet<Kind>,
}

#[derive(Default)]
struct Device {
    /// Those under whose names it has joined, the present one last.
    persons: Vec<usize>,
    is_member: bool,
    is_stolen: bool,
    /// What it was given itself, and has not lost.
    given: BTreeSet<Kind>,
    /// Whether it has come to a person who was denied.
    must_be_denied: bool,
}

#[derive(Default)]
pub struct Model {
    persons: Vec<Person>,
    devices: BTreeMap<usize, Device>,
}

/// The guide's table of what becomes of a permission.
#[derive(PartialEq)]
enum Fate {
    FollowsThePerson,
    Moves,
    AwaitsConfirmation,
    StaysWithTheDevice,
}

fn fate(kind: Kind) -> Fate {
    match kind {
        Kind::Deny => Fate::FollowsThePerson,
        Kind::Allow | Kind::Support | Kind::Keep | Kind::KeepForever => Fate::Moves,
        Kind::Trust
        | Kind::Lend
        | Kind::Native
        | Kind::Exit
        | Kind::Model
        | Kind::Guest
        | Kind::Custodian => Fate::AwaitsConfirmation,
        Kind::Fleet => Fate::StaysWithTheDevice,
    }
}

impl Model {
    fn select(&self, which: impl Fn(&Device) -> bool) -> Vec<usize> {
        let devices = self.devices.iter().filter(|(_, it)| which(it));
        devices.map(|(at, _)| *at).collect()
    }

    pub fn members(&self) -> Vec<usize> {
        self.select(|it| it.is_member)
    }

    /// "Its key can never return" holds for a stolen one.
    pub fn may_return(&self) -> Vec<usize> {
        self.select(|it| !it.is_member && !it.is_stolen)
    }

    pub fn person_of(&self, device: usize) -> usize {
        *self.devices[&device].persons.last().expect("it has joined")
    }

    pub fn name_of(&self, person: usize) -> &str {
        &self.persons[person].name
    }

    pub fn has_member(&self, person: usize) -> bool {
        self.members()
            .into_iter()
            .any(|it| self.person_of(it) == person)
    }

    pub fn last_called(&self, name: &str) -> Option<usize> {
        self.persons.iter().rposition(|it| it.name == name)
    }

    /// "The name of a removed owner means a new person, unless you add `--known`." Returns the
    /// person, and its removed devices if the new one replaces them.
    pub fn invite(&mut self, name: &str, said: Meaning, is_present: bool) -> (usize, Vec<usize>) {
        let last = self.last_called(name);
        let was_removed = last.is_some_and(|it| self.persons[it].was_removed);
        match (said, last) {
            (Meaning::Unstated, Some(person)) if was_removed && is_present => (person, Vec::new()),
            (Meaning::Unstated, Some(person)) if !was_removed => (person, self.removed_of(person)),
            (Meaning::Known, Some(person)) => (person, self.removed_of(person)),
            _ => {
                self.persons.push(Person {
                    name: name.into(),
                    ..Person::default()
                });
                (self.persons.len() - 1, Vec::new())
            }
        }
    }

    fn removed_of(&self, person: usize) -> Vec<usize> {
        self.select(|it| !it.is_member && it.persons.last() == Some(&person))
    }

    pub fn join(&mut self, device: usize, person: usize) {
        let device = self.devices.entry(device).or_default();
        // A device that was there at the denial, and was not named, is spared.
        let is_new = !device.persons.contains(&person);
        device.must_be_denied = is_new && self.persons[person].given.contains(&Kind::Deny);
        device.persons.push(person);
        device.is_member = true;
    }

    pub fn give(&mut self, device: usize, kind: Kind) {
        let person = self.person_of(device);
        self.persons[person].given.insert(kind);
        self.devices.entry(device).or_default().given.insert(kind);
    }

    /// "These end with the removal."
    pub fn remove(&mut self, device: usize) {
        let device = self.devices.entry(device).or_default();
        device.is_member = false;
        device
            .given
            .retain(|&it| fate(it) != Fate::AwaitsConfirmation);
    }

    pub fn remove_owner(&mut self, person: usize) {
        self.persons[person].was_removed = true;
        for device in self.select(|it| it.persons.last() == Some(&person)) {
            self.remove(device);
        }
    }

    /// Returns the persons whose invitations may lie on the device.
    pub fn steal(&mut self, device: usize) -> BTreeSet<usize> {
        self.remove(device);
        let device = self.devices.entry(device).or_default();
        device.is_stolen = true;
        device.persons.iter().copied().collect()
    }

    /// The persons who are linked to a device by keys that have changed hands. A denial takes them
    /// for one.
    fn aliases(&self, device: &Device) -> BTreeSet<usize> {
        let mut persons = BTreeSet::from_iter(device.persons.iter().copied());
        for _ in &self.persons {
            for other in self.devices.values() {
                if other.persons.iter().any(|it| persons.contains(it)) {
                    persons.extend(&other.persons);
                }
            }
        }
        persons
    }

    /// Whether a device has always had the same person.
    pub fn has_one_owner(&self, device: usize) -> bool {
        let persons = &self.devices[&device].persons;
        persons.iter().all(|it| *it == persons[0])
    }

    /// `rows` are in force, and `offers` await a confirmation.
    pub fn check(
        &self,
        rows: &BTreeSet<(usize, Kind)>,
        offers: &BTreeSet<(usize, Kind)>,
    ) -> Result<(), String> {
        for &(at, kind) in rows.iter().chain(offers) {
            let device = &self.devices[&at];
            let had = |person: &usize| self.persons[*person].given.contains(&kind);
            let is_own = match fate(kind) {
                Fate::FollowsThePerson => self.aliases(device).iter().any(had),
                _ => !device.is_member || had(&self.person_of(at)),
            };
            if !is_own {
                return Err(format!("{at} has {kind:?} of another person"));
            }
        }
        for &(at, kind) in rows {
            let never_moves = [Fate::AwaitsConfirmation, Fate::StaysWithTheDevice];
            if never_moves.contains(&fate(kind)) && !self.devices[&at].given.contains(&kind) {
                return Err(format!("{at} has {kind:?} without a consent"));
            }
        }
        for (&at, device) in self.devices.iter().filter(|(_, it)| it.is_member) {
            let is_denied = device.must_be_denied || device.given.contains(&Kind::Deny);
            if is_denied && !rows.contains(&(at, Kind::Deny)) {
                return Err(format!("{at} escapes a denial"));
            }
            let is_lost =
                |it: &&Kind| fate(**it) == Fate::AwaitsConfirmation && !rows.contains(&(at, **it));
            if let Some(kind) = device.given.iter().find(is_lost) {
                return Err(format!("{at} has lost {kind:?} without a removal"));
            }
        }
        Ok(())
    }
}
