//! The fleet of a scenario. Its members start with its list on their disks, and may be removed
//! later. specs/protocol/fleet.md.

use crate::{
    engine::{
        self, SECOND,
        disk::{self, Entry, Write},
    },
    plant::Plant,
    seen::Observation,
    world::{Scheduled, World},
};
use pocketmesh_protocol::{Command, FleetCommand, Input, Record, RecordId, fleet};
use pocketmesh_types::limits;
use pocketmesh_wire::{
    Key,
    fleet::{Member, MemberList, SignedList},
};

/// The seed of the key with which the owner signs the list.
const OWNER_KEY: [u8; 32] = [7; 32];

impl World {
    /// Puts the list on the disks of all members, and plans the removals.
    pub(crate) fn found_fleet(&mut self) {
        let Some(plan) = self.plan.fleet.clone() else {
            return;
        };
        let members = self.members();
        let list = self.list_of(&members, 1);
        for &member in &members {
            let list = Some(list.clone());
            self.core
                .host_mut(member)
                .disk
                .push(Record::Fleet(fleet::Record { list }));
        }
        let is_removed = |&member: &u32| plan.removes.as_ref() == Some(&self.group(member).name);
        let removed: Vec<u32> = members.into_iter().filter(is_removed).collect();
        for member in removed {
            self.core
                .schedule_at(plan.at_s * SECOND, Scheduled::RemoveMember { member });
        }
    }

    /// The key of the fleet's owner, if this peer is the owner's device.
    pub(crate) fn fleet_key(&self, at: u32) -> Option<Key> {
        let is_owner = self.members().first() == Some(&at);
        is_owner.then(|| Key::from_seed(&OWNER_KEY))
    }

    /// What a peer is told at its start, if its owner allows native tasks.
    pub(crate) fn consent(&mut self, at: u32) -> Option<Input> {
        let is_given = self
            .plan
            .fleet
            .as_ref()?
            .allow_native
            .contains(&self.group(at).name);
        let requester = *self.members().first()?;
        if is_given {
            self.observe(&Observation::Consented { at, requester });
        }
        let named = [self.core.host(requester).id].into();
        (is_given || self.plant == Some(Plant::ConsentAssumed))
            .then_some(Input::ConsentChanged(named))
    }

    /// The owner removes a device.
    pub(crate) fn remove_member(&mut self, member: u32) {
        let mut members = self.members();
        let owner = members[0];
        if self.plant == Some(Plant::RemovalUnheard) {
            members.retain(|&other| other != member);
            let list = Some(self.list_of(&members, u64::MAX));
            let write = Write {
                entry: Entry::Record(RecordId(0), Record::Fleet(fleet::Record { list })),
                is_kept: self.core.host(owner).is_up(),
                is_reported: false,
            };
            return disk::written(self, owner, write);
        }
        let name = self.core.host(member).id.to_string();
        engine::command(self, owner, Command::Fleet(FleetCommand::Remove(name)));
    }

    /// All that ever were members. The first one is the owner's device.
    fn members(&self) -> Vec<u32> {
        let groups = self.plan.fleet.iter().flat_map(|fleet| &fleet.groups);
        let peers = 0..self.nodes.len() as u32;
        groups
            .flat_map(|group| {
                peers
                    .clone()
                    .filter(move |&at| self.group(at).name == *group)
            })
            .collect()
    }

    fn list_of(&self, members: &[u32], serial: u64) -> SignedList {
        let member = |&at: &u32| Member {
            peer: self.core.host(at).id,
            name: format!("device-{at}"),
        };
        let list = MemberList {
            serial,
            members: members.iter().map(member).collect(),
            expires: self.wall(members[0]) + limits::FLEET_LIST_LIFE,
        };
        SignedList::sign(&list, &Key::from_seed(&OWNER_KEY))
    }
}
