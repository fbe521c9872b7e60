//! The steps of scripts about one locker.

use crate::{
    Plant, World,
    engine::network,
    node::Node,
    services::{
        Context, Kind,
        storage::{Keeper, Locker, keep_terms},
    },
    truth::{identity_of, index_of},
};
use pocketmesh_types::{PeerId, Prefix};
use std::time::Duration;

const OWNER: u32 = 0;
const ADDED: &str = "the locker was added at the start";

/// A scripted world, whose first peer owns a locker.
#[derive(Debug)]
pub struct LockerScript {
    pub world: World,
}

impl LockerScript {
    pub fn new(seed: u64, plant: Option<Plant>) -> Self {
        let mut world = World::scripted(seed, plant);
        let owner = world.add_peer(Node::default());
        world.add_service(Kind::Locker, owner, &[]);
        Self { world }
    }

    pub fn locker(&self) -> &Locker {
        &self.world.services.lockers[&OWNER]
    }

    fn locker_mut(&mut self) -> &mut Locker {
        self.world.services.lockers.get_mut(&OWNER).expect(ADDED)
    }

    pub fn owner(&self) -> PeerId {
        self.locker().owner()
    }

    pub fn keeper(&mut self, peer: PeerId) -> &mut Keeper {
        self.locker_mut().keeper(peer)
    }

    pub fn node(&mut self, peer: PeerId) -> &mut Node {
        &mut self.world.nodes[index_of(&peer) as usize]
    }

    /// Connects the owner with a new peer that offers space.
    pub fn add_keeper(&mut self, prefix: Option<Prefix>) -> PeerId {
        let peer = self.world.add_peer(Node {
            keep_terms: Some(keep_terms()),
            ..Node::default()
        });
        let at = index_of(&peer);
        self.locker_mut().keepers.insert(peer, Keeper::default());
        self.world.truth.peers[at as usize].prefix = prefix;
        self.world.make_neighbours(at, OWNER);
        self.world.connect(at, OWNER);
        self.world.settle();
        peer
    }

    /// A keeper [cheats](Keeper::cheats) from now on, and doubles its bills.
    pub fn corrupt(&mut self, peer: PeerId) {
        self.keeper(peer).cheats = true;
        self.node(peer).bill_factor = Some(2);
    }

    /// A keeper dies with its shards.
    pub fn kill(&mut self, peer: PeerId) {
        let at = index_of(&peer);
        self.locker_mut().keepers.remove(&peer);
        for link in self.world.core.host_mut(at).stop() {
            network::close(&mut self.world, link.peer, at, link.epoch);
        }
        self.world.settle();
    }

    pub fn stop_owner(&mut self) {
        self.world.stop(self.owner());
    }

    pub fn restart_owner(&mut self) {
        self.world.restart(self.owner());
    }

    /// A new device takes over, with nothing but the words.
    pub fn replace_owner(&mut self) {
        let term = self.locker().outline.term + 1;
        let owner = identity_of(self.world.seed, OWNER, term as u32);
        let outline = &mut self.locker_mut().outline;
        outline.term = term;
        outline.writer = owner;
        outline.custodian = owner;
        let host = self.world.core.host_mut(OWNER);
        host.id = owner;
        host.disk.clear();
        host.credit.clear();
        self.restart_owner();
    }

    /// The owner names some keepers, and looks for the rest.
    pub fn open(&mut self, chosen: Vec<PeerId>) {
        self.locker_mut().outline.chosen = chosen;
        self.act(Locker::announce);
        self.world.settle();
    }

    /// Stores one pack, if a quorum takes its shards.
    pub fn write(&mut self) {
        self.sign();
        self.world.settle();
    }

    /// The same, but no keeper has heard of its head yet.
    pub fn sign(&mut self) {
        self.act(Locker::write);
    }

    /// Lets time pass [in one step](World::skip).
    pub fn skip(&mut self, span: Duration) {
        self.world.skip(span);
        self.act(Locker::count_time);
    }

    fn act(&mut self, step: fn(&mut Locker, &mut Context<'_>)) {
        self.world.with_services(|services, context| {
            step(services.lockers.get_mut(&OWNER).expect(ADDED), context);
        });
    }
}
