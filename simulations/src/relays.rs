//! Relayed traffic, as the networks of relays and clients count it. specs/protocol/nat.md §4.
//!
//! The bytes are made up: no message of the simulation takes this way. Bills and payments are real.

use crate::{
    engine::{self, SECOND},
    plant::Plant,
    seen::Observation,
    world::{Scheduled, World},
};
use pocketmesh_protocol::{
    Input,
    services::{exit, relay},
};
use pocketmesh_types::{PeerId, PerGib, Relayed, Service};
use serde::Deserialize;

/// The daemon's default.
const PRICE: PerGib = PerGib(5_000);
/// A client's count may reach its protocol this much later than the relay's.
const CLIENT_LAG_MAX: u64 = 2 * SECOND;

/// Traffic between each peer of one group and each of its neighbours in another.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Relaying {
    pub relays: String,
    pub clients: String,
    /// The mean for one client at one relay.
    pub kib_per_s: u64,
    /// The percentage of it that belongs to connections which the client refuses.
    #[serde(default)]
    pub refused_percent: u64,
    /// The percentage that the relays add to their count.
    #[serde(default)]
    pub inflated_percent: u64,
    /// Whether the relays are exits instead. The refused bytes are then those that no program reads.
    #[serde(default)]
    pub are_exits: bool,
}

/// Carries the traffic of one second, and schedules the next until the phases are over.
pub(crate) fn carry(world: &mut World) {
    if world.plan.relaying.is_empty() || !world.jobs_wanted {
        return;
    }
    for plan in world.plan.relaying.clone() {
        for relay in 0..world.core.hosts.len() as u32 {
            if world.group(relay).name != plan.relays {
                continue;
            }
            for link in world.core.host(relay).links.clone() {
                let back = world.core.host(link.peer).link(relay);
                if world.group(link.peer).name == plan.clients
                    && back.is_some_and(|back| back.epoch == link.epoch)
                {
                    carry_for(world, &plan, relay, link.peer);
                }
            }
        }
    }
    world.core.schedule(SECOND, Scheduled::Relay);
}

fn carry_for(world: &mut World, plan: &Relaying, relay: u32, client: u32) {
    let bytes = world.rng.links.below(plan.kib_per_s << 11);
    let accepted = bytes - bytes * plan.refused_percent / 100;
    let payee = world.core.host(relay).id;
    let payer = world.core.host(client).id;
    world.observe(&Observation::Served {
        service: if plan.are_exits {
            Service::Exit
        } else {
            Service::Relay
        },
        payee,
        client: payer,
        units: accepted,
        is_honest: plan.inflated_percent == 0,
    });
    let at_client = Relayed {
        for_us: bytes,
        accepted: if world.plant == Some(Plant::RefusedConfirmed) {
            bytes
        } else {
            accepted
        },
        ..Relayed::default()
    };
    let lag = world.rng.links.below(CLIENT_LAG_MAX);
    world
        .core
        .answer(client, lag, counted(plan, payee, at_client));
    let at_relay = Relayed {
        by_us: bytes + bytes * plan.inflated_percent / 100,
        ..Relayed::default()
    };
    engine::handle_input(world, relay, counted(plan, payer, at_relay));
}

fn counted(plan: &Relaying, peer: PeerId, reading: Relayed) -> Input {
    if plan.are_exits {
        return Input::Exit(match reading.by_us {
            0 => exit::Input::Read {
                exit: peer,
                bytes: reading.accepted,
                price: PRICE,
            },
            bytes => exit::Input::Sent {
                client: peer,
                bytes,
                price: PRICE,
            },
        });
    }
    Input::Relay(relay::Input::Counted {
        readings: [(peer, reading)].into(),
        per_gib: PRICE,
    })
}
