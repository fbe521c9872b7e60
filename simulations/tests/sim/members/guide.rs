//! Random invitations, removals, thefts and returns, beside a model of the sentences in
//! specs/guides/start.md. After each step, every member must have the model's list.

use super::world::{FOUNDER, World, id};
use pocketmesh_protocol::{Reply, membership::Command};
use pocketmesh_sim::rng::SimRng;
use pocketmesh_wire::{invitation::Ticket, membership::name_of_owner};
use std::collections::BTreeSet;

const STEPS: usize = 50;
const DEVICES_MAX: usize = 6;

struct Invitation {
    ticket: Ticket,
    by: usize,
    /// How many devices it still admits. `None` where the guide does not say.
    free: Option<u16>,
}

/// A device has used an invitation.
struct Entry {
    device: usize,
    invitation: usize,
    removed_by: BTreeSet<usize>,
}

#[derive(Default)]
struct Model {
    invitations: Vec<Invitation>,
    entries: Vec<Entry>,
    deputies: BTreeSet<usize>,
    stolen: BTreeSet<usize>,
}

impl Model {
    fn valid(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|it| it.removed_by.is_empty())
    }

    fn members(&self) -> Vec<usize> {
        let all = self.valid().map(|it| it.device).chain([FOUNDER]);
        Vec::from_iter(BTreeSet::from_iter(all))
    }

    fn close(&mut self, by: usize, which: impl Fn(usize, &Invitation) -> bool) {
        for (number, invitation) in self.invitations.iter_mut().enumerate() {
            if which(number, invitation) && invitation.free > Some(0) {
                // A theft may undo what a deputy has withdrawn.
                invitation.free = (by == FOUNDER).then_some(0);
            }
        }
    }

    /// "Its unused invitations end."
    fn dismiss(&mut self, deputy: usize) {
        self.deputies.remove(&deputy);
        self.close(FOUNDER, |_, it| it.by == deputy);
    }

    /// "A removed device is out, and its invitations admit nobody else."
    fn remove(&mut self, by: usize, device: usize) {
        self.dismiss(device);
        let mut used = Vec::new();
        for entry in &mut self.entries {
            if entry.device == device && entry.removed_by.is_empty() {
                entry.removed_by.insert(by);
                used.push(entry.invitation);
            }
        }
        self.close(by, |number, _| used.contains(&number));
    }

    /// "Its key can never return, and its owner's open invitations are withdrawn. That also removes
    /// those whom it has invited, and brings back those whom only it has removed."
    fn disown(&mut self, thief: usize) {
        self.stolen.insert(thief);
        let own = self.entries.iter().filter(|it| it.device == thief);
        let owners = own.map(|it| self.invitations[it.invitation].ticket.owner.clone());
        let owners = BTreeSet::from_iter(owners);
        self.close(FOUNDER, |_, it| owners.contains(&it.ticket.owner));
        let by_others = self
            .entries
            .iter()
            .filter(|it| it.removed_by.iter().any(|by| *by != thief));
        let stay_out = BTreeSet::from_iter(by_others.map(|it| it.device));
        self.remove(FOUNDER, thief);
        for entry in &mut self.entries {
            if entry.device == thief || self.invitations[entry.invitation].by == thief {
                entry.removed_by.insert(FOUNDER);
            }
        }
        for deputy in self.deputies.clone() {
            if !self.members().contains(&deputy) {
                self.dismiss(deputy);
            }
        }
        for entry in &mut self.entries {
            if !stay_out.contains(&entry.device) {
                entry.removed_by.remove(&thief);
            }
        }
    }
}

struct History {
    world: World,
    model: Model,
    rng: SimRng,
    log: Vec<String>,
    refusal: Option<Reply>,
}

impl History {
    fn order(&mut self, by: usize, command: Command) {
        let names = (0..self.world.count()).map(|at| (id(at).to_string(), at.to_string()));
        let line = names.fold(format!("{by}: {command:?}"), |line, (id, at)| {
            line.replace(&id, &at)
        });
        self.log.push(line);
        let reply = self.world.command(by, command);
        self.refusal = reply.filter(|it| *it != Reply::MeshUpdated);
    }

    fn step(&mut self) {
        let officers = Vec::from_iter(self.model.deputies.iter().copied().chain([FOUNDER]));
        let by = officers[self.rng.index(officers.len())];
        let device = self.rng.index(self.world.count());
        let member = id(device).to_string();
        let is_member = device != FOUNDER && self.model.members().contains(&device);
        let is_deputy = self.model.deputies.contains(&device);
        let owner = format!("person-{}", self.rng.index(4));
        match self.rng.index(20) {
            0..4 => {
                self.log.push(format!("{by} invites {owner}"));
                let devices = 1 + self.rng.index(2) as u16;
                let ticket = self.world.invite(by, &owner, devices);
                let free = Some(devices);
                self.model.invitations.push(Invitation { ticket, by, free });
            }
            4..10 => self.join(device),
            10..13 if is_member => {
                self.order(
                    FOUNDER,
                    Command::Appoint {
                        member,
                        is_deputy: !is_deputy,
                    },
                );
                if !self.model.deputies.insert(device) {
                    self.model.dismiss(device);
                }
            }
            13..15 if is_member && (by == FOUNDER || !is_deputy) => {
                self.order(by, Command::Remove(member));
                self.model.remove(by, device);
            }
            15 => self.remove_owner(by, self.id_of(&owner)),
            16 => self.withdraw(by, self.id_of(&owner)),
            17..19 if self.model.entries.iter().any(|it| it.device == device) => {
                self.order(FOUNDER, Command::Disown(member));
                self.model.disown(device);
            }
            _ => self.world.start(device),
        }
    }

    /// A device uses one of the latest invitations. It is a new one in place of the founder's.
    fn join(&mut self, device: usize) {
        let Some(number) = self
            .model
            .invitations
            .len()
            .checked_sub(1 + self.rng.index(3))
        else {
            return;
        };
        let invitation = &mut self.model.invitations[number];
        let mut entries = self.model.entries.iter();
        let has_used = entries.any(|it| it.device == device && it.invitation == number);
        let Some(free) = invitation.free.as_mut().filter(|_| !has_used) else {
            return;
        };
        let device = match device {
            FOUNDER if self.world.count() == DEVICES_MAX => return,
            FOUNDER => self.world.install(&invitation.ticket),
            known => {
                self.world.reinstall(known, &invitation.ticket);
                known
            }
        };
        self.log.push(format!("{device} uses invitation {number}"));
        if *free > 0 && !self.model.stolen.contains(&device) {
            *free -= 1;
            self.model.entries.push(Entry {
                device,
                invitation: number,
                removed_by: BTreeSet::new(),
            });
        }
    }

    /// The id of the last person with this name. `grants.rs` has the model of who that is.
    fn id_of(&self, name: &str) -> String {
        let owners = self.model.invitations.iter().map(|it| &it.ticket.owner);
        let last = owners.rev().find(|it| name_of_owner(it) == name);
        last.map_or(name, |it| it).into()
    }

    /// "Removing an owner removes all its devices and invitations."
    fn remove_owner(&mut self, by: usize, owner: String) {
        let model = &mut self.model;
        let owned = model
            .valid()
            .filter(|it| model.invitations[it.invitation].ticket.owner == owner);
        let (devices, used): (BTreeSet<_>, BTreeSet<_>) =
            owned.map(|it| (it.device, it.invitation)).unzip();
        if devices.is_empty() || (by != FOUNDER && !devices.is_disjoint(&model.deputies)) {
            return;
        }
        model.close(by, |_, it| it.ticket.owner == owner);
        devices.into_iter().for_each(|it| model.remove(by, it));
        for entry in model
            .entries
            .iter_mut()
            .filter(|it| used.contains(&it.invitation))
        {
            entry.removed_by.insert(by);
        }
        self.order(by, Command::Remove(owner));
    }

    /// "It ends the open invitations of an owner, whose devices stay."
    fn withdraw(&mut self, by: usize, owner: String) {
        let mut invitations = self.model.invitations.iter();
        if invitations.any(|it| it.ticket.owner == owner && it.free > Some(0)) {
            self.model.close(by, |_, it| it.ticket.owner == owner);
            self.order(by, Command::Withdraw(owner));
        }
    }

    /// Every device dials the founder, and those that are out may dial a further member.
    fn check(&mut self) -> Result<(), String> {
        if let Some(refusal) = &self.refusal {
            return Err(format!("{refusal:?}"));
        }
        let members = self.model.members();
        self.world.settle();
        // A newcomer hears of the removals when it first connects.
        let mut devices = Vec::from_iter(1..self.world.count());
        devices.sort_by_key(|it| !members.contains(it));
        for device in devices {
            let is_member = members.contains(&device);
            let doors = if is_member { &members[..1] } else { &members };
            for &door in doors.iter().take(1 + self.rng.index(2)) {
                let answer = self.world.connect(device, door);
                self.world.settle();
                if answer.is_ok() != is_member {
                    return Err(format!("{door} answers {device} with {answer:?}"));
                }
            }
        }
        match members
            .iter()
            .find(|&&at| self.world.members(at) != members)
        {
            Some(&at) => Err(format!(
                "{at} has {:?}, not {members:?}",
                self.world.members(at)
            )),
            None => Ok(()),
        }
    }
}

#[test]
fn the_members_are_those_that_the_guide_promises() {
    let first = std::env::var("FIRST").map_or(0, |it| it.parse().expect("a number"));
    let seeds = std::env::var("HISTORIES").map_or(100, |it| it.parse().expect("a number"));
    let faults = (first..first + seeds).filter_map(|seed| {
        let mut history = History {
            world: World::new(None),
            model: Model::default(),
            rng: SimRng::new(seed, "guide"),
            log: Vec::new(),
            refusal: None,
        };
        let fault = (0..STEPS).find_map(|_| {
            history.step();
            history.check().err()
        })?;
        Some(format!(
            "seed {seed}: {fault}, after {}",
            history.log.join("; ")
        ))
    });
    let mut faults = Vec::from_iter(faults);
    faults.sort_by_key(String::len);
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
