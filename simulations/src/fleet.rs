//! The fleet of a scenario. Its members start with its list on their disks, and may be removed
//! later. specs/fleet.md.

use crate::{
    plant::Plant,
    world::{SECOND, Scheduled, World},
};
use pocketmesh_protocol::{Command, CommandId, FleetCommand, Input, Record, RecordId, fleet};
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
            self.nodes[member as usize]
                .disk
                .push(Record::Fleet(fleet::Record { list }));
        }
        let is_removed = |&member: &u32| plan.removes.as_deref() == Some(self.group_of(member));
        let removed: Vec<u32> = members.into_iter().filter(is_removed).collect();
        for member in removed {
            self.queue
                .push(plan.at_s * SECOND, Scheduled::RemoveMember { member });
        }
    }

    /// The key of the fleet's owner, if this peer is the owner's device.
    pub(crate) fn fleet_key(&self, at: u32) -> Option<Key> {
        let is_owner = self.members().first() == Some(&at);
        is_owner.then(|| Key::from_seed(&OWNER_KEY))
    }

    /// The owner removes a device.
    pub(crate) fn remove_member(&mut self, member: u32) {
        let mut members = self.members();
        let owner = members[0];
        if self.plant == Some(Plant::RemovalUnheard) {
            members.retain(|&other| other != member);
            let list = Some(self.list_of(&members, u64::MAX));
            let incarnation = self.nodes[owner as usize].incarnation;
            let record = Record::Fleet(fleet::Record { list });
            return self.record_written(owner, incarnation, RecordId(0), record, false);
        }
        let name = self.nodes[member as usize].id.to_string();
        self.commands += 1;
        let id = CommandId(self.commands);
        let command = Command::Fleet(FleetCommand::Remove(name));
        self.handle_input(owner, Input::Command { id, command });
    }

    /// All that ever were members. The first one is the owner's device.
    fn members(&self) -> Vec<u32> {
        let groups = self.plan.fleet.iter().flat_map(|fleet| &fleet.groups);
        let peers = 0..self.nodes.len() as u32;
        groups
            .flat_map(|group| peers.clone().filter(move |&at| self.group_of(at) == group))
            .collect()
    }

    /// The name of a peer's group.
    fn group_of(&self, at: u32) -> &str {
        let group = self.truth.peers[at as usize].group;
        &self.plan.peers[usize::from(group)].name
    }

    fn list_of(&self, members: &[u32], serial: u64) -> SignedList {
        let member = |&at: &u32| Member {
            peer: self.nodes[at as usize].id,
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
