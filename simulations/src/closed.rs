//! The closed mesh of a scenario. All peers start as members, and some may be removed later.
//! specs/protocol/membership.md.
//!
//! Simulated ids have no keys, so the founder has signed each place. `tests/sim/members` covers what
//! devices and deputies sign.

use crate::{
    engine::{self, SECOND},
    truth::index_of,
    world::{Scheduled, World},
};
use pocketmesh_protocol::{
    Command,
    membership::{self, Papers},
};
use pocketmesh_types::PeerId;
use pocketmesh_wire::{
    Key, Signer,
    membership::{Fact, Pass, Statement},
};
use serde::Deserialize;

const MESH_SEED: [u8; 32] = [8; 32];

/// A closed mesh in which each peer has an owner of its own.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Closed {
    /// The group whose first peer has the key of the mesh.
    pub founder: String,
    /// The group whose peers it removes, one in each second from `at_s` on.
    pub removes: String,
    pub at_s: u64,
}

impl World {
    /// Plans the removals.
    pub(crate) fn found_mesh(&mut self) {
        let Some(plan) = self.plan.closed.clone() else {
            return;
        };
        for (member, second) in self.indices_of(&plan.removes).into_iter().zip(plan.at_s..) {
            self.core
                .schedule_at(second * SECOND, Scheduled::Expel { member });
        }
    }

    /// What a peer's data folder has for the mesh.
    pub(crate) fn papers(&self, at: u32) -> Option<Papers> {
        let founder = self.founder()?;
        let key = Key::from_seed(&MESH_SEED);
        let mesh = key.peer();
        let place = |peer: PeerId| Fact::Member {
            ticket: peer,
            peer,
            name: "device".into(),
            owner: format!("owner-{}", index_of(&peer)),
        };
        let hosts = self.core.hosts.iter();
        let statements = hosts
            .map(|it| Statement::sign(&mesh, place(it.id), &key))
            .collect();
        Some(Papers {
            pass: Some(Pass { mesh, statements }),
            device: Key::from_seed(&self.core.host(at).id.0),
            founder: (at == founder).then_some(key),
        })
    }

    /// The founder removes a member.
    pub(crate) fn expel(&mut self, member: u32) {
        let founder = self.founder().expect("the mesh is closed");
        let remove = membership::Command::Remove(self.core.host(member).id.to_string());
        engine::command(self, founder, Command::Membership(remove));
    }

    /// Whether one of two peers has heard that the other is no member.
    pub(crate) fn is_shut_out(&self, a: u32, b: u32) -> bool {
        [(a, b), (b, a)].into_iter().any(|(door, visitor)| {
            let peer = self.core.host(door).peer.as_ref();
            let membership = peer.and_then(|peer| peer.membership());
            membership.is_some_and(|it| it.members().get(&self.core.host(visitor).id).is_none())
        })
    }

    fn founder(&self) -> Option<u32> {
        self.indices_of(&self.plan.closed.as_ref()?.founder)
            .first()
            .copied()
    }

    pub(crate) fn indices_of(&self, group: &str) -> Vec<u32> {
        let all = 0..self.nodes.len() as u32;
        all.filter(|&at| self.group(at).name == group).collect()
    }
}
