//! Whom the owners of a scenario trust, and to whom they lend their devices.
//! specs/protocol/trust.md.

use crate::{plant::Plant, seen::Observation, world::World};
use pocketmesh_protocol::{Input, capacity::Equipment, consent::Grants};

/// What the benchmark of a peer with a `speed` of 1 gives.
const USUAL_SPEED: f64 = 1_000.0;

impl World {
    /// What a peer is told at its start: its speed, and its grants if the scenario has any.
    pub(crate) fn grants(&mut self, at: u32) -> Vec<Input> {
        let group = self.group(at);
        let equipment = Input::EquipmentChanged(Equipment {
            speed: (USUAL_SPEED * group.claims_speed.unwrap_or(group.speed)) as u32,
            ..Equipment::default()
        });
        if self.plan.peers.iter().all(|group| group.trusts.is_empty()) {
            return vec![equipment];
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
        vec![equipment, Input::GrantsChanged(grants)]
    }
}
