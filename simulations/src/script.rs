//! Scenarios that are written in Rust, step by step, for rules that need exact times or take years.
//!
//! A scripted [`World`] has the same models and checkers as any other. But nothing fails by itself,
//! and messages and disks take no time. Each step returns when all that follows at once is done.

mod locker;

pub use locker::LockerScript;

use crate::{
    Plant, Scenario, World,
    backups::Backup,
    engine::{self, host},
    node::Node,
    truth::{identity_of, index_of},
};
use pocketmesh_protocol::{Input, Peer};
use pocketmesh_types::{Credits, PeerId};
use std::time::Duration;

const SCENARIO: &str = r#"
about = "a script"
peers = [{ name = "peers", count = 0, slots = 0 }]
phases = [{}]
"#;

impl World {
    /// A world without peers.
    pub fn scripted(seed: u64, plant: Option<Plant>) -> Self {
        let plan = Scenario::parse(SCENARIO).expect("the scenario of scripts is valid");
        let mut world = Self::unplanned(plan, seed, plant);
        world.is_scripted = true;
        world.truth.has_restores = true;
        world
    }

    /// Starts a new peer, which has no neighbours.
    pub fn add_peer(&mut self, node: Node) -> PeerId {
        let at = self.nodes.len() as u32;
        let peer = identity_of(self.seed, at, 0);
        self.core.hosts.push(host::Host::new(peer));
        self.nodes.push(node);
        self.edges.push(Vec::new());
        self.join_group(0, at);
        host::start(self, at);
        peer
    }

    /// The state machine of a peer that is up.
    pub fn peer(&self, peer: PeerId) -> &Peer {
        let host = self.core.host(index_of(&peer));
        host.peer.as_deref().expect("the peer is up")
    }

    /// Passes an input to a peer.
    pub fn tell(&mut self, peer: PeerId, input: impl Into<Input>) {
        engine::handle_input(self, index_of(&peer), input);
        self.settle();
    }

    /// Stops a peer. Its neighbours notice nothing until it returns.
    pub fn stop(&mut self, peer: PeerId) {
        self.core.host_mut(index_of(&peer)).stop();
    }

    /// Starts a peer from its disk, and connects it with its neighbours.
    pub fn restart(&mut self, peer: PeerId) {
        let at = index_of(&peer);
        self.stop(peer);
        host::start(self, at);
        for neighbour in self.edges[at as usize].clone() {
            self.connect(at, neighbour);
        }
        self.settle();
    }

    /// Starts a peer from a [backup](Self::backup_of).
    pub fn restore(&mut self, peer: PeerId, backup: Backup) {
        self.replace_disk(index_of(&peer), backup);
        self.restart(peer);
    }

    /// Lets time pass. Each timer fires when it is due.
    pub fn pass(&mut self, span: Duration) {
        self.run_until(self.core.now + span.as_micros() as u64, |_| false);
    }

    /// Lets time pass in one step. Timers fire at its end, so an hourly one fires only once.
    pub fn skip(&mut self, span: Duration) {
        self.core.now += span.as_micros() as u64;
        self.settle();
    }

    /// Handles all events that are due.
    pub fn settle(&mut self) {
        self.pass(Duration::ZERO);
    }

    /// All that a client has paid a payee.
    ///
    /// # Panics
    ///
    /// If their ledgers disagree.
    pub fn paid(&self, client: PeerId, payee: PeerId) -> Credits {
        let accounts = |peer| self.peer(peer).settlement().accounts();
        let given = accounts(client).standing(&payee).given;
        assert_eq!(given, accounts(payee).standing(&client).received);
        given
    }
}
