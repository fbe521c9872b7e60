//! Whom the owners of a scenario trust, and to whom they lend their devices.
//! specs/protocol/trust.md.

use crate::{plant::Plant, seen::Observation, world::World};
use pocketmesh_protocol::{Input, capacity::Equipment, consent::Grants};

/// What the benchmark of a peer with a `speed` of 1 gives.
const USUAL_SPEED: f64 = 1_000.0;

impl World {
    /// What a peer is told at its start, if the scenario has any grants.
    pub(crate) fn grants(&mut self, at: u32) -> Vec<Input> {
        if self.plan.peers.iter().all(|group| group.trusts.is_empty()) {
            return Vec::new();
        }
        let mut grants = Grants::default();
        for other in 0..self.nodes.len() as u32 {
            let id = self.core.host(other).id;
            let is_trusted = self.group(at).trusts.contains(&self.group(other).name);
            if is_trusted {
                self.observe(&Observation::Trusted { at, worker: id });
            }
            if is_trusted || self.plant == Some(Plant::TrustAssumed) {
                grants.trusted.insert(id);
            }
            if self.group(at).lends_to.contains(&self.group(other).name) {
                let requester = other;
                self.observe(&Observation::Lent { at, requester });
                grants.borrowers.entry(id).or_default();
            }
        }
        let equipment = Equipment {
            speed: (USUAL_SPEED * self.group(at).speed) as u32,
            ..Equipment::default()
        };
        vec![
            Input::EquipmentChanged(equipment),
            Input::GrantsChanged(grants),
        ]
    }
}
