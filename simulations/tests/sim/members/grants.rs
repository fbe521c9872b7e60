//! Random histories of people and their devices, while one member gives grants of every kind.

mod model;
mod table;

use super::{
    scenarios::{disown, remove},
    world::{FOUNDER, World, id},
};
use model::{Meaning, Model};
use pocketmesh_protocol::{
    grants::{Class, Grant, Kind},
    membership::{Command, Person},
};
use pocketmesh_sim::rng::SimRng;
use pocketmesh_wire::invitation::Ticket;
use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
};
use table::Table;

const STEPS: usize = 30;
const DEPUTY: usize = 1;
/// The member that gives the grants.
const GIVER: usize = 2;
const NAMES: [&str; 2] = ["ben", "cleo"];

/// A planted bug: a weaker rule in place of the real one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OldRule {
    /// A removal leaves the consent for native commands.
    NativeStays,
    /// A name always means the same person.
    OwnersByName,
    /// A denial names one key.
    DenialsStay,
    /// After a withdrawal, a confirmed device stays, and any other one is dropped.
    NobodyDecides,
}

type Checked = Result<(), String>;

struct History {
    world: World,
    model: Model,
    table: Table,
    rng: SimRng,
    old_rule: Option<OldRule>,
    /// The invitations that nobody has used, with their persons, and whether they are still good.
    unused: Vec<(Ticket, usize, bool)>,
    log: Vec<String>,
}

impl History {
    fn new(seed: u64, old_rule: Option<OldRule>) -> Self {
        let mut world = World::new(None);
        assert_eq!(["dora", "gus"].map(|it| world.member(it)), [DEPUTY, GIVER]);
        world.appoint("dora", true);
        Self {
            world,
            model: Model::default(),
            table: Table::new(old_rule),
            rng: SimRng::new(seed, "grants"),
            old_rule,
            unused: Vec::new(),
            log: Vec::new(),
        }
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> Option<T> {
        (!all.is_empty()).then(|| all[self.rng.index(all.len())].clone())
    }

    fn is_giver_in_touch(&self) -> bool {
        self.world.neighbours(GIVER).contains(&FOUNDER)
    }

    fn step(&mut self) -> Checked {
        let name = NAMES[self.rng.index(NAMES.len())];
        let member = self.pick(&self.model.members());
        match (self.rng.index(20), member) {
            (0..5, _) => self.invite_and_join(name)?,
            (5, _) => {
                let (ticket, person, _) = self.invite(name);
                self.unused.push((ticket, person, true));
            }
            (6, _) => self.use_old_invitation()?,
            (7, _) => self.cross(name)?,
            (8..13, Some(device)) if self.is_giver_in_touch() => self.give(device),
            (13, _) if self.is_giver_in_touch() => self.confirm(),
            (14..16, Some(device)) => {
                self.order(remove(&id(device).to_string()));
                self.model.remove(device);
            }
            (16, Some(device)) => self.remove_owner(self.model.person_of(device)),
            (17, Some(device)) => {
                self.order(disown(device));
                let robbed = self.model.steal(device);
                self.end_invitations(&robbed);
            }
            (18.., _) if self.is_giver_in_touch() => {
                self.log.push("the giver restarts, and is away".into());
                self.world.start(GIVER);
            }
            _ => self.connect(GIVER, FOUNDER),
        }
        self.settle();
        match self.is_giver_in_touch() {
            true => self.check(),
            false => Ok(()),
        }
    }

    /// The giver's daemon reviews its table after any message.
    fn settle(&mut self) {
        while self.world.deliver(0) {
            self.table.review(&self.world);
        }
        self.table.review(&self.world);
    }

    fn connect(&mut self, one: usize, other: usize) {
        self.log.push(format!("{one} meets {other}"));
        self.world.connect(one, other).expect("both are members");
        self.settle();
    }

    fn order(&mut self, command: Command) {
        let ids = (0..self.world.count()).map(|at| (id(at).to_string(), at.to_string()));
        let line = ids.fold(format!("{command:?}"), |line, (id, at)| {
            line.replace(&id, &at)
        });
        self.log.push(line);
        self.world.command(FOUNDER, command);
        self.settle();
    }

    fn give(&mut self, device: usize) {
        let kind = Kind::ALL[self.rng.index(Kind::ALL.len())];
        self.log.push(format!("{device} gets {kind:?}"));
        self.table.grants.insert(Grant::new(id(device), kind));
        self.model.give(device, kind);
    }

    fn confirm(&mut self) {
        if let Some(grant) = self.pick(&self.table.offers(&self.world)) {
            let device = self.world.number_of(grant.device);
            self.log
                .push(format!("{device} gets {:?} again", grant.kind));
            self.model.give(device, grant.kind);
            self.table.grants.insert(grant);
        }
    }

    fn is_present(&self, person: usize) -> bool {
        let mut open = self.unused.iter().filter(|(_, _, is_good)| *is_good);
        self.model.has_member(person) || open.any(|(_, it, _)| *it == person)
    }

    /// Returns the ticket, its person, and the devices that the new one replaces.
    fn invite(&mut self, name: &str) -> (Ticket, usize, Vec<usize>) {
        let last = self.model.last_called(name);
        let is_present = last.is_some_and(|it| self.is_present(it));
        let meaning = match self.rng.index(4) {
            0 if !is_present => Meaning::New,
            1 if last.is_some() => Meaning::Known,
            _ => Meaning::Unstated,
        };
        let (person, replaced) = self.model.invite(name, meaning, is_present);
        let said = match meaning {
            _ if last.is_some() && self.old_rule == Some(OldRule::OwnersByName) => Person::Known,
            Meaning::New => Person::New,
            Meaning::Known => Person::Known,
            Meaning::Unstated => Person::Unstated,
        };
        (self.issue(name, said), person, replaced)
    }

    fn issue(&mut self, name: &str, said: Person) -> Ticket {
        self.log.push(format!("invite {name} {said:?}"));
        let terms = self.world.terms(name, 1);
        let ticket = self.world.invite_as(FOUNDER, terms, said);
        self.settle();
        ticket
    }

    /// A new key or a removed one knocks at `door`. Returns the device, if it is let in.
    fn join(&mut self, ticket: &Ticket, door: usize, may_return: bool) -> Option<usize> {
        let returning = self.pick(&self.model.may_return());
        let device = match returning.filter(|_| may_return && self.rng.index(4) == 0) {
            Some(device) => {
                self.world.reinstall(device, ticket);
                device
            }
            None => self.world.install(ticket),
        };
        let answer = self.world.connect(device, door);
        self.log
            .push(format!("{device} knocks at {door}: {answer:?}"));
        // Only the door matters, and a copy of the roll for each guest would cost most of the time.
        self.world.stop(device);
        self.settle();
        answer.ok().map(|()| device)
    }

    /// "Its shares move to the new device."
    fn invite_and_join(&mut self, name: &str) -> Checked {
        let mut own = self.model.members();
        own.retain(|&it| Some(self.model.person_of(it)) == self.model.last_called(name));
        let (ticket, person, replaced) = match self.pick(&own).filter(|_| self.rng.index(2) == 0) {
            Some(old) => {
                self.log.push(format!("{old} is to be replaced"));
                let ticket = self.issue(name, Person::Replacing(id(old).to_string()));
                (ticket, self.model.person_of(old), vec![old])
            }
            None => self.invite(name),
        };
        let shares = self.table.grants.iter().filter(|it| {
            let old = self.world.number_of(it.device);
            it.kind.class() == Class::Share
                && replaced.contains(&old)
                && self.model.has_one_owner(old)
        });
        let shares = Vec::from_iter(shares.cloned());
        let device = self.join(&ticket, FOUNDER, true).ok_or("it is refused")?;
        replaced.iter().for_each(|&old| self.model.remove(old));
        self.model.join(device, person);
        let is_lost = |it: &&Grant| !self.table.grants.contains(&it.to(id(device)));
        match shares.iter().find(is_lost) {
            Some(share) if self.is_giver_in_touch() => Err(format!("{:?} is lost", share.kind)),
            _ => Ok(()),
        }
    }

    /// "Its owner's older invitations end."
    fn use_old_invitation(&mut self) -> Checked {
        let Some((ticket, person, is_good)) = self.unused.pop() else {
            return Ok(());
        };
        match (self.join(&ticket, FOUNDER, false), is_good) {
            (Some(device), true) => self.model.join(device, person),
            (None, false) => {}
            (device, _) => return Err(format!("an old invitation admits {device:?}")),
        }
        Ok(())
    }

    fn end_invitations(&mut self, persons: &BTreeSet<usize>) {
        for (_, person, is_good) in &mut self.unused {
            *is_good &= !persons.contains(person);
        }
    }

    fn remove_owner(&mut self, person: usize) {
        self.order(remove(self.model.name_of(person)));
        self.model.remove_owner(person);
        self.end_invitations(&[person].into());
    }

    /// "If a device joins while its invitation is being withdrawn, it gets no service until the
    /// founder or a deputy decides."
    fn cross(&mut self, name: &str) -> Checked {
        let (ticket, person, _) = self.invite(name);
        let door = [DEPUTY, GIVER][self.rng.index(2)];
        self.connect(door, FOUNDER);
        self.world.disconnect(door, FOUNDER);
        self.order(Command::Withdraw(name.into()));
        self.end_invitations(&[person].into());
        let device = self.join(&ticket, door, false).ok_or("it is refused")?;
        self.connect(door, FOUNDER);
        let is_told = self
            .world
            .list(FOUNDER)
            .undecided()
            .contains_key(&id(device));
        let is_served = |at| self.members_seen_by(at).contains(&device);
        if !is_told || is_served(FOUNDER) || is_served(door) {
            return Err(format!("nobody decides on {device}"));
        }
        self.model.join(device, person);
        if self.rng.index(2) == 0 {
            self.order(Command::Admit(id(device).to_string()));
        } else {
            self.order(remove(&id(device).to_string()));
            self.model.remove(device);
        }
        Ok(())
    }

    fn members_seen_by(&self, at: usize) -> Vec<usize> {
        let mut members = self.world.members(at);
        if self.old_rule == Some(OldRule::NobodyDecides) {
            let undecided = self.world.list(at).undecided().values();
            let confirmed = undecided.filter(|it| it.place.is_confirmed);
            members.extend(confirmed.map(|it| self.world.number_of(it.place.peer)));
        }
        members.retain(|&it| it > GIVER);
        members
    }

    fn check(&self) -> Checked {
        let members = self.members_seen_by(GIVER);
        if members != self.model.members() {
            return Err(format!("the members are {members:?}"));
        }
        let rows = |grants: &mut dyn Iterator<Item = &Grant>| {
            BTreeSet::from_iter(grants.map(|it| (self.world.number_of(it.device), it.kind)))
        };
        let offers = rows(&mut self.table.offers(&self.world).iter());
        self.model
            .check(&rows(&mut self.table.grants.iter()), &offers)
    }
}

fn fault(seed: u64, old_rule: Option<OldRule>) -> Option<String> {
    let mut history = History::new(seed, old_rule);
    let steps = AssertUnwindSafe(|| (0..STEPS).find_map(|_| history.step().err()));
    let fault = catch_unwind(steps).unwrap_or_else(|_| Some("a step has panicked".into()))?;
    Some(format!(
        "seed {seed}: {fault}, after {}",
        history.log.join("; ")
    ))
}

#[test]
fn every_kind_of_grant_goes_where_the_guide_promises() {
    let first = std::env::var("FIRST").map_or(0, |it| it.parse().expect("a number"));
    let seeds = std::env::var("HISTORIES").map_or(100, |it| it.parse().expect("a number"));
    let mut faults = Vec::from_iter((first..first + seeds).filter_map(|seed| fault(seed, None)));
    faults.sort_by_key(String::len);
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn the_model_finds_the_fault_of_each_old_rule() {
    for (rule, words) in [
        (OldRule::NativeStays, "has Native without a consent"),
        (OldRule::OwnersByName, "of another person"),
        (OldRule::DenialsStay, "escapes a denial"),
        (OldRule::NobodyDecides, "nobody decides"),
    ] {
        let finds = |seed| fault(seed, Some(rule)).is_some_and(|it| it.contains(words));
        assert!((0..100).any(finds), "{rule:?} was not found");
    }
}

#[test]
fn a_key_that_changes_hands_inherits_a_share_of_the_kind_that_it_loses() {
    let mut history = History::new(0, None);
    let [used, old] = ["cleo", "ben"].map(|it| history.world.member(it));
    let [kept, passed] = [used, old].map(|it| Grant::new(id(it), Kind::Support));
    history.table.grants.extend([kept.clone(), passed]);
    history.settle();
    history.order(remove("cleo"));
    let ticket = history.issue("ben", Person::Replacing(id(old).to_string()));
    history.world.reinstall(used, &ticket);
    history.connect(used, FOUNDER);
    assert_eq!(history.table.grants, [kept].into());
}
